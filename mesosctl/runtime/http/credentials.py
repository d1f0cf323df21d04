"""Reads files of passwords and keys. The master, the agent and Marathon get the paths of these files as flags.

Credentials are in the formats of Apache Mesos: JSON, or lines of `principal secret`. Error messages never contain any
of a file's content.
"""

from __future__ import annotations

import logging
import os
import stat
from collections.abc import Mapping

from mesosctl.runtime.protocol.basics import Credential, Credentials
from mesosctl.runtime.protocol.codec import decode

log = logging.getLogger(__name__)

Secrets = Mapping[str, tuple[str, ...]]
"""The valid secrets of each principal (a user name). A principal has several secrets during a rotation."""


def read_credentials(path: str) -> Secrets:
    """Read the file of `--credentials` or `--http_credentials`. Raises ValueError."""
    text = _read_secret_file(path)
    credentials = _parse_json(path, text).credentials if text.startswith("{") else _parse_lines(path, text)
    secrets: dict[str, tuple[str, ...]] = {}
    for credential in credentials:
        secrets[credential.principal] = (*secrets.get(credential.principal, ()), credential.secret or "")
    return secrets


def read_credential(path: str) -> Credential:
    """Read the only credential in the file of an agent's `--credential`. Raises ValueError."""
    text = _read_secret_file(path)
    if not text.startswith("{"):
        credentials = _parse_lines(path, text)
        if len(credentials) != 1:
            raise ValueError(f"Expecting only one credential in '{path}'")
        return credentials[0]
    try:
        return decode(Credential, text.encode())
    except ValueError:
        raise ValueError(f"Expecting an object with principal and secret in '{path}'") from None


def read_logins(path: str) -> tuple[str, ...]:
    """Return the `user:password` lines in the file of `--zk_logins` or `--http_logins`. Raises ValueError."""
    logins = tuple(_read_secret_file(path).splitlines())
    if not all(":" in login for login in logins):
        raise ValueError(f"Expecting user:password in each line of '{path}'")
    return logins


def read_secret_key(path: str) -> bytes:
    """Read the key in the file of an agent's `--jwt_secret_key`. Raises ValueError."""
    key = _read_secret_file(path).encode()
    if not key:
        raise ValueError(f"The key in '{path}' is empty")
    return key


def _read_secret_file(path: str) -> str:
    """Return the stripped text of a file, and warn if other users have access to it. Raises ValueError."""
    if path.lstrip().startswith("{"):
        raise ValueError("Credentials must be given as the path of a file, not inline")
    try:
        with open(path, encoding="utf-8") as file:
            if os.fstat(file.fileno()).st_mode & stat.S_IRWXO:
                log.warning("Permissions on '%s' are too open; it is recommended that others cannot access it", path)
            return file.read().strip()
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not text"
        raise ValueError(f"Failed to read credentials file '{path}': {reason}") from None


def _parse_json(path: str, text: str) -> Credentials:
    try:
        return decode(Credentials, text.encode())
    except ValueError:
        raise ValueError(f"Expecting a list 'credentials' of objects with principal and secret in '{path}'") from None


def _parse_lines(path: str, text: str) -> list[Credential]:
    credentials = []
    for number, line in enumerate(text.splitlines(), 1):
        words = line.split()
        if words and len(words) != 2:
            raise ValueError(f"Invalid credential format at line {number} of '{path}': expecting 'principal secret'")
        if words:
            credentials.append(Credential(principal=words[0], secret=words[1]))
    return credentials
