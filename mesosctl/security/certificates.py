"""Creates and checks the X.509 certificates of a cluster with `secure: true`.

This module makes the cluster's certificate authority (CA), the hosts' certificates, and Marathon's PKCS #12 keystores.
It writes no files: `vault.py` stores the results.

The functions here leave `HostCertificate.keystore` empty. For a host with Marathon, the caller fills it in with the
result of `create_keystore`.
"""

import base64
import ipaddress
import secrets
from datetime import UTC, datetime, timedelta

lazy from cryptography import x509
lazy from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives import hashes, serialization
lazy from cryptography.hazmat.primitives.asymmetric import ec
lazy from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey
lazy from cryptography.hazmat.primitives.serialization import pkcs12
lazy from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from mesosctl.model.vault import HostCertificate, Identity

CA_LIFETIME = timedelta(days=20 * 365)
CLOCK_SKEW_ALLOWANCE = timedelta(days=1)
"""How far a certificate is backdated, so that a host whose clock is behind accepts it."""


def create_ca(cluster: str, now: datetime) -> Identity:
    """Create a self-signed CA for the cluster with this name."""
    key = _generate_key()
    # The name must be unique. If two CAs have the same name, ZooKeeper trusts only one of them.
    name = _make_x509_name(f"mesosctl {cluster} {now:%Y-%m-%d %H:%M} {secrets.token_hex(4)}")

    usage = x509.KeyUsage(
        digital_signature=False,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=True,
        crl_sign=True,
        encipher_only=False,
        decipher_only=False,
    )

    builder = (
        _start_certificate(name, name, key, now, now + CA_LIFETIME)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )
    return _sign_certificate(builder, key, signing_key=key)


def issue_certificate(
    ca: Identity, names: tuple[str, ...], now: datetime, *, as_client: bool = True, until: datetime | None = None
) -> HostCertificate:
    """Create a key and a certificate for a host with these names and addresses, signed by `ca`.

    The first name becomes the subject. The certificate is always valid for a TLS server. With `as_client`, it is also
    valid for a TLS client, which ZooKeeper servers need in order to connect to each other.

    By default it lasts as long as the CA, because no host has the key to renew it.
    """
    # An expired CA must still be able to sign, until a rotation has replaced it.
    until = until or max(read_expiry(ca), now)
    ca_certificate = x509.load_pem_x509_certificate(ca.certificate.encode())
    key = _generate_key()
    usage = [ExtendedKeyUsageOID.SERVER_AUTH, *([ExtendedKeyUsageOID.CLIENT_AUTH] if as_client else [])]
    ca_key_identifier = ca_certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value

    builder = (
        _start_certificate(_make_x509_name(names[0]), ca_certificate.subject, key, now, until)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName([_make_alternative_name(name) for name in names]), critical=False)
        .add_extension(x509.ExtendedKeyUsage(usage), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(ca_key_identifier), critical=False
        )
    )
    identity = _sign_certificate(builder, key, signing_key=_load_private_key(ca))
    return HostCertificate(identity, keystore="", names=names, until=until.timestamp())


def read_expiry(identity: Identity) -> datetime:
    return x509.load_pem_x509_certificate(identity.certificate.encode()).not_valid_after_utc


def adopt_certificate(identity: Identity, authorities: str) -> HostCertificate | None:
    """Verify a certificate and key that were found on a host, and return them with their names and expiry time.

    Returns None unless the certificate matches the key and was issued by one of the CAs in the PEM text `authorities`.
    """
    try:
        certificate = x509.load_pem_x509_certificate(identity.certificate.encode())
        issuers = {issuer.subject: issuer for issuer in x509.load_pem_x509_certificates(authorities.encode())}
        if certificate.issuer not in issuers or certificate.public_key() != _load_private_key(identity).public_key():
            return None
        certificate.verify_directly_issued_by(issuers[certificate.issuer])
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm, x509.ExtensionNotFound:
        return None

    return HostCertificate(
        identity,
        keystore="",
        names=tuple(str(name.value) for name in names),
        until=certificate.not_valid_after_utc.timestamp(),
    )


