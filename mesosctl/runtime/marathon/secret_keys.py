"""Reads the file of `--secret_keys`: a random key on each line. The first one encrypts, and all of them decrypt."""

from __future__ import annotations

from pathlib import Path

from mesosctl.runtime.marathon.core.secrets import UnavailableSecretError

_SHORTEST_KEY = 32
_FIX = "`mesosctl bootstrap` writes it again"


def read_keys(path: str) -> list[bytes]:
    """Read for each use, so a new key needs no restart, and a lost file stops only what needs a secret.

    Raises UnavailableSecretError.
    """
    try:
        keys = Path(path).read_bytes().split()
    except OSError as error:
        raise UnavailableSecretError(f"Marathon cannot read its key file {path}: {error.strerror}; {_FIX}") from None
    if not keys or any(len(key) < _SHORTEST_KEY for key in keys):
        raise UnavailableSecretError(f"Marathon's key file {path} is damaged; {_FIX}")
    return keys
