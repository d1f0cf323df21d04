"""Certificates as users bring them: with other keys, digests and lifetimes than the cluster's own."""

from __future__ import annotations

import functools
import os
import subprocess
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa


@functools.cache
def _rsa_key(bits):
    return rsa.generate_private_key(65537, bits)


def chain_for(*names, rsa_bits=None, days_left=300):
    """A self-signed certificate and its key. The key is ECDSA unless it has `rsa_bits`."""
    key = _rsa_key(rsa_bits) if rsa_bits else ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, names[0])])
    end = datetime.now(UTC) + timedelta(days_left)
    certificate = (
        x509.CertificateBuilder(
            subject, subject, key.public_key(), x509.random_serial_number(), end - timedelta(400), end
        )
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name) for name in names]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem, plain = serialization.Encoding.PEM, serialization.NoEncryption()
    return (certificate.public_bytes(pem) + key.private_bytes(pem, serialization.PrivateFormat.PKCS8, plain)).decode()


def chain_signed_with_sha1(name, folder):
    """By the program openssl, because the library no longer signs with SHA-1."""
    authority = folder / "sha1-authority.pem"
    authority.write_text(chain_for("authority.example"))
    new_key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-"]
    command = [
        "openssl",
        "req",
        "-x509",
        *new_key,
        "-config",
        os.devnull,
        "-sha1",
        "-CA",
        authority,
        "-subj",
        f"/CN={name}",
    ]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout
