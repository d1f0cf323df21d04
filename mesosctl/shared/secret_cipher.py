"""Encrypts and decrypts the secrets, such as passwords, that Marathon stores for apps.

The cipher is AES-256-GCM. The secret's name is authenticated too, so an encrypted value cannot be moved to another
name. Besides Marathon, the toolkit uses this module to decrypt the secrets in a backup, in order to give them to a
Marathon that has another key.
"""

from __future__ import annotations

import hmac
import os

_NONCE_BYTES = 12


def fingerprint(key: bytes) -> str:
    """Return a short identifier of the key. It is stored with each secret, to show which key has encrypted it."""
    return _derive_key(key, b"fingerprint")[:8].hex()


def encrypt(key: bytes, name: str, value: bytes) -> bytes:
    """Encrypt a secret's value, and return the nonce, the ciphertext and the authentication tag, concatenated."""
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # slow to load, and not every cluster needs it

    nonce = os.urandom(_NONCE_BYTES)
    return nonce + AESGCM(_derive_key(key, b"encryption")).encrypt(nonce, value, name.encode())


def decrypt(key: bytes, name: str, data: bytes) -> bytes | None:
    """Return the value in the output of `encrypt`, or None if the data are damaged or the key or the name is wrong."""
    from cryptography.exceptions import InvalidTag
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    try:
        return AESGCM(_derive_key(key, b"encryption")).decrypt(data[:_NONCE_BYTES], data[_NONCE_BYTES:], name.encode())
    except (InvalidTag, ValueError):
        return None


def _derive_key(key: bytes, purpose: bytes) -> bytes:
    return hmac.digest(key, purpose, "sha256")
