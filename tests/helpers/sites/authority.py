"""A certificate authority for tests."""

from __future__ import annotations

import datetime
import ipaddress
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

DAYS = 365.0
"""Long enough for no command to warn."""


class Authority:
    """Certificates of an authority of the test's own, as PEM files in a folder."""

    def __init__(self, folder: Path, days: float = DAYS) -> None:
        self._folder = folder
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "test authority")])
        self.file = folder / "ca.pem"
        signs_certificates = x509.KeyUsage(
            *[False] * 5, key_cert_sign=True, crl_sign=True, encipher_only=False, decipher_only=False
        )
        extensions = [x509.BasicConstraints(ca=True, path_length=None), signs_certificates]
        self._write(self.file, self._certificate(self._name, self._key, extensions, days))

    def certificate(self, name: str, *addresses: str, days: float = DAYS) -> tuple[Path, Path]:
        """The files of a certificate for these names and addresses, and of its key. It has that many days left."""
        key = ec.generate_private_key(ec.SECP256R1())
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        names = [x509.DNSName(name), *(x509.IPAddress(ipaddress.ip_address(each)) for each in addresses)]
        made = self._certificate(subject, key, [x509.SubjectAlternativeName(names)], days)
        files = self._folder / f"{name}.pem", self._folder / f"{name}.key"
        self._write(files[0], made)
        files[1].write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
            )
        )
        return files

    def _certificate(
        self, subject: x509.Name, key: ec.EllipticCurvePrivateKey, extensions: list[x509.ExtensionType], days: float
    ) -> x509.Certificate:
        """Python's default context rejects a certificate without the key identifiers."""
        now = datetime.datetime.now(datetime.UTC)
        builder = (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(self._name)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - datetime.timedelta(hours=1))
            .not_valid_after(now + datetime.timedelta(days=days))
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False)
        )
        for extension in extensions:
            builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
        return builder.sign(self._key, hashes.SHA256())

    def _write(self, path: Path, certificate: x509.Certificate) -> None:
        path.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))

    def variables(self, name: str = "localhost", *addresses: str, days: float = DAYS) -> dict[str, str]:
        """The environment of a server with a certificate, which verifies others'."""
        cert, key = self.certificate(name, *addresses or ("127.0.0.1",), days=days)
        return {
            "LIBPROCESS_SSL_ENABLED": "true",
            "LIBPROCESS_SSL_CERT_FILE": str(cert),
            "LIBPROCESS_SSL_KEY_FILE": str(key),
            "LIBPROCESS_SSL_CA_FILE": str(self.file),
            "LIBPROCESS_SSL_VERIFY_SERVER_CERT": "true",
            "LIBPROCESS_SSL_VERIFY_IPADD": "true",
        }
