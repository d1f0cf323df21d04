"""Finds this host in the list of the cluster's agents, because the settings are the same on all of them."""

from __future__ import annotations

import functools
import ipaddress
import socket
from collections.abc import Callable

from mesosctl.runtime.balancing.confirmer import BalancerIdentity
from mesosctl.runtime.names.settings import NamesSettings


def identify_agent(settings: NamesSettings, address_of: Callable[[str], str]) -> BalancerIdentity | None:
    """Return this host's identity, or None unless exactly one agent has an address of this host."""
    addresses = tuple(map(address_of, settings.agents))
    own = [settings.agents[index] for index in _find_local_addresses(addresses)]
    if len(own) != 1:
        return None
    return BalancerIdentity(host=own[0], address=own[0], port=settings.agent_port, peers=settings.agents)


@functools.lru_cache(maxsize=1)
def _find_local_addresses(addresses: tuple[str, ...]) -> list[int]:
    """Return the indexes of the addresses that belong to this host."""
    return [index for index, address in enumerate(addresses) if address and _is_local(address)]


def _is_local(address: str) -> bool:
    if ipaddress.ip_address(address).is_loopback:
        return True
    # Connecting a UDP socket only looks up the route. Binding would prove nothing on a host with `ip_nonlocal_bind`.
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as connection:
            connection.connect((address, 1))
            return bool(connection.getsockname()[0] == address)
    except OSError:
        return False
