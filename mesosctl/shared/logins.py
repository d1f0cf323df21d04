"""Reads and writes the file that lists a cluster's user accounts, and hashes and verifies their passwords.

mesosctl installs the file on the hosts. Masters, agents and Marathon read it from the path in their flag `--logins`:

    {"logins": [{"name": "ci", "kind": "deploy", "groups": ["/shop"], "hashes": ["pbkdf2-sha256$600000$…$…"]}]}

docs/users.md describes the rights of each kind of account.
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
"""The PBKDF2 iterations for a password that a person chose, as OWASP recommends for SHA-256."""
_HASH = re.compile(r"pbkdf2-sha256\$([1-9][0-9]{0,6})\$((?:[0-9a-f]{2})+)\$([0-9a-f]{64})")


class LoginEntry(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The account of a person or a program.

    Unknown fields are refused, because a misspelt restriction would otherwise be silently ignored.
    """

    name: str
    kind: LoginKind
    groups: tuple[str, ...] = ()
    """For the kind `deploy`: the Marathon groups that the account may change, such as `/shop`."""
    host: str | None = None
    """For the kind `agent`: the only hostname under which the agent may register."""
    hashes: tuple[str, ...] = ()
    """The hashes of the account's valid passwords.

    There are several hashes during a password change. There are no hashes if the password is in the server's
    `--credentials` file.
    """

    def covers(self, path: str) -> bool:
        """Return whether `path` is one of the account's `groups`, or is inside one of them.

        `path` is the absolute id of a Marathon app, pod or group, such as `/shop/web`.
        """
        return any(f"{path}/".startswith(group.rstrip("/") + "/") for group in self.groups)


class _LoginsDocument(msgspec.Struct, forbid_unknown_fields=True):
    logins: list[LoginEntry]


def format_logins(logins: Iterable[LoginEntry]) -> str:
    """Return the content of the logins file, with the accounts sorted by name."""
    document = _LoginsDocument(sorted(logins, key=lambda login: login.name))
    return msgspec.json.format(msgspec.json.encode(document), indent=2).decode() + "\n"


def parse_logins(text: str | bytes) -> dict[str, LoginEntry]:
    """Parse and validate the content of the logins file, and return the accounts by name.

    Raise ValueError if the content is invalid. The error's message never contains a hash.
    """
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
    """Return the hash of a password. The same password and salt always give the same hash.

    Pass `generated` for a random password with at least 128 bits. Such a password cannot be guessed even if its hash is
    fast to compute, so it is hashed with a single round. The speed matters, because a newly elected master verifies the
    passwords of all agents at once.
    """
    rounds = 1 if generated else ROUNDS
    return f"pbkdf2-sha256${rounds}${salt.hex()}${_compute_digest(password, salt, rounds)}"


def verify_password(password: str, hashed: str) -> bool:
    """Check a password against a hash. If `is_slow(hashed)`, this takes a fraction of a second."""
    parts = _HASH.fullmatch(hashed)
    if parts is None:
        return False
    rounds, salt, digest = parts.groups()
    return hmac.compare_digest(_compute_digest(password, bytes.fromhex(salt), int(rounds)), digest)


def is_slow(hashed: str) -> bool:
    """Return whether the hash has more than one round, so that verifying it takes noticeable time."""
    return not hashed.startswith("pbkdf2-sha256$1$")


def _compute_digest(password: str, salt: bytes, rounds: int) -> str:
    return hashlib.pbkdf2_hmac("sha256", password.encode(errors="surrogateescape"), salt, rounds).hex()
