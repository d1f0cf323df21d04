"""The end of a certificate that a host has installed."""

from __future__ import annotations

from mesosctl.support.frozen import frozen

HOST, AUTHORITY, INGRESS = "host", "authority", "ingress"


@frozen()
class Expiry:
    kind: str
    """`host`, `authority` or `ingress`."""
    until: int
    """In seconds since the epoch."""
