"""Signed tokens that let the master forward a user's request to an agent, without the user's password.

Root on an agent can read whatever is sent to that agent, so the password must not be sent. Instead, each agent
generates a key at startup, and gives the key to the master during registration. The master uses the key to sign a token
that names the user. The token is valid only on that agent, and only for a few minutes.
"""

from __future__ import annotations

import hashlib
import hmac
import time
from base64 import urlsafe_b64decode, urlsafe_b64encode

import msgspec

from mesosctl.shared.logins import LoginEntry

SCHEME = "Delegated"
VALID_SECONDS = 300.0
"""How long a token is valid.

If an agent's clock runs more than this ahead of the master's clock, the agent sees every token as expired.
"""


class Delegation(msgspec.Struct, frozen=True):
    """The content of a token: the user, without password hashes, and the token's expiry in seconds since the epoch."""

    login: LoginEntry
    """The user's account."""
    address: str | None
    """Where the caller's request came from."""
    expires: float


def delegation_header(key: str, login: LoginEntry, address: str | None) -> str:
    """Return an `Authorization` header that vouches for `login` to the agent that has `key`."""
    delegation = Delegation(msgspec.structs.replace(login, hashes=()), address, time.time() + VALID_SECONDS)
    claims = urlsafe_b64encode(msgspec.json.encode(delegation))
    return f"{SCHEME} {claims.decode()}.{_sign(key, claims).decode()}"


def read_delegation(key: str, token: str) -> Delegation | None:
    """Return the content of a token, or None if it is forged, cannot be decoded or has expired."""
    claims, _, signature = token.encode(errors="replace").partition(b".")
    if not hmac.compare_digest(signature, _sign(key, claims)):
        return None
    try:
        delegation = msgspec.json.decode(urlsafe_b64decode(claims), type=Delegation)
    # The signature is valid, so a token that cannot be decoded comes from a master of a later release, which uses
    # another format.
    except (ValueError, msgspec.MsgspecError):
        return None
    return delegation if time.time() < delegation.expires else None


def _sign(key: str, claims: bytes) -> bytes:
    return hmac.new(key.encode(), claims, hashlib.sha256).hexdigest().encode()
