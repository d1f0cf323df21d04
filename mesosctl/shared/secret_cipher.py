"""How the value of an app's secret is encrypted: with AES-256-GCM, and bound to its name.

Marathon stores secrets this way. The toolkit reads those of a backup, to give them to a Marathon with another key.
"""

from __future__ import annotations

import hmac
import os

_NONCE_BYTES = 12


def fingerprint(key: bytes) -> str:
    """Return what a stored secret says about the key that has encrypted it."""
    return _derive(key, b"fingerprint")[:8].hex()


def encrypt(key: bytes, name: str, value: bytes) -> bytes:
    """Return the nonce, the ciphertext and the tag."""
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # slow to load, and not every cluster needs it

    nonce = os.urandom(_NONCE_BYTES)
    return nonce + AESGCM(_derive(key, b"encryption")).encrypt(nonce, value, name.encode())


def decrypt(key: bytes, name: str, data: bytes) -> bytes | None:
    """Return the value, or None if the data are damaged."""
    from cryptography.exceptions import InvalidTag
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    try:
        return AESGCM(_derive(key, b"encryption")).decrypt(data[:_NONCE_BYTES], data[_NONCE_BYTES:], name.encode())
    except (InvalidTag, ValueError):
        return None


def _derive(key: bytes, purpose: bytes) -> bytes:
    return hmac.digest(key, purpose, "sha256")
