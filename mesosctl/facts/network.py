"""Facts about the addresses and routes of a host. `facts/network.sh` collects them."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.support.frozen import frozen

_RTF_GATEWAY = 0x2


class IpRoute(NamedTuple):
    network: IPv4Network
    device: str
    direct: bool
    """The network is on the link, not behind a gateway."""


class LocalNameServer(NamedTuple):
    """Another program's socket at the port of DNS."""

    address: str
    program: str


@frozen(kw_only=True)
class NetworkFacts:
    """Facts about the addresses and routes of a host. Peers and settings are collected only for Docker's
    bridge: on agents, before the engine starts and in the preflight check."""

    addresses: tuple[str, ...] = ()
    """Its IP addresses; only the declared one if the login arrived there, and none without the program `ip`."""
    resolved: tuple[str, ...] | None = None
    """The addresses that the host finds for its `address`; None if that is not a name."""
    routes: tuple[IpRoute, ...] = ()
    """Without the default route."""
    peers: tuple[IPv4Address, ...] = ()
    """Addresses that only the host knows: of the servers and proxies that the inventory gives by name and, before the
    engine starts, of its name servers and open connections."""
    daemon_json: str | None = None
    """The settings of an engine that is not running; None without that file."""
    bridge_flags: bool = False
    """The command line of that engine may configure the bridge."""
    name_servers: tuple[LocalNameServer, ...] = ()
    """Collected on hosts with names. Those at a single address are known only in the preflight check."""


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """The shell variables that `facts/network.sh` reads."""
    bridged = host.has(Role.AGENT) and cluster.docker.source != "none"
    return {
        "own_address": host.address,
        "own_name": host.address if _is_name(host.address) else "",
        "bridged": "1" if bridged else "",
        "has_names": "1" if host.has(Role.NAMES) else "",
        "peer_names": _peer_names(cluster) if bridged else "",
    }


@once_per_cluster
def _peer_names(cluster: Cluster) -> str:
    servers = [host.address for host in cluster.hosts if host.roles != {Role.AGENT}]
    return " ".join(dict.fromkeys(filter(_is_name, [*servers, *cluster.proxy.servers])))


def _is_name(address: str) -> bool:
    return ":" not in address and not re.fullmatch(r"[\d.]+", address)


def read(answer: PrintedValues) -> NetworkFacts:
    """The facts in a host's answer."""
    settings = answer.all("daemon_json")
    # four words for each connection, the last of them the peer's address and port
    connected = dict.fromkeys(peer.rpartition(":")[0] for peer in answer.first("connections").split()[3::4])
    return NetworkFacts(
        addresses=tuple(address.strip() for address in answer.all("address")),
        resolved=next((tuple(addresses.split()) for _, addresses in answer.pairs("resolved")), None),
        routes=tuple(_routes(answer.all("route"))),
        peers=tuple(dict.fromkeys(filter(None, map(ipv4, [*answer.all("peer"), *connected])))),
        daemon_json=base64.b64decode(settings[0]).decode(errors="replace") if settings else None,
        bridge_flags=bool(answer.first("bridge_flags")),
        name_servers=tuple(map(_name_server, answer.all("name_server"))),
    )


def _name_server(line: str) -> LocalNameServer:
    """From `ss`: the local address and port, and users:(("name",pid=1,fd=3))."""
    local, _, users = line.partition(" ")
    process = re.search(r'"([^"]*)",pid=(\d+)', users)
    program = f"{process[1]} (process {process[2]})" if process else "another program"
    return LocalNameServer(local.rpartition(":")[0].strip("[]"), program)


def ipv4(text: str) -> IPv4Address | None:
    """The IPv4 address that a text is, also as `ss` prints it for a socket of both families."""
    try:
        return IPv4Address(text.strip().strip("[]").removeprefix("::ffff:"))
    except ValueError:
        return None


def _routes(lines: list[str]) -> Iterator[IpRoute]:
    """Read `DEVICE DESTINATION MASK FLAGS` of /proc/net/route, whose addresses are in little-endian hexadecimal."""
    for line in lines:
        device, destination, mask, flags = line.split()
        length = int(mask, 16).bit_count()
        if length and device != "*":  # neither the default route, nor one that only rejects
            network = IPv4Network((bytes.fromhex(destination)[::-1], length), strict=False)
            yield IpRoute(network, device, direct=not int(flags, 16) & _RTF_GATEWAY)
