"""The end of a certificate that a host has installed."""

from __future__ import annotations

from mesosctl.frozen import frozen

HOST, AUTHORITY = "host", "authority"


@frozen()
class Expiry:
    kind: str
    """`host` or `authority`."""
    until: int
    """In seconds since the epoch."""
