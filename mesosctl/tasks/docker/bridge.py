"""Keeps Docker's bridge from choosing a network that overlaps addresses of other machines.

The bridge gets a route for its whole network. That route "hides" every other machine with an address in the network,
because the host can no longer reach that machine. When Docker chooses the network, older versions avoid every network
for which the host has a route. Newer versions avoid only directly connected networks. So by default, Docker cuts the
host off from anything in 172.17.0.0/16 that lies behind the default gateway.

Before Docker starts, this module predicts its choice from the `Facts`. That choice may hide a "needed address": another
host of the cluster, a proxy or a name server. On a new agent, the host's static routes count too. If so, the module
chooses a different network, which becomes the `bip` (bridge IP) in daemon.json.
"""

import re
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import Any

from mesosctl.facts import Facts
from mesosctl.facts.network import IpRoute, parse_ipv4
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.tasks.docker import daemon_state

POOLS = (
    *(IPv4Network(f"172.{number}.0.0/16") for number in range(17, 32)),
    *IPv4Network("192.168.0.0/16").subnets(new_prefix=20),
)
"""The networks that Docker tries for its bridge, in the order in which it tries them."""
BRIDGE_DEVICE = re.compile(r"docker0|docker_gwbridge|br-[0-9a-f]{12}")
"""Matches the names of the network interfaces that Docker creates for its bridges."""
BRIDGE_SETTINGS = ("bip", "bridge", "fixed-cidr", "default-address-pools")
"""If daemon.json has any of these settings, the operator has chosen the bridge's network."""


def choose_bridge_network(cluster: Cluster, host: Host, facts: Facts) -> IPv4Network | None:
    """Return the network that mesosctl sets in place of Docker's own choice.

    Return None if `suggest_bridge_network` has no suggestion, or if daemon.json has another owner.
    """
    network = suggest_bridge_network(cluster, host, facts)
    return network if network and daemon_state.is_free_for_defaults(cluster, facts.docker_engine) else None


def format_bip(network: IPv4Network) -> str:
    """Return the value of the setting `bip` for a network: its first usable address, with the prefix length."""
    return f"{network[1]}/{network.prefixlen}"


def suggest_bridge_network(cluster: Cluster, host: Host, facts: Facts) -> IPv4Network | None:
    """Return a network that the bridge should get in place of Docker's own choice.

    Return None if Docker's choice is harmless, or if no network is free. Also return None if the engine already runs,
    the operator has chosen the network, or the settings cannot be read.
    """
    settings = _read_settings(cluster, host, facts)
    if facts.docker_engine.running or settings is None or any(key in settings for key in BRIDGE_SETTINGS):
        return None
    if not find_hidden_addresses(cluster, host, facts):
        return None

    needed_addresses = _collect_needed_addresses(cluster, facts)
    harmless_pools = [pool for pool in POOLS if not any(address in pool for address in needed_addresses)]
    # Prefer a network that overlaps no route. Otherwise accept a network that overlaps only routes through a gateway.
    unrouted_pool = _find_free_pool(harmless_pools, _list_host_routes(facts))
    return unrouted_pool or _find_free_pool(harmless_pools, _list_direct_routes(facts))


def find_hidden_addresses(cluster: Cluster, host: Host, facts: Facts) -> dict[IPv4Network, list[str]]:
    """Map the network of each Docker bridge to descriptions of the needed addresses that it hides.

    If the engine is not running, predict which network Docker would choose by itself when it starts.
    """
    needed_addresses = _collect_needed_addresses(cluster, facts)
    routes = _list_host_routes(facts)
    hidden_by: dict[IPv4Network, list[str]] = {}
    for network in _find_bridge_networks(cluster, host, facts):
        # A more specific route takes precedence over the bridge's route, so the addresses in that route stay reachable.
        narrower = [route.network for route in routes if route.network.prefixlen > network.prefixlen]
        for address, name in needed_addresses.items():
            if address in network and not any(address in subnet for subnet in narrower):
                hidden_by.setdefault(network, []).append(name)
        if network not in hidden_by and _can_avoid_routes(cluster, host, facts):
            for route in (route for route in routes if route.network.overlaps(network)):
                hidden_by.setdefault(network, []).append(f"the route to {route.network}")
    return hidden_by


