"""Resolves the host name of a task, as Marathon reports it, to the IP address that load balancers and DNS should use.

The ingress and the service for DNS names need this because Debian resolves a host's own name to 127.0.1.1, often in
addition to its real address. Tasks behave differently on that loopback address. Docker's proxy accepts every connection
to it, even if nothing listens in the container. A program that binds only the real address refuses every connection to
it. So the real address is preferred.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
from collections.abc import Iterable
from typing import NamedTuple


class HostAddresses(NamedTuple):
    preferred: str
    """The address to use. It is a loopback address only if no other is known.

    IPv4 is preferred to IPv6, because containers on a bridge network have only IPv4.
    """
    loopback: frozenset[str] = frozenset()
    """The other addresses of the name that are loopback addresses. Only this host's own name has any."""


async def look_up_host(name: str, own_address: str = "") -> HostAddresses:
    """Resolve a host's name. Raises OSError and ValueError. For `own_address`, see `choose_address`."""
    answers = await asyncio.get_running_loop().getaddrinfo(name, None, type=socket.SOCK_STREAM)
    return choose_address((str(socket_address[0]) for *_, socket_address in answers), own_address)


def choose_address(resolved: Iterable[str], own_address: str = "") -> HostAddresses:
    """Choose among the addresses of one name. Raises ValueError if there is none, or if one is not an IP address.

    `own_address` is this host's real address. It is used for a name that has only loopback addresses, as happens when
    /etc/hosts hides the host's entry in DNS.
    """
    # Remove the zone of an IPv6 address, such as "%eth0".
    addresses = {ipaddress.ip_address(address.partition("%")[0]) for address in resolved}
    loopback = {address for address in addresses if address.is_loopback}

    if own_address and addresses and addresses == loopback:
        own = ipaddress.ip_address(own_address)
        if not own.is_loopback:
            addresses.add(own)

    preferred = min(addresses, key=lambda address: (address.is_loopback, address.version, str(address)))
    return HostAddresses(str(preferred), frozenset(map(str, loopback - {preferred})))
