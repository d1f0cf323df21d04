"""Checks that the hosts of a cluster will be able to reach each other.

The checks stop a command if the other hosts cannot reach a host at its `address`, or if Docker's bridge would hide
addresses that a host needs. `mesosctl check` uses the same functions.
"""

from collections.abc import Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.support.text import list_some
from mesosctl.tasks.docker import bridge, daemon_json
from mesosctl.tasks.network import named_hosts
from mesosctl.tasks.network.addresses import AddressFinder, has_explicit_listen_addresses, is_address_missing

HOST_ADDRESS = "host-address"
MISSING_ADDRESS_ADVICE = (
    "bring the address back: check the host's network card, its link and its DHCP lease. If the host has a new address "
    "for good, change the address in DNS or in the inventory (for a name or an alias, as `address` in host_settings)"
)
"""This advice lists none of the host's other addresses, because they may belong to a management network."""


def explain_wrong_address(cluster: Cluster, host: Host, facts: Facts) -> str:
    """Return why the other hosts could not reach a host at its `address`.

    Returns "" if the host is reachable there, or if the host has not reported its addresses.
    """
    own_addresses = facts.network.addresses
    outward_addresses = list_some(
        [interface.ip for interface in facts.network.interfaces if interface.faces_outward], "addresses"
    )

    if is_loopback(host.address) and len(cluster.hosts) > 1:
        return f"the other hosts cannot reach it at {host.address} (it has {outward_addresses or 'no other address'})"

    if not own_addresses:
        return ""

    # Loopback is fine here, because the cluster has only one host. `works_by_name` covers a host that an older mesosctl
    # configured with a host name instead of an IP address.
    if is_loopback(host.address) or host.address in own_addresses or named_hosts.works_by_name(cluster, host, facts):
        return ""

    if is_address_missing(host, facts):
        return f"its address {host.address} is missing: none of the host's network interfaces has it"

    # The host does not have its `address`, so choose the message. If `address` equals `entry`, mesosctl usually could
    # not choose an address, and has fallen back on the entry. But if SSH uses a separate `ssh.address`, an IP address
    # as the entry is the operator's deliberate choice for the other hosts.
    is_entry_for_other_hosts = host.ssh.address and is_address(host.entry)
    if host.address == host.entry and not is_entry_for_other_hosts:
        return (
            f"it is not clear at which of its addresses the other hosts reach it (it has {outward_addresses or 'none'})"
        )
    return f"the host does not have the address {host.address} (it has {outward_addresses or 'no other'})"


def suggest_address_settings(cluster: Cluster, hosts: Sequence[Host], facts: Mapping[str, Facts]) -> str:
    """Return advice with `host_settings` lines that give each of these hosts an address, ready for pasting."""
    finder = AddressFinder(cluster, facts)
    lines = []
    for host in hosts:
        candidates = finder.list_candidates(host) if host.name in facts else []
        first, *others = candidates or ["ADDRESS"]
        first = f'"{first}"' if ":" in first else first  # quote an IPv6 address for YAML
        comment = f"  # or {', '.join(others)}" if others else ""
        lines.append(f"      {host.name}: {{address: {first}}}{comment}")
    return "\n".join(("write into the inventory where the other hosts reach it:", "    host_settings:", *lines))


def check_addresses(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse hosts whose address is wrong, or is in `lost_hosts`, the inventory's list of blocked former hosts.

    All wrong addresses are reported in one problem, so that the suggested inventory lines can be pasted together. An
    installed host whose address is missing gets a problem of its own, without such lines.

    `facts` should include the servers outside the run, because their addresses would be written into the configuration
    of the run's hosts.
    """
    reasons = {}
    for host in cluster.hosts:
        if host.name in facts and binds_address(cluster, host):
            reasons[host.name] = explain_wrong_address(cluster, host, facts[host.name])
        elif host.is_server and is_loopback(host.address) and len(cluster.hosts) > 1:
            reasons[host.name] = f"the other hosts cannot reach it at {host.address}"

    for host in cluster.hosts:
        # When the inventory was validated, only each host's `entry` was compared with `lost_hosts`. The host's IP
        # address was not known yet.
        if host.ip in cluster.lost_hosts:
            what = f"its address {host.ip} is in lost_hosts, so the other hosts would not answer it"
            yield Problem(
                HOST_ADDRESS,
                (host.name,),
                what,
                "if the lost machine is gone for good, delete the address from lost_hosts",
            )

    hosts = []
    for host in (cluster.host(name) for name, reason in reasons.items() if reason):
        if host.name in facts and is_address_missing(host, facts[host.name]):
            yield Problem(HOST_ADDRESS, (host.name,), reasons[host.name], MISSING_ADDRESS_ADVICE, may_be_accepted=True)
        else:
            hosts.append(host)

    if hosts:
        what = (
            reasons[hosts[0].name] if len(hosts) == 1 else f"for example on {hosts[0].name}, {reasons[hosts[0].name]}"
        )
        fix = suggest_address_settings(cluster, hosts, facts)
        yield Problem(HOST_ADDRESS, tuple(host.name for host in hosts), what, fix, may_be_accepted=True)


def check_docker_bridges(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to start Docker on an agent if Docker's bridge network would hide addresses that the host needs.

    Nothing is refused if mesosctl can configure a harmless network for the bridge.
    """
    for host in cluster.hosts:
        host_facts = facts.get(host.name)
        if not host_facts:
            continue

        will_start_docker = (
            host.has(Role.AGENT) and cluster.docker.source != "none" and not host_facts.docker_engine.running
        )
        if will_start_docker and not bridge.choose_bridge_network(cluster, host, host_facts):
            for network, names in bridge.find_hidden_addresses(cluster, host, host_facts).items():
                what = (
                    f"Docker's bridge would take {network}, and cut the host off from {list_some(names, 'addresses')}"
                )
                fix = suggest_bridge_setting(cluster, host, host_facts)
                yield Problem("docker-bridge", (host.name,), what, fix, may_be_accepted=True)


def suggest_bridge_setting(cluster: Cluster, host: Host, facts: Facts) -> str:
    """Return advice on giving Docker's bridge a harmless network."""
    if network := bridge.suggest_bridge_network(cluster, host, facts):
        return daemon_json.advise_setting(cluster, "bip", bridge.format_bip(network))
    return "choose an unused network; for example, " + daemon_json.advise_setting(cluster, "bip", "10.213.0.1/16")


def binds_address(cluster: Cluster, host: Host) -> bool:
    """Whether the host runs ZooKeeper, a master or an agent that listens on `host.address`.

    These services listen on that address by default, but the inventory can tell them to listen elsewhere.
    """
    return bool(host.roles & {Role.ZOOKEEPER, Role.MASTER, Role.AGENT}) and not has_explicit_listen_addresses(
        cluster, host
    )