def _can_avoid_routes(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether nobody has chosen a network for a new agent's bridge yet, and there is one without any route."""
    is_new = not facts.docker_engine.running and "mesos-agent" not in facts.enabled
    if not is_new or any(key in BRIDGE_SETTINGS for key in _read_settings(cluster, host, facts) or ()):
        return False
    return _find_free_pool(POOLS, _list_host_routes(facts)) is not None


def _find_bridge_networks(cluster: Cluster, host: Host, facts: Facts) -> list[IPv4Network]:
    """Return the networks of Docker's bridges. If the engine is not running, return the networks that it may choose."""
    if facts.docker_engine.running:
        return [route.network for route in facts.network.routes if BRIDGE_DEVICE.fullmatch(route.device)]

    settings = _read_settings(cluster, host, facts)
    # Without any address in the facts, nothing is known about the host's network.
    if settings is None or not facts.network.addresses:
        return []

    if any(key in settings for key in BRIDGE_SETTINGS):
        try:
            return [IPv4Interface(settings["bip"]).network]
        except KeyError, ValueError:
            return []

    # A bridge that is left over from an earlier start keeps its network. Otherwise the choice depends on Docker's
    # version, so return both possibilities. Newer versions avoid only directly connected networks, and older versions
    # avoid all routes.
    left_over = [route.network for route in facts.network.routes if route.device == "docker0"]
    choices = [_find_free_pool(POOLS, routes) for routes in (_list_direct_routes(facts), _list_host_routes(facts))]
    return left_over or list(dict.fromkeys(filter(None, choices)))


def _find_free_pool(pools: Iterable[IPv4Network], routes: list[IpRoute]) -> IPv4Network | None:
    """Return the first of the networks that overlaps none of the routes, or None."""
    return next((pool for pool in pools if not any(pool.overlaps(route.network) for route in routes)), None)


def _list_host_routes(facts: Facts) -> list[IpRoute]:
    """Return the host's routes, except those of Docker's own bridges."""
    return [route for route in facts.network.routes if not BRIDGE_DEVICE.fullmatch(route.device)]


def _list_direct_routes(facts: Facts) -> list[IpRoute]:
    """Return the host's routes to directly connected networks, except those of Docker's own bridges."""
    return [route for route in _list_host_routes(facts) if route.direct]


def _collect_needed_addresses(cluster: Cluster, facts: Facts) -> dict[IPv4Address, str]:
    """Return the addresses of other machines that a host has to reach, each with a description for messages."""
    # The host itself reports `peers`, which are needed addresses that the inventory does not have, such as the host's
    # name servers.
    needed = {address: str(address) for address in facts.network.peers} | dict(_collect_inventory_addresses(cluster))
    for own_address in filter(None, map(parse_ipv4, facts.network.addresses)):
        needed.pop(own_address, None)
    return needed


@once_per_cluster
def _collect_inventory_addresses(cluster: Cluster) -> Mapping[IPv4Address, str]:
    """Return the IPv4 addresses of the inventory's proxies and hosts, each with a description for messages."""
    servers = [("the proxy", server) for server in cluster.proxy.servers]
    servers += [(host.name, host.ip) for host in cluster.hosts]
    return {address: f"{name} ({address})" for name, text in servers if (address := parse_ipv4(text))}


def _read_settings(cluster: Cluster, host: Host, facts: Facts) -> dict[str, Any] | None:
    """Return the settings that daemon.json will have, or None if they cannot be relied on.

    They cannot be relied on if the file is not valid, or if flags on the engine's command line may configure the
    bridge.
    """
    try:
        settings = daemon_state.predict_settings(facts.docker_engine, cluster.merge_docker_settings(host))
    except ValueError:
        return None
    return None if facts.network.bridge_flags else settings
