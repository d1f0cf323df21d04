"""A company's certificate authority: a root that clients trust, and an issuing CA below it."""

from __future__ import annotations

import ipaddress
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import pkcs12

from mesosctl.shared.keystore import format_chain
from mesosctl.support.addresses import is_address


class Issued(NamedTuple):
    private_key: ec.EllipticCurvePrivateKey
    certificates: tuple[x509.Certificate, ...]

    @property
    def key(self) -> str:
        form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        return self.private_key.private_bytes(*form).decode()

    @property
    def chain(self) -> str:
        return format_chain(self.certificates)

    @property
    def pem(self) -> str:
        return self.chain + self.key

    def drop_intermediate(self) -> Issued:
        return self._replace(certificates=self.certificates[:-1])

    def to_keystore(self, password: str) -> bytes:
        own, *others = self.certificates
        encryption = serialization.BestAvailableEncryption(password.encode())
        return pkcs12.serialize_key_and_certificates(b"marathon", self.private_key, own, others, encryption)


class CompanyCa:
    def __init__(self, name: str = "Example", *, has_policy_ca: bool = False, policy_days: float = 3000) -> None:
        is_ca = x509.BasicConstraints(ca=True, path_length=None)
        root = _sign(f"{name} Root", None, [is_ca], -30, 3650)
        self.root = root.chain
        parent = _sign(f"{name} Policy", root, [is_ca], -30, policy_days) if has_policy_ca else root
        self._issuing = _sign(f"{name} Issuing", parent, [is_ca], -30, 1825)

    def issue(self, *names: str, days: float = 300, starts_in_days: float = -10, for_servers: bool = True) -> Issued:
        """Return a certificate for these names and addresses, followed by its intermediates."""
        alternatives = [x509.IPAddress(ipaddress.ip_address(n)) if is_address(n) else x509.DNSName(n) for n in names]
        usage = x509.OID_SERVER_AUTH if for_servers else x509.OID_CLIENT_AUTH
        extensions = [x509.SubjectAlternativeName(alternatives), x509.ExtendedKeyUsage([usage])]
        return _sign(names[0], self._issuing, extensions, starts_in_days, days)


def _sign(name, issuer, extensions, first_day, last_day) -> Issued:
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    builder = x509.CertificateBuilder(
        issuer_name=issuer.certificates[0].subject if issuer else subject,
        subject_name=subject,
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=now + timedelta(first_day),
        not_valid_after=now + timedelta(last_day),
    )
    for extension in extensions:
        builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
    certificate = builder.sign(issuer.private_key if issuer else key, hashes.SHA256())
    intermediates = [link for link in issuer.certificates if link.subject != link.issuer] if issuer else []
    return Issued(key, (certificate, *intermediates))
