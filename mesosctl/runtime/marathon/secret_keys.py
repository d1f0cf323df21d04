"""Reads the keys with which Marathon encrypts the secrets of apps, from the file that `--secret_keys` names.

The file has one random key per line. The first key encrypts, and all of them are used to decrypt.
"""

from __future__ import annotations

from pathlib import Path

from mesosctl.runtime.marathon.core.secrets import UnavailableSecretError

_MIN_KEY_BYTES = 32
_FIX = "`mesosctl bootstrap` writes it again"


def read_keys(path: str) -> list[bytes]:
    """Return the keys in the file. Raises UnavailableSecretError if it is missing or damaged.

    The file is read each time that the keys are needed. A new key therefore needs no restart, and a lost file makes
    only those operations fail that need a secret.
    """
    try:
        keys = Path(path).read_bytes().split()
    except OSError as error:
        raise UnavailableSecretError(f"Marathon cannot read its key file {path}: {error.strerror}; {_FIX}") from None
    if not keys or any(len(key) < _MIN_KEY_BYTES for key in keys):
        raise UnavailableSecretError(f"Marathon's key file {path} is damaged; {_FIX}")
    return keys
