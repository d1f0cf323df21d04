"""Refuses an address that a host does not have, and a bridge of Docker that would cut a host off."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.support.text import some
from mesosctl.tasks.docker import bridge
from mesosctl.tasks.mesos.configuration import agent_flags, master_flags

OWN_ADDRESS = (
    "set `address` to the host's own address, at which the other hosts reach it; a public address or an alias of "
    "~/.ssh/config belongs in the host's ssh.address"
)
OTHER_NETWORK = f'set "bip" in {bridge.DAEMON_JSON} to a network that is not in use, such as "10.213.0.1/16"'


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    for host in cluster.hosts:
        host_facts = facts.get(host.name)
        if not host_facts:
            continue
        if (reason := foreign_address(host, host_facts)) and binds_address(cluster, host):
            what = f"{reason}, so its services could not listen there"
            yield Problem("host-address", (host.name,), what, OWN_ADDRESS, may_be_accepted=True)
        starts = host.has(Role.AGENT) and cluster.docker.source != "none" and not host_facts.docker_engine.running
        if starts and not bridge.replacement(cluster, host_facts):
            for network, names in bridge.hidden(cluster, host_facts).items():
                what = f"Docker's bridge would take {network}, and cut the host off from {some(names, 'addresses')}"
                yield Problem("docker-bridge", (host.name,), what, OTHER_NETWORK, may_be_accepted=True)


def foreign_address(host: Host, facts: Facts) -> str:
    """Why `address` is not one of the host's own; "" if it is, or if the host cannot tell."""
    own, resolved = facts.network.addresses, facts.network.resolved
    if resolved == ():
        return f"the host cannot resolve its address {host.address}"
    declared = resolved or (host.address,)
    if not own or any(address in own or _parsed(address).is_loopback for address in declared):
        return ""
    usable = [address for address in own if not (_parsed(address).is_loopback or _parsed(address).is_link_local)]
    name = f"{host.address} ({declared[0]})" if resolved else host.address
    return f"the host does not have the address {name} (it has {some(usable, 'addresses') or 'no other'})"


def binds_address(cluster: Cluster, host: Host) -> bool:
    """Whether a service of the host listens on `address`, not on all addresses."""
    programs = ((Role.MASTER, master_flags), (Role.AGENT, agent_flags))
    return (host.has(Role.ZOOKEEPER) and cluster.zookeeper.settings.get("quorumListenOnAllIPs") != "true") or any(
        host.has(role) and flags(cluster, host).get("ip") == host.address for role, flags in programs
    )


def _parsed(address: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
    return ipaddress.ip_address(address.partition("%")[0])
