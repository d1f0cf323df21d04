"""Whether HAProxy will load a certificate. The rules are those of OpenSSL's security level 2, the systems' default."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from cryptography.x509 import Certificate

_FEWEST_BITS, _FEWEST_CURVE_BITS = 2048, 224
_WEAK_DIGESTS = ("md5", "sha1")


class ChainFlaw(NamedTuple):
    description: str
    """Reads on from the name of the file."""
    expected: str


_NO_CHAIN = ChainFlaw(
    "is not a certificate with its key", "PEM: the certificate, its chain, and its key without a passphrase"
)


def chain_flaw(pem: str) -> ChainFlaw | None:
    from cryptography import x509
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    try:
        key, chain = load_pem_private_key(pem.encode(), None), x509.load_pem_x509_certificates(pem.encode())
        if chain[0].public_key() != key.public_key():
            return _NO_CHAIN
        for certificate in chain:
            if flaw := _weak_key(certificate) or _weak_signature(certificate):
                return flaw
    except (ValueError, TypeError, UnsupportedAlgorithm):
        return _NO_CHAIN
    return None


def _weak_key(certificate: Certificate) -> ChainFlaw | None:
    from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey

    key = certificate.public_key()
    fewest = _FEWEST_CURVE_BITS if isinstance(key, EllipticCurvePublicKey) else _FEWEST_BITS
    bits = getattr(key, "key_size", fewest)  # Ed25519 and Ed448 have one size
    if bits >= fewest:
        return None
    description = f"has a key of {bits} bits ({certificate.subject.rfc4514_string()}), which HAProxy refuses"
    return ChainFlaw(description, f"a new certificate with a key of at least {fewest} bits")


def _weak_signature(certificate: Certificate) -> ChainFlaw | None:
    digest = certificate.signature_hash_algorithm
    is_root = certificate.issuer == certificate.subject  # nobody checks its signature
    if is_root or digest is None or digest.name not in _WEAK_DIGESTS:
        return None
    description = (
        f"is signed with {digest.name.upper()} ({certificate.subject.rfc4514_string()}), which HAProxy refuses"
    )
    return ChainFlaw(description, "a chain that is signed with SHA-256 or better")
