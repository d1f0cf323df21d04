"""Decides whether a host that an old release configured by name can keep that configuration.

If the inventory listed a host by name, mesosctl up to 0.5.0 wrote that name into the configuration, and gave the
services no IP address to listen on. Masters and agents then advertise whatever the machine's own host name resolves to.

Where that works, `tasks/network/addresses.py` leaves the host as it is. Its executors then stay connected to their
agent, and if its name gets a new address, no run of mesosctl is needed. Where it does not work, the host is configured
with an IP address like any other.

`host.entry` is the name under which the inventory lists a host. `Facts` are what the host has reported about itself.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.tasks.identity import own_addresses

_ADDRESS_FLAGS = frozenset({"ip", "advertise_ip", "ip_discovery_command"})
"""The flags of a master or agent that set the address which it advertises."""


def works_by_name(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether the host is configured with its name, and nothing shows that this makes it unreachable."""
    if not _is_configured_by_name(host, facts):
        return False
    if len(cluster.hosts) == 1:
        return True

    # These are the addresses to which the host resolves its name in the inventory, and its own host name.
    entry_addresses = facts.network.lookups.get(host.entry, ())
    hostname_addresses = facts.network.lookups.get(facts.hostname, ())

    has_zookeeper_peers = host.has(Role.ZOOKEEPER) and len(cluster.with_role(Role.ZOOKEEPER)) > 1
    if is_loopback(host.entry) or (has_zookeeper_peers and any(map(is_loopback, entry_addresses))):
        return False

    # If neither name resolves, that proves nothing, because the name server may be down.
    only_entry_resolves = bool(entry_addresses) and not hostname_addresses
    is_hostname_unusable = any(map(is_loopback, hostname_addresses)) or only_entry_resolves
    return not (is_hostname_unusable and _advertises_its_host_name(cluster, host))


def agent_listens_on_all(facts: Facts) -> bool:
    """Return whether the host's agent was started without `--ip`, and thus listens on all interfaces."""
    agent = facts.mesos.agent
    return bool(agent and agent.started and "ip" not in agent.flags)


def collect_configured_peers(facts: Facts) -> set[str]:
    """Return the names and addresses of cluster hosts that appear in this host's configuration."""
    # `identity.record` is the host's identity file (see `tasks/identity.py`). `identity.followed` has the addresses at
    # which its agent and Marathon look for the leading master.
    servers = facts.identity.record.servers if facts.identity.record else ()
    ensemble = (peer.address for peer in facts.zookeeper.peers.values())
    return {*servers, *ensemble, *facts.identity.agents, *facts.identity.followed, *facts.mesos.masters}


def _is_configured_by_name(host: Host, facts: Facts) -> bool:
    """Return whether mesosctl has configured this host with its name, and never with an IP address.

    Later releases write the host's IP address into its identity file. The earliest releases wrote no such file. So a
    host without the file counts as configured if it has enabled services.
    """
    recorded_addresses = own_addresses(facts)
    if is_address(host.entry) or any(map(is_address, recorded_addresses)):
        return False
    return host.entry in recorded_addresses if facts.identity.record else bool(facts.enabled)


def _advertises_its_host_name(cluster: Cluster, host: Host) -> bool:
    """Return whether the host runs a master or an agent for which the inventory sets no address flag."""
    flags_by_role = {Role.MASTER: cluster.mesos.master.flags, Role.AGENT: cluster.agent(host).flags}
    return any(host.has(role) and _ADDRESS_FLAGS.isdisjoint(flags) for role, flags in flags_by_role.items())
