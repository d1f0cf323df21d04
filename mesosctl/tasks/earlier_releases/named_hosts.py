"""Releases up to 0.5.0 configured a host that is listed by name with that name, and with no address to listen on.

Masters and agents then advertise whatever the machine's own host name resolves to. Where that works, the host stays as
it is: its executors keep their agent, and it follows its name to a new address without a run. Where it does not, the
host gets an address like any other.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.tasks.identity import own_addresses

_ADDRESS_FLAGS = frozenset({"ip", "advertise_ip", "ip_discovery_command"})


def works_by_name(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Whether the host is configured with its name, and nothing shows that the others cannot reach it that way."""
    if not _is_configured_by_name(host, facts):
        return False
    if len(cluster.hosts) == 1:
        return True

    # A name that does not resolve at all proves nothing: the name server may be down.
    lookups = facts.network.lookups
    of_entry, of_machine = lookups.get(host.entry, ()), lookups.get(facts.hostname, ())
    is_peer = host.has(Role.ZOOKEEPER) and len(cluster.with_role(Role.ZOOKEEPER)) > 1
    if is_loopback(host.entry) or (is_peer and any(map(is_loopback, of_entry))):
        return False

    advertises_nothing_useful = any(map(is_loopback, of_machine)) or bool(of_entry and not of_machine)
    return not (advertises_nothing_useful and _advertises_its_host_name(cluster, host))


def agent_listens_on_all(facts: Facts) -> bool:
    agent = facts.mesos.agent
    return bool(agent and agent.started and "ip" not in agent.flags)


def configured_peers(facts: Facts) -> set[str]:
    """The names and addresses by which a host knows the others."""
    servers = facts.identity.record.servers if facts.identity.record else ()
    ensemble = (peer.address for peer in facts.zookeeper.peers.values())
    return {*servers, *ensemble, *facts.identity.agents, *facts.identity.followed, *facts.mesos.masters}


def _is_configured_by_name(host: Host, facts: Facts) -> bool:
    """Later releases note a host's IP address in its mark. The earliest ones wrote no mark."""
    former = own_addresses(facts)
    if is_address(host.entry) or any(map(is_address, former)):
        return False
    return host.entry in former if facts.identity.record else bool(facts.enabled)


def _advertises_its_host_name(cluster: Cluster, host: Host) -> bool:
    programs = {Role.MASTER: cluster.mesos.master.flags, Role.AGENT: cluster.agent(host).flags}
    return any(host.has(role) and _ADDRESS_FLAGS.isdisjoint(flags) for role, flags in programs.items())
