"""Classifies host names and IP addresses by their text alone, without any DNS lookup."""

import functools
import ipaddress

_NAMES_OF_LOOPBACK = ("localhost", "localhost4", "localhost6", "ip6-localhost")


@functools.lru_cache(maxsize=4096)
def is_address(text: str) -> bool:
    """Return whether a text is an IP address, and not a host name."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


@functools.lru_cache(maxsize=4096)
def is_loopback(text: str) -> bool:
    """Return whether a name or an IP address refers to the local machine, such as `localhost` or 127.0.0.1."""
    if is_address(text):
        return ipaddress.ip_address(text).is_loopback
    return text.lower().partition(".")[0] in _NAMES_OF_LOOPBACK
