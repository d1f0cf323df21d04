"""Creates and inspects the keys, signing requests and certificates of the ingress (an HAProxy), as PEM text.

A "chain" is a certificate followed by its issuers' certificates, and usually by its private key.
"""

from __future__ import annotations

import functools
import ssl
import tempfile
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

_LONGEST_COMMON_NAME = 64


def generate_account_key() -> str:
    """Return a new key for an ACME account.

    The key is RSA, because version 0.7.0 of the ACME client `dehydrated` accepts no other type.
    """
    return _key_to_pem(rsa.generate_private_key(public_exponent=65537, key_size=3072))


def create_signing_request(name: str) -> tuple[str, str]:
    """Return a certificate signing request for a host name, and its new private key."""
    key = ec.generate_private_key(ec.SECP256R1())
    request = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(_make_subject(name) if len(name) <= _LONGEST_COMMON_NAME else x509.Name([]))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
        .sign(key, hashes.SHA256())
    )
    return request.public_bytes(serialization.Encoding.PEM).decode(), _key_to_pem(key)


@functools.cache
def self_signed() -> str:
    """Return a self-signed fallback certificate, followed by its key. It is created once per process."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = _make_subject("mesos-ingress fallback")
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(
        issuer_name=subject,
        subject_name=subject,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=now - timedelta(days=1),
        not_valid_after=now + timedelta(days=3650),
    )
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode() + _key_to_pem(key)


def read_validity(chain: str) -> tuple[float, float]:
    """Return the start and end of the first certificate's validity, in seconds since the epoch. Raises ValueError."""
    certificate = x509.load_pem_x509_certificate(chain.encode())
    return certificate.not_valid_before_utc.timestamp(), certificate.not_valid_after_utc.timestamp()


@functools.lru_cache(maxsize=256)
def read_host_names(chain: str) -> frozenset[str]:
    """Return the first certificate's DNS names, including wildcards, or an empty set if they cannot be read."""
    try:
        extensions = x509.load_pem_x509_certificate(chain.encode()).extensions
        alternatives = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except (ValueError, x509.ExtensionNotFound):
        return frozenset()
    return frozenset(name.lower() for name in alternatives.get_values_for_type(x509.DNSName))


def is_usable(chain: str, name: str) -> bool:
    """Check whether OpenSSL can load a chain with its key, and whether the certificate lists `name`.

    This check matters because a certificate that HAProxy cannot load would block every reload.
    """
    # A nameless file in memory keeps the key off the disk, and works even if the disk is full.
    with tempfile.TemporaryFile("w", dir="/dev/shm") as file:
        file.write(chain)
        file.flush()
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(f"/proc/self/fd/{file.fileno()}")
        except ssl.SSLError:
            return False
    return name in read_host_names(chain)


def _make_subject(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])


def _key_to_pem(key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey) -> str:
    plain = serialization.NoEncryption()
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, plain).decode()
