"""The end of a certificate that a host has installed."""

from __future__ import annotations

from dataclasses import dataclass

HOST, AUTHORITY = "host", "authority"


@dataclass(frozen=True, slots=True)
class Expiry:
    kind: str
    """`host` or `authority`."""
    until: int
    """In seconds since the epoch."""
