"""The file of `--logins`, which the toolkit writes and masters, agents and Marathon read, and its password hashes.

    {"logins": [{"name": "ci", "kind": "deploy", "groups": ["/shop"], "hashes": ["pbkdf2-sha256$600000$…$…"]}]}

docs/access.md describes the rights of each kind.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections.abc import Iterable
from typing import Literal

import msgspec

LoginKind = Literal["admin", "deploy", "read", "framework", "agent", "metrics", "ingress", "names"]

ROUNDS = 600_000
"""For passwords that people choose, as OWASP recommends for PBKDF2 with SHA-256."""
_HASH = re.compile(r"pbkdf2-sha256\$([1-9][0-9]{0,6})\$((?:[0-9a-f]{2})+)\$([0-9a-f]{64})")


class LoginEntry(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """A person or a program that may log in. Unknown fields are refused, because a misspelt one would limit nothing."""

    name: str
    kind: LoginKind
    groups: tuple[str, ...] = ()
    """For `deploy`: the Marathon groups that it may change, such as `/shop`."""
    host: str | None = None
    """For `agent`: the only hostname under which it may register."""
    hashes: tuple[str, ...] = ()
    """Several while one password replaces another. Empty if the password is in `--credentials`."""

    def covers(self, path: str) -> bool:
        """Check whether the absolute id of an app, a pod or a group is one of `groups` or below one."""
        return any(f"{path}/".startswith(group.rstrip("/") + "/") for group in self.groups)


class _LoginsDocument(msgspec.Struct, forbid_unknown_fields=True):
    logins: list[LoginEntry]


def format_logins(logins: Iterable[LoginEntry]) -> str:
    """Return the content of the file."""
    document = _LoginsDocument(sorted(logins, key=lambda login: login.name))
    return msgspec.json.format(msgspec.json.encode(document), indent=2).decode() + "\n"


def parse_logins(text: str | bytes) -> dict[str, LoginEntry]:
    """Return the logins by name. Raises ValueError, whose message contains no hash."""
    try:
        entries = msgspec.json.decode(text, type=_LoginsDocument).logins
    except msgspec.MsgspecError as error:
        raise ValueError(str(error)) from None
    logins: dict[str, LoginEntry] = {}
    for login in entries:
        if not login.name or ":" in login.name:
            raise ValueError("a login's name must not be empty or contain a colon")
        if login.name in logins:
            raise ValueError(f"login {login.name!r} is listed twice")
        if not all(group.startswith("/") for group in login.groups):
            raise ValueError(f"the groups of login {login.name!r} must start with a slash")
        if not all(_HASH.fullmatch(hashed) for hashed in login.hashes):
            raise ValueError(f"login {login.name!r} has a hash that is not pbkdf2-sha256$ROUNDS$SALT$DIGEST")
        logins[login.name] = login
    return logins


def hash_password(password: str, salt: bytes, *, generated: bool = False) -> str:
    """Return the hash of a password, which is always the same for the same salt.

    A `generated` password has at least 128 random bits. It cannot be guessed however fast its hash is, so it gets a
    single round: a new leader verifies the passwords of all agents at once.
    """
    rounds = 1 if generated else ROUNDS
    return f"pbkdf2-sha256${rounds}${salt.hex()}${_digest(password, salt, rounds)}"


def verify_password(password: str, hashed: str) -> bool:
    """Check a password against a hash. If `is_slow(hashed)`, this takes a fraction of a second."""
    parts = _HASH.fullmatch(hashed)
    return parts is not None and hmac.compare_digest(
        _digest(password, bytes.fromhex(parts[2]), int(parts[1])), parts[3]
    )


def is_slow(hashed: str) -> bool:
    return not hashed.startswith("pbkdf2-sha256$1$")


def _digest(password: str, salt: bytes, rounds: int) -> str:
    return hashlib.pbkdf2_hmac("sha256", password.encode(errors="surrogateescape"), salt, rounds).hex()
