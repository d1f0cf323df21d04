"""Tokens with which the master passes a request on to an agent, in place of the caller's password.

Root on an agent can read whatever is sent to it. So each agent makes up a key when it starts and gives it to the master
when it registers. A token signed with that key is worth nothing anywhere else, and expires.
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
"""Also how far the agent's clock may be ahead of the master's."""


class Delegation(msgspec.Struct, frozen=True):
    login: LoginEntry
    address: str | None
    """Where the caller's request came from."""
    expires: float


def delegation_header(key: str, login: LoginEntry, address: str | None) -> str:
    """Return the `Authorization` header for the agent with this key."""
    delegation = Delegation(msgspec.structs.replace(login, hashes=()), address, time.time() + VALID_SECONDS)
    claims = urlsafe_b64encode(msgspec.json.encode(delegation))
    return f"{SCHEME} {claims.decode()}.{_signature(key, claims).decode()}"


def read_delegation(key: str, token: str) -> Delegation | None:
    """Return what a token says, or None if it is forged or has expired."""
    claims, _, signature = token.encode(errors="replace").partition(b".")
    if not hmac.compare_digest(signature, _signature(key, claims)):
        return None
    try:
        delegation = msgspec.json.decode(urlsafe_b64decode(claims), type=Delegation)
    except (ValueError, msgspec.MsgspecError):  # of a later release
        return None
    return delegation if time.time() < delegation.expires else None


def _signature(key: str, claims: bytes) -> bytes:
    return hmac.new(key.encode(), claims, hashlib.sha256).hexdigest().encode()
