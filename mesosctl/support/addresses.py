"""What can be told from a name or an address without asking anybody."""

from __future__ import annotations

import functools
import ipaddress

_NAMES_OF_LOOPBACK = ("localhost", "localhost4", "localhost6", "ip6-localhost")


@functools.lru_cache(maxsize=4096)
def is_address(text: str) -> bool:
    """Whether this is an IP address, not a name."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


@functools.lru_cache(maxsize=4096)
def is_loopback(text: str) -> bool:
    """Whether a name or an IP address means a different machine to everyone who uses it."""
    if is_address(text):
        return ipaddress.ip_address(text).is_loopback
    return text.lower().partition(".")[0] in _NAMES_OF_LOOPBACK
