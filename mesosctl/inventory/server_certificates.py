"""Checks an operator's certificate file for the ingress or for Marathon, before a server fails to load it.

The file is PEM, with the certificate, its chain and its private key. The limits for key sizes and signatures follow
OpenSSL's security level 2, which is the default on the supported systems.
"""

import re
from typing import NamedTuple

lazy from cryptography import x509
lazy from cryptography.exceptions import UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey
lazy from cryptography.hazmat.primitives.serialization import load_pem_private_key
lazy from cryptography.x509 import Certificate

from mesosctl.errors import Severity
from mesosctl.model import Secret
from mesosctl.settings.reader import SettingsReader
from mesosctl.settings.references import LITERAL

_MIN_KEY_BITS = 2048
_MIN_ELLIPTIC_CURVE_BITS = 224
_WEAK_DIGESTS = ("md5", "sha1")


class ChainFlaw(NamedTuple):
    """What is wrong with a certificate file, and what is expected instead."""

    description: str
    """The rest of a sentence that begins with the file's name, such as "has no key"."""
    expected: str


_EXPECTED_LAYOUT = "PEM: the certificate, its chain, and its key without a passphrase"
_BEGIN_WITHIN_LINE = re.compile(r"[^\n]-----BEGIN ")
"""Matches a PEM block that begins in the middle of a line.

OpenSSL does not find such a block. The package `cryptography` does find it, so parsing alone would not
reveal the mistake.
"""


def check_certificate_file(file: Secret, path: tuple[str, ...], reader: SettingsReader) -> bool:
    """Report an unusable file, or warn if it lacks its issuer. Return whether the file is known to be usable."""
    # The file has the private key, so it counts as a secret. A command that needs no secrets has not loaded the file,
    # and cannot check it.
    if not reader.require_secrets or file.value is None:
        return False
    if flaw := find_chain_flaw(file.value):
        expected = "file:PATH" if file.reference == LITERAL else flaw.expected
        reader.report_at_path(path, f"{file.reference} {flaw.description}", expected=expected)
        return False
    if flaw := find_missing_issuer(file.value):
        message = f"{file.reference} {flaw.description}"
        reader.report_at_path(path, message, severity=Severity.WARNING, expected=flaw.expected)
    return True


def find_chain_flaw(pem: str) -> ChainFlaw | None:
    """Return the first reason why OpenSSL would not load this PEM file, or None if it would.

    The key must have no passphrase, and must belong to the first certificate. No certificate may have a weak key or a
    weak signature.
    """
    if flaw := _check_layout(pem):
        return flaw

    try:
        key = load_pem_private_key(pem.encode(), None)
    except TypeError:
        return ChainFlaw("has a key with a passphrase", "the key as `openssl pkey -in KEY` prints it")
    except ValueError, UnsupportedAlgorithm:
        return ChainFlaw("has a key that cannot be read", _EXPECTED_LAYOUT)

    try:
        chain = x509.load_pem_x509_certificates(pem.encode())
        belongs_to_key = [certificate.public_key() == key.public_key() for certificate in chain]
        if not any(belongs_to_key):
            return ChainFlaw(
                f"has the key of another certificate than {chain[0].subject.rfc4514_string()}", _EXPECTED_LAYOUT
            )
        if not belongs_to_key[0]:
            return ChainFlaw(
                f"begins with {chain[0].subject.rfc4514_string()}, but the key belongs to a later certificate",
                _EXPECTED_LAYOUT,
            )
        for certificate in chain:
            if flaw := _check_key_size(certificate) or _check_signature(certificate):
                return flaw
    except ValueError, TypeError, UnsupportedAlgorithm:
        return ChainFlaw("has a certificate that cannot be read", _EXPECTED_LAYOUT)
    return None


def find_missing_issuer(pem: str) -> ChainFlaw | None:
    """Return a flaw if the file lacks the issuer of its first certificate. The file must have passed `find_chain_flaw`.

    This flaw only deserves a warning. OpenSSL does load such a file, and clients accept the certificate if they trust
    the issuer as a root. This function cannot know which roots the clients trust.
    """
    chain = x509.load_pem_x509_certificates(pem.encode())
    issuer = chain[0].issuer
    if any(certificate.subject == issuer for certificate in chain):
        return None
    return ChainFlaw(
        f"lacks the certificate of its issuer ({issuer.rfc4514_string()}); clients reject it unless that is a root",
        "the issuer's certificate after your own; a root does no harm there",
    )


def _check_layout(pem: str) -> ChainFlaw | None:
    """Return a flaw if a PEM block is misplaced, or if the certificate or the key is missing."""
    if misplaced := _BEGIN_WITHIN_LINE.search(pem):
        line = pem.count("\n", 0, misplaced.start()) + 1
        description = f"has -----BEGIN in the middle of line {line}, where OpenSSL does not find it"
        return ChainFlaw(description, "a line break before each -----BEGIN")
    if "CERTIFICATE-----" not in pem:
        return ChainFlaw("has no certificate", _EXPECTED_LAYOUT)
    if "PRIVATE KEY-----" not in pem:
        return ChainFlaw("has no key", _EXPECTED_LAYOUT)
    return None


def _check_key_size(certificate: Certificate) -> ChainFlaw | None:
    key = certificate.public_key()
    minimum_bits = _MIN_ELLIPTIC_CURVE_BITS if isinstance(key, EllipticCurvePublicKey) else _MIN_KEY_BITS
    # Ed25519 and Ed448 keys have a fixed size, and no `key_size`.
    bits = getattr(key, "key_size", minimum_bits)
    if bits >= minimum_bits:
        return None
    description = f"has a key of {bits} bits ({certificate.subject.rfc4514_string()}), which OpenSSL refuses"
    return ChainFlaw(description, f"a new certificate with a key of at least {minimum_bits} bits")


def _check_signature(certificate: Certificate) -> ChainFlaw | None:
    digest = certificate.signature_hash_algorithm
    # Nobody verifies the signature of a root, so it may be weak.
    is_root = certificate.issuer == certificate.subject
    if is_root or digest is None or digest.name not in _WEAK_DIGESTS:
        return None
    description = (
        f"is signed with {digest.name.upper()} ({certificate.subject.rfc4514_string()}), which OpenSSL refuses"
    )
    return ChainFlaw(description, "a chain that is signed with SHA-256 or better")
