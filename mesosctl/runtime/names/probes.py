"""Probes the resolver and a VIP as a task would, from this host and from containers. No app is contacted."""

from __future__ import annotations

import errno
import itertools
import socket
import time
from collections.abc import Callable, Sequence
from enum import Enum, auto
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from mesosctl.runtime.names import messages, namespaces, routing
from mesosctl.runtime.names.messages import ResponseCode
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.runtime.names.vips import probe_address

_ATTEMPTS, _SECONDS, _PAUSE_SECONDS = 3, 1.0, 0.1
"""A packet may be lost, or the host busy."""
_CONTAINERS = 2
_DEFAULT_BRIDGE = Path("/sys/class/net/docker0")
_HAS_NO_NETWORK = (errno.ENETUNREACH, errno.EPERM)
"""Errors in a container without a network, or with a firewall of its own."""


class ContainerReach(Enum):
    UNKNOWN = auto()
    """No container is on one of Docker's bridges."""
    NOTHING = auto()
    RESOLVER_ONLY = auto()
    EVERYTHING = auto()


def has_address(settings: NamesSettings) -> bool:
    """Whether the resolver's address is one of this host."""
    return not settings.namespace or routing.source_for(settings.address) == settings.address


def has_routes(settings: NamesSettings) -> bool:
    """Whether the VIPs are reached by our link, and their traffic would stay on the host if the link went down."""
    if not settings.namespace:
        return True
    whole_network = IPv4Network(settings.vip_network).supernet()
    is_guarded = any(route.rejects and route.network == whole_network for route in routing.read_table())
    return is_guarded and routing.source_for(probe_address(settings)) == settings.address


def resolver_answers(settings: NamesSettings) -> bool:
    return _succeeds(_ask_resolver, settings)


def vip_answers(settings: NamesSettings) -> bool:
    """Only to be called while the host `has_routes`."""
    return _succeeds(_ask_vip, settings)


def bridge_is_cut_off() -> bool:
    """Whether docker0 has containers but no network. `reach_of_containers` would not know them as Docker's."""
    try:
        socket.if_nametoindex(_DEFAULT_BRIDGE.name)  # /sys may show another network namespace
        has_containers = any((_DEFAULT_BRIDGE / "brif").iterdir())
    except OSError:
        return False
    routes = (route for route in routing.read_table() if route.device == _DEFAULT_BRIDGE.name)
    return has_containers and not any(route.is_direct for route in routes)


def reach_of_containers(settings: NamesSettings, bridge_networks: Sequence[str], *, with_vip: bool) -> ContainerReach:
    """The best of a few on Docker's bridges, because one may be in a network that is closed on purpose."""

    def probe() -> ContainerReach:
        source = routing.source_for(settings.address)
        if not source or not any(IPv4Address(source) in IPv4Network(network) for network in bridge_networks):
            return ContainerReach.UNKNOWN
        if not resolver_answers(settings):
            return ContainerReach.NOTHING
        if with_vip and not vip_answers(settings):
            return ContainerReach.RESOLVER_ONLY
        return ContainerReach.EVERYTHING

    results = (reach for reach in namespaces.in_containers(probe) if reach is not ContainerReach.UNKNOWN)
    return max(itertools.islice(results, _CONTAINERS), key=lambda reach: reach.value, default=ContainerReach.UNKNOWN)


def _succeeds(attempt: Callable[[NamesSettings], bool], settings: NamesSettings) -> bool:
    """Raises OSError if nothing can be sent from this network."""
    for _ in range(_ATTEMPTS):
        try:
            if attempt(settings):
                return True
        except OSError as error:
            if error.errno in _HAS_NO_NETWORK:
                raise
        time.sleep(_PAUSE_SECONDS)
    return False


def _ask_resolver(settings: NamesSettings) -> bool:
    query = messages.address_query("mesos")
    with socket.socket(type=socket.SOCK_DGRAM) as connection:
        connection.settimeout(_SECONDS)
        connection.connect((settings.address, settings.port))
        connection.send(query.message)
        reply = connection.recv(messages.LONGEST)
    return query.is_answered_by(reply) and messages.header_of(reply).code == ResponseCode.NOERROR


def _ask_vip(settings: NamesSettings) -> bool:
    with socket.create_connection((probe_address(settings), settings.port), _SECONDS) as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return connection.recv(64).startswith(b"HTTP/")