def read_chain(pem: str) -> list[x509.Certificate]:
    """Return the certificates in a PEM text, or none if it cannot be read."""
    try:
        return x509.load_pem_x509_certificates(pem.encode())
    except ValueError:
        return []


def find_top_issuer(chain: list[x509.Certificate]) -> x509.Name:
    """Return the CA at which the path from the first certificate ends. Clients must know that CA already."""
    issuers = {link.subject: link.issuer for link in chain[1:]}
    top = chain[0].issuer
    while top in issuers:
        top = issuers.pop(top)
    return top


def read_dns_names(chain: str) -> list[str]:
    """Return the DNS names of the first certificate in a PEM text, or none if it cannot be read."""
    try:
        extensions = x509.load_pem_x509_certificate(chain.encode()).extensions
        return extensions.get_extension_for_class(x509.SubjectAlternativeName).value.get_values_for_type(x509.DNSName)
    except ValueError, x509.ExtensionNotFound, x509.DuplicateExtension, x509.UnsupportedGeneralNameType:
        return []


def are_same_names(names: tuple[str, ...], other_names: tuple[str, ...]) -> bool:
    """Return whether two lists have the same names in the same order.

    Different spellings of the same IPv6 address count as the same name.
    """
    if names == other_names:
        return True
    return list(map(_make_alternative_name, names)) == list(map(_make_alternative_name, other_names))


def identifies_clients(certificate: str) -> bool:
    """Return whether a certificate is valid for a TLS client, because `issue_certificate` made it with `as_client`."""
    extensions = x509.load_pem_x509_certificate(certificate.encode()).extensions
    return ExtendedKeyUsageOID.CLIENT_AUTH in extensions.get_extension_for_class(x509.ExtendedKeyUsage).value


def create_keystore(identity: Identity, authorities: str, password: str) -> str:
    """Return a PKCS #12 keystore, in base64, with a host's certificate, its key, and the trusted CAs.

    `authorities` has the certificates of those CAs, as PEM.
    """
    data = pkcs12.serialize_key_and_certificates(
        b"marathon",
        _load_private_key(identity),
        x509.load_pem_x509_certificate(identity.certificate.encode()),
        x509.load_pem_x509_certificates(authorities.encode()),
        serialization.BestAvailableEncryption(password.encode()),
    )
    return base64.b64encode(data).decode()


def is_keystore_of(stored_keystore: str, identity: Identity, authorities: str, password: str) -> bool:
    """Return whether the base64 `stored_keystore` has the content that `create_keystore` would put into it."""
    try:
        key, certificate, trusted = pkcs12.load_key_and_certificates(
            base64.b64decode(stored_keystore), password.encode()
        )
    except ValueError:
        return False

    expected_certificate, *expected_cas = x509.load_pem_x509_certificates((identity.certificate + authorities).encode())
    return key is not None and certificate == expected_certificate and set(trusted) == set(expected_cas)


def _generate_key() -> EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def _load_private_key(identity: Identity) -> EllipticCurvePrivateKey:
    key = serialization.load_pem_private_key(identity.key.encode(), None)
    if not isinstance(key, EllipticCurvePrivateKey):
        raise ValueError("not an elliptic-curve key")
    return key


def _make_x509_name(text: str) -> x509.Name:
    """Return an X.509 name whose common name is the last 64 characters of `text`. X.509 allows no more than 64."""
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text[-64:])])


def _make_alternative_name(name: str) -> x509.GeneralName:
    """Return the subjectAltName entry for an IP address or a DNS name."""
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def _start_certificate(
    subject: x509.Name, issuer: x509.Name, key: EllipticCurvePrivateKey, now: datetime, until: datetime
) -> x509.CertificateBuilder:
    """Return a builder with the fields that all our certificates have. The caller adds the extensions."""
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now.astimezone(UTC) - CLOCK_SKEW_ALLOWANCE)
        .not_valid_after(until.astimezone(UTC))
    )


def _sign_certificate(
    builder: x509.CertificateBuilder, key: EllipticCurvePrivateKey, signing_key: EllipticCurvePrivateKey
) -> Identity:
    """Sign the certificate with `signing_key`. Return the certificate and its subject's private `key`, as PEM."""
    key_pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    certificate = builder.sign(signing_key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    return Identity(certificate.decode(), key_pem.decode())
