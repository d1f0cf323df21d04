"""Keeps Docker's bridge out of the networks that a host needs.

The bridge's route hides every address of its network. Docker avoids only networks that the host has a route for (newer
versions: only those on its own links), so it cuts the host off from whatever lies behind a gateway in 172.17.0.0/16.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import Any

from mesosctl.facts import Facts
from mesosctl.facts.network import IpRoute, ipv4
from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import File
from mesosctl.tasks.docker import daemon_json

DAEMON_JSON = "/etc/docker/daemon.json"
POOLS = (
    *(IPv4Network(f"172.{number}.0.0/16") for number in range(17, 32)),
    *IPv4Network("192.168.0.0/16").subnets(new_prefix=20),
)
"""The networks that Docker tries, in its order."""
DEVICE = re.compile(r"docker0|docker_gwbridge|br-[0-9a-f]{12}")
OWN_CHOICE = ("bip", "bridge", "fixed-cidr", "default-address-pools")
"""Settings with which the operator has chosen the network."""


def resources(cluster: Cluster, facts: Facts) -> list[File]:
    """The setting `bip`, if the engine is about to start with a bridge that would hide something."""
    settings, network = _settings(facts), replacement(cluster, facts)
    if settings is None or network is None:
        return []
    content = json.dumps({**settings, "bip": f"{network[1]}/{network.prefixlen}"}, indent=2) + "\n"
    shared = bool(settings)  # it may have the password of a proxy
    return [File(path=DAEMON_JSON, content=content, mode="0600" if shared else "0644", secret=shared)]


def replacement(cluster: Cluster, facts: Facts) -> IPv4Network | None:
    """The network that mesosctl gives to the bridge; None if Docker's choice is harmless, or not ours to change."""
    settings = _settings(facts)
    if facts.docker_engine.running or settings is None or any(key in settings for key in OWN_CHOICE):
        return None
    if not hidden(cluster, facts):
        return None
    needed = _needed(cluster, facts)
    unused = [pool for pool in POOLS if not any(address in pool for address in needed)]
    return _first_free(unused, _routes(facts)) or _first_free(unused, _links(facts))


def hidden(cluster: Cluster, facts: Facts) -> dict[IPv4Network, list[str]]:
    """What Docker's networks hide from a host, or will hide once its engine starts without a `replacement`."""
    needed, routes = _needed(cluster, facts), _routes(facts)
    hidden_by: dict[IPv4Network, list[str]] = {}
    for network in _networks(facts):
        narrower = [route.network for route in routes if route.network.prefixlen > network.prefixlen]
        for address, name in needed.items():
            if address in network and not any(address in subnet for subnet in narrower):
                hidden_by.setdefault(network, []).append(name)
    return hidden_by


def _networks(facts: Facts) -> list[IPv4Network]:
    """The networks of Docker's bridges: the present ones, or those that its versions would choose."""
    if facts.docker_engine.running:
        return [route.network for route in facts.network.routes if DEVICE.fullmatch(route.device)]
    settings = _settings(facts)
    if settings is None or not facts.network.addresses:  # nothing is known of its network
        return []
    if any(key in settings for key in OWN_CHOICE):
        try:
            return [IPv4Interface(settings["bip"]).network]
        except (KeyError, ValueError):
            return []
    left_over = [route.network for route in facts.network.routes if route.device == "docker0"]
    choices = [_first_free(POOLS, routes) for routes in (_links(facts), _routes(facts))]
    return left_over or list(dict.fromkeys(filter(None, choices)))


def _first_free(pools: Iterable[IPv4Network], routes: list[IpRoute]) -> IPv4Network | None:
    return next((pool for pool in pools if not any(pool.overlaps(route.network) for route in routes)), None)


def _routes(facts: Facts) -> list[IpRoute]:
    return [route for route in facts.network.routes if not DEVICE.fullmatch(route.device)]


def _links(facts: Facts) -> list[IpRoute]:
    return [route for route in _routes(facts) if route.direct]


def _needed(cluster: Cluster, facts: Facts) -> dict[IPv4Address, str]:
    """The addresses that a host has to reach, with their names for messages."""
    needed = {address: str(address) for address in facts.network.peers} | dict(_declared(cluster))
    for own in filter(None, map(ipv4, facts.network.addresses)):
        needed.pop(own, None)
    return needed


@once_per_cluster
def _declared(cluster: Cluster) -> Mapping[IPv4Address, str]:
    named = [*(("the proxy", server) for server in cluster.proxy.servers)]
    named += [(host.name, host.ip) for host in cluster.hosts]
    return {address: f"{name} ({address})" for name, text in named if (address := ipv4(text))}


def _settings(facts: Facts) -> dict[str, Any] | None:
    """The settings of an engine that is not running; None if they are elsewhere or not valid."""
    try:
        settings = daemon_json.parse(facts.network.daemon_json)
    except ValueError:
        return None
    return None if facts.network.bridge_flags else settings
