"""Decides whether a host may keep a configuration that has its name instead of its IP address.

If the inventory listed a host by name, mesosctl up to 0.5.0 wrote that name into the configuration, and gave the
services no IP address to listen on. Such a master or agent advertises the address that the machine's own host name
resolves to.

If the other hosts can reach that address, `tasks/network/addresses.py` keeps the old configuration. This has two
advantages. Running executors stay connected, whereas they might lose an agent that moves to another address. And if the
host's names later resolve to a new address, the host uses the new address without a run of mesosctl. If either the
inventory's name or the machine's host name is unusable, the host is configured with an IP address like any other host.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.tasks.identity import own_addresses

_ADDRESS_FLAGS = frozenset({"ip", "advertise_ip", "ip_discovery_command"})
"""The flags that tell a master or agent which address to advertise."""


def works_by_name(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether the host is configured with its name, and there is no sign that the name is unusable."""
    if not _is_configured_by_name(host, facts):
        return False
    if len(cluster.hosts) == 1:
        return True

    # The host has looked up two names: the name that the inventory uses for it, and its own host name.
    entry_addresses = facts.network.lookups.get(host.entry, ())
    hostname_addresses = facts.network.lookups.get(facts.hostname, ())

    # The other hosts cannot reach a loopback address, so the entry must not be a name such as `localhost`. On a
    # ZooKeeper server, the entry must not resolve to a loopback address either, because the server would listen for its
    # peers on that address.
    has_zookeeper_peers = host.has(Role.ZOOKEEPER) and len(cluster.with_role(Role.ZOOKEEPER)) > 1
    if is_loopback(host.entry) or (has_zookeeper_peers and any(map(is_loopback, entry_addresses))):
        return False

    # A master or agent advertises the address of the machine's host name. So the host name must resolve, and not to a
    # loopback address. A failed lookup of the host name counts only if the lookup of the entry has worked. If both
    # lookups have failed, the name server may simply be down.
    only_entry_resolves = bool(entry_addresses) and not hostname_addresses
    is_hostname_unusable = any(map(is_loopback, hostname_addresses)) or only_entry_resolves
    return not (is_hostname_unusable and _advertises_its_host_name(cluster, host))


def agent_listens_on_all(facts: Facts) -> bool:
    """Return whether the host's agent was started without `--ip`, and thus listens on all interfaces."""
    agent = facts.mesos.agent
    return bool(agent and agent.started and "ip" not in agent.flags)


def collect_configured_peers(facts: Facts) -> set[str]:
    """Return the names and addresses of cluster hosts that appear in this host's configuration."""
    servers = facts.identity.record.servers if facts.identity.record else ()
    ensemble = (peer.address for peer in facts.zookeeper.peers.values())
    masters = (*facts.identity.master_addresses, *facts.mesos.master_addresses)
    return {*servers, *ensemble, *masters, *facts.identity.agents}


def _is_configured_by_name(host: Host, facts: Facts) -> bool:
    """Return whether mesosctl has configured this host with its name, and never with an IP address.

    The host's identity file, `facts.identity.record`, lists the names and addresses that the host has been configured
    with. Current releases write an IP address into that file. Releases up to 0.5.0 wrote only the name. The very first
    releases wrote no identity file. A host without the file counts as configured by name if any of the cluster's
    services is enabled there.
    """
    # These come from the identity file, or from the services' configuration if the host has no such file.
    names_and_addresses = own_addresses(facts)
    if is_address(host.entry) or any(map(is_address, names_and_addresses)):
        return False
    return host.entry in names_and_addresses if facts.identity.record else not facts.is_new_host


def _advertises_its_host_name(cluster: Cluster, host: Host) -> bool:
    """Return whether the host runs a master or an agent that gets none of `_ADDRESS_FLAGS` from the inventory."""
    flags_by_role = {Role.MASTER: cluster.mesos.master.flags, Role.AGENT: cluster.agent(host).flags}
    return any(host.has(role) and _ADDRESS_FLAGS.isdisjoint(flags) for role, flags in flags_by_role.items())
