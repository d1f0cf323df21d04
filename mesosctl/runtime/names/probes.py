"""Health probes for the DNS resolver and the virtual IPs (VIPs) of mesos-names, the service for apps' DNS names.

The probes make the requests that a Mesos task would make, from the host and from inside Docker containers. HAProxy
serves the VIPs. The VIP probe contacts no app, but goes to a special VIP where HAProxy itself answers.
`network_watch.py` runs these blocking functions and acts on the results.

HAProxy normally listens in a network namespace (`settings.namespace`), and a virtual link connects that namespace to
the host. If no namespace is configured, there is no address or route to check.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import socket
import time
from collections.abc import Callable, Sequence
from enum import Enum, auto
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from mesosctl.runtime import routing
from mesosctl.runtime.names import messages, namespaces
from mesosctl.runtime.names.messages import DnsQuery, ResponseCode
from mesosctl.runtime.names.settings import NamesSettings
from mesosctl.runtime.names.vips import probe_address

_ATTEMPTS = 3
"""A probe is tried several times, because a packet may be lost or the host may be busy."""
_SECONDS = 1.0
"""How long one attempt waits for an answer."""
_PAUSE_SECONDS = 0.1
_CONTAINERS_TO_PROBE = 2
_DEFAULT_BRIDGE = Path("/sys/class/net/docker0")
_NO_NETWORK_ERRNOS = (errno.ENETUNREACH, errno.EPERM)
"""The errors that occur in a container that has no network, or whose own firewall blocks the probe."""


class ContainerReach(Enum):
    """What the containers on Docker's bridges can reach, from worst to best."""

    UNKNOWN = auto()
    """No container is on one of Docker's bridges, or the resolver is too slow to tell."""
    NOTHING = auto()
    RESOLVER_ONLY = auto()
    EVERYTHING = auto()


def has_address(settings: NamesSettings) -> bool:
    """Return whether the resolver's address is assigned to this host."""
    return not settings.namespace or routing.find_source_address(settings.address) == settings.address


def has_routes(settings: NamesSettings) -> bool:
    """Return whether the host has both routes that the VIPs need.

    The first route sends the VIPs' traffic over the link to HAProxy's namespace. The second is a reject route for a
    wider network. If the link goes down, the first route disappears, and the reject route keeps the VIPs' traffic from
    leaving the host.
    """
    if not settings.namespace:
        return True
    wider_network = IPv4Network(settings.vip_network).supernet()
    has_reject_route = any(route.rejects and route.network == wider_network for route in routing.read_table())
    return has_reject_route and routing.find_source_address(probe_address(settings)) == settings.address


def resolver_answers(settings: NamesSettings) -> bool:
    return _succeeds(_ask_resolver, settings)


def vip_answers(settings: NamesSettings) -> bool:
    """Return whether HAProxy answers at the probe VIP. Call this only if `has_routes` is true."""
    return _succeeds(_ask_vip, settings)


def bridge_is_cut_off() -> bool:
    """Return whether docker0 has containers attached, but the host has lost its route to docker0's IP network.

    `probe_from_containers` cannot detect this state. That function recognizes containers by the IP networks of the
    bridges, so it would overlook the containers on such a bridge.
    """
    try:
        socket.if_nametoindex(_DEFAULT_BRIDGE.name)  # /sys may show another network namespace
        has_containers = any((_DEFAULT_BRIDGE / "brif").iterdir())
    except OSError:
        return False
    routes = (route for route in routing.read_table() if route.device == _DEFAULT_BRIDGE.name)
    return has_containers and not any(route.is_direct for route in routes)


def probe_from_containers(settings: NamesSettings, bridge_networks: Sequence[str], *, with_vip: bool) -> ContainerReach:
    """Probe from a few containers on Docker's bridges, and return the best result.

    A bad result from a single container proves nothing, because its network may be isolated on purpose.
    """

    def probe() -> ContainerReach:
        # This runs inside one container's network namespace. The container is on one of Docker's bridges if its own
        # address is in `bridge_networks`.
        source = routing.find_source_address(settings.address)
        if not source or not any(IPv4Address(source) in IPv4Network(network) for network in bridge_networks):
            return ContainerReach.UNKNOWN
        if _is_blocked(settings, from_host):
            return ContainerReach.NOTHING
        if with_vip and not vip_answers(settings):
            return ContainerReach.RESOLVER_ONLY
        return ContainerReach.EVERYTHING

    # A socket stays in the network namespace in which it was made.
    with socket.socket(type=socket.SOCK_DGRAM) as from_host:
        results = (
            reach for reach in namespaces.run_in_container_networks(probe) if reach is not ContainerReach.UNKNOWN
        )
        first_results = itertools.islice(results, _CONTAINERS_TO_PROBE)
        return max(first_results, key=lambda reach: reach.value, default=ContainerReach.UNKNOWN)


def _is_blocked(settings: NamesSettings, from_host: socket.socket) -> bool:
    """Return whether a firewall keeps this thread's network from the resolver.

    A slow resolver must not look like a firewall, because blocked containers get other DNS servers. So a query counts
    as blocked only if a later one from the host is answered. Raises OSError if that one fails too.
    """
    with socket.socket(type=socket.SOCK_DGRAM) as from_container:
        for _ in range(_ATTEMPTS):
            _send_query(settings, from_container)
            later_query = _send_query(settings, from_host)
            while not later_query.is_answered_by(from_host.recv(messages.MAX_MESSAGE_BYTES)):
                pass
            with contextlib.suppress(OSError):
                from_container.recv(messages.MAX_MESSAGE_BYTES)
                return False
    return True


def _succeeds(attempt: Callable[[NamesSettings], bool], settings: NamesSettings) -> bool:
    """Call `attempt` several times, and return whether any call succeeds.

    Raises OSError if nothing can be sent at all from this network.
    """
    for _ in range(_ATTEMPTS):
        try:
            if attempt(settings):
                return True
        except OSError as error:
            if error.errno in _NO_NETWORK_ERRNOS:
                raise
        time.sleep(_PAUSE_SECONDS)
    return False


def _send_query(settings: NamesSettings, connection: socket.socket) -> DnsQuery:
    query = messages.make_address_query("mesos")
    connection.settimeout(_SECONDS)
    connection.connect((settings.address, settings.port))
    connection.send(query.message)
    return query


def _ask_resolver(settings: NamesSettings) -> bool:
    with socket.socket(type=socket.SOCK_DGRAM) as connection:
        query = _send_query(settings, connection)
        reply = connection.recv(messages.MAX_MESSAGE_BYTES)
    return query.is_answered_by(reply) and messages.parse_header(reply).code == ResponseCode.NOERROR


def _ask_vip(settings: NamesSettings) -> bool:
    with socket.create_connection((probe_address(settings), settings.port), _SECONDS) as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return connection.recv(64).startswith(b"HTTP/")
