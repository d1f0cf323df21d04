"""Checks that all hosts of an inventory belong to the cluster that the inventory describes.

The check runs before anything is planned, and returns *refusals*: problems that stop the command. It also returns a
refusal if the secrets on the machine that runs mesosctl are out of date, or belong to another cluster.

A cluster is identified by an id, and not by its name. The id is in the cluster's *record*, a file on the *servers* (the
hosts with ZooKeeper or a master). Every host also has a small *identity file*. That file has the cluster's name, id and
servers, and the host's own addresses.

Hosts that an earlier release of mesosctl set up have no id. But every host is configured with the addresses of its
servers, so hosts that share a server are taken to be one cluster. This also works while servers are being replaced,
because they are replaced one at a time.

A host that is configured with no server passes this check. Either the host is new, or someone else has installed
software on it. Other safety checks detect the second case.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from mesosctl.facts import Facts
from mesosctl.facts.identity import parse_server_addresses
from mesosctl.model import Cluster, folders
from mesosctl.model.record import find_likeliest_folder, merge_records, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.problems import Problem
from mesosctl.problems.accepted import Accepted
from mesosctl.support.text import list_some
from mesosctl.tasks import identity
from mesosctl.tasks.monitoring import access
from mesosctl.tasks.record import recall
from mesosctl.tasks.safety_checks import authority, state_folder

OTHER_CLUSTER = "other-cluster"
OTHER_MEMBER = "other-member"
CLUSTER_NAME = "cluster-name"
MOVE_ADVICE = (
    "check the inventory and the addresses in it. To move a host, first remove it from its cluster (mesosctl remove)"
)


@dataclass(slots=True)
class _Group:
    """Hosts that form one cluster, because they are configured with common servers."""

    servers: set[str]
    """The servers' names in the inventory, or their addresses if the inventory does not have them."""
    hosts: list[str] = field(default_factory=list)


def find_refusals(
    cluster: Cluster, facts: Mapping[str, Facts], accepted: Accepted | None = None, *, may_shrink: bool = True
) -> list[Problem]:
    """Run the identity checks in order, and return the refusals of the first check that fails.

    Later checks are not reported, because their advice about the name or the secrets would be wrong for a host of
    another cluster. Refusals that the operator has `accepted` with `--accept` do not count. `facts` has the hosts that
    were reached.

    `may_shrink` allows an inventory that lists only one server of a larger cluster. Commands such as `bootstrap` set
    it, so that the operator can reduce a cluster to a single host.
    """
    facts = {host.name: facts[host.name] for host in cluster.hosts if host.name in facts}
    names_by_address = _map_addresses_to_names(cluster, facts)
    foreign_groups = _find_foreign_groups(cluster, facts, names_by_address)
    foreign_hosts = {host for group in foreign_groups for host in group.hosts}
    member_facts = {name: host_facts for name, host_facts in facts.items() if name not in foreign_hosts}

    accepted = accepted or Accepted()
    # The operator turns off a cluster's security with `--accept zookeeper-login`. That option must also waive
    # `CLUSTER_SECURED`, which refuses an unsecured inventory for a secured cluster.
    if "zookeeper-login" in accepted.ids:
        accepted = accepted.with_waived(authority.CLUSTER_SECURED)
    # Likewise, `--accept agent-identity` allows installing a clone of an agent. So that option must also waive
    # `OTHER_MEMBER`, which refuses a machine that was installed as a different host.
    if "agent-identity" in accepted.ids:
        accepted = accepted.with_waived(OTHER_MEMBER)

    for check_results in (
        (_refuse_group(cluster, group, facts) for group in foreign_groups),
        _check_cluster_ids(cluster, member_facts),
        _check_servers_know_other_hosts(cluster, member_facts, names_by_address, may_shrink=may_shrink),
        _check_cluster_name(cluster, member_facts),
        _check_swapped_hosts(cluster, member_facts),
        state_folder.find_refusals(cluster, member_facts),
        _check_authorities(cluster, member_facts),
    ):
        if remaining := [refusal for refusal in check_results if not accepted.covers(refusal)]:
            return remaining
    return []


def _check_authorities(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    trusted = {name: host_facts.identity.authorities for name, host_facts in facts.items()}
    for refusal in authority.find_refusals(cluster, trusted):
        if refusal.id == authority.CLUSTER_SECURED and access.loses_protection(cluster, facts.values()):
            refusal = replace(refusal, text=f"{refusal.text}. With this inventory, {access.LOSS_WARNING}")
        yield refusal


def _map_addresses_to_names(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, str]:
    """Map every known address and alias of each host to the host's name in the inventory."""
    names = {address: name for name, host_facts in facts.items() for address in identity.own_addresses(host_facts)}
    return names | {alias: host.name for host in cluster.hosts for alias in host.aliases}


def _list_configured_servers(facts: Facts) -> set[str]:
    """Return the addresses of the servers that a host works with.

    The addresses come from both the host's identity file and its services' configuration. The file alone may be out of
    date.
    """
    mesos, identity_file = facts.mesos, facts.identity.record
    addresses = set(identity_file.servers if identity_file else ())

    if facts.zookeeper.ours:  # mesosctl has written zoo.cfg
        addresses |= {peer.address.strip("[]") for peer in facts.zookeeper.peers.values()}
    for service, program in (("mesos-master", mesos.master), ("marathon", mesos.marathon)):
        if program and service in mesos.installed_services:
            addresses.update(parse_server_addresses(",".join(program.zookeeper)))
    if "mesos-master" in mesos.installed_services:
        addresses.update(mesos.master_addresses)
    if mesos.installed_services & {"mesos-agent", "marathon"}:
        addresses.update(facts.identity.master_addresses)  # where the agent and Marathon look for the leading master
    return addresses


def _find_foreign_groups(cluster: Cluster, facts: Mapping[str, Facts], names: Mapping[str, str]) -> list[_Group]:
    """Group the hosts by the servers that they share, and return the groups that are not the inventory's cluster.

    The inventory's cluster is the group with the largest number of the inventory's servers. `names` maps addresses to
    host names.
    """
    ignored = _list_unrelated_addresses(cluster)
    groups: list[_Group] = []
    for name, host_facts in facts.items():
        addresses = _list_configured_servers(host_facts)
        if not addresses and host_facts.zookeeper.ours:
            # A standalone ZooKeeper has no peers, so the host is its own server.
            addresses = {name}
        if servers := {names.get(address, address) for address in addresses - ignored}:
            _add_host(groups, name, servers)

    declared = {host.name for host in identity.servers(cluster)}
    listed_groups = [group for group in groups if any(cluster.has_host(server) for server in group.servers)]
    own_group = max(listed_groups, key=lambda group: (len(group.servers & declared), len(group.hosts)), default=None)

    # A host that was down while all servers were replaced knows none of the current servers. Such a host is not foreign
    # if it has the same cluster id as the current servers.
    recorded_ids = {copy.id for copy in recall.list_server_records(cluster, facts)}
    others = (group for group in groups if group is not own_group)
    return [group for group in others if not all(_get_cluster_id(facts[name]) in recorded_ids for name in group.hosts)]


def _list_unrelated_addresses(cluster: Cluster) -> set[str]:
    """Return the addresses that hosts may share without being one cluster.

    There are two kinds. `lost_hosts` has the addresses of hosts that were replaced while they were down. And the flags
    `master` and `zk` in the inventory may point to servers outside the cluster.
    """
    addresses = set(cluster.lost_hosts)
    for flags in (cluster.mesos.master.flags, cluster.mesos.agent.flags, cluster.marathon.flags):
        addresses.update(parse_server_addresses(flags.get("master", "")), parse_server_addresses(flags.get("zk", "")))
    return addresses - {host.address for host in cluster.hosts}


def _add_host(groups: list[_Group], host: str, servers: set[str]) -> None:
    """Add a host to the group that shares one of its servers, or else to a new group.

    If several groups share a server with the host, they are merged.
    """
    related = [group for group in groups if group.servers & servers]
    if not related:
        groups.append(_Group(servers, [host]))
        return

    first, *others = related
    for other in others:
        first.servers |= other.servers
        first.hosts += other.hosts
        groups.remove(other)
    first.servers |= servers
    first.hosts.append(host)


def _refuse_group(cluster: Cluster, group: _Group, facts: Mapping[str, Facts]) -> Problem:
    """Return the refusal for a group of hosts that belongs to another cluster."""
    identity_file = next(filter(None, (facts[name].identity.record for name in group.hosts)), None)
    addresses = sorted(cluster.host(server).address if cluster.has_host(server) else server for server in group.servers)
    name = f" ({identity_file.name})" if identity_file else ""
    what = f"belongs to another cluster{name}, whose servers are {list_some(addresses, 'servers')}"
    return Problem(OTHER_CLUSTER, tuple(group.hosts), what, MOVE_ADVICE, may_be_accepted=True)


def _get_cluster_id(facts: Facts) -> str:
    """Return the id of the cluster that a host says it belongs to, or "" if it has none."""
    record = facts.record.copy or facts.identity.record
    return record.id if record else ""


def _check_cluster_ids(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse hosts whose cluster id differs from this cluster's id.

    Grouping the hosts by their servers can miss such hosts, because two clusters may have had servers at the same
    addresses.
    """
    own_id = cluster.record.id if cluster.record else ""
    if not own_id:
        return

    foreign_hosts = tuple(name for name, host in facts.items() if _get_cluster_id(host) not in ("", own_id))
    if foreign_hosts:
        foreign_id = _get_cluster_id(facts[foreign_hosts[0]])
        what = f"belongs to another cluster, whose id is {foreign_id[:8]} instead of {own_id[:8]}"
        yield Problem(OTHER_CLUSTER, foreign_hosts, what, MOVE_ADVICE, may_be_accepted=True)


def _check_servers_know_other_hosts(
    cluster: Cluster, facts: Mapping[str, Facts], names: Mapping[str, str], *, may_shrink: bool
) -> Iterator[Problem]:
    """Refuse a server if the inventory has none of the other hosts that the server works with.

    Such a server probably belongs to another cluster, but `_find_foreign_groups` misses it. A server's configuration
    lists the server itself, so its group looks like the inventory's cluster.

    With `may_shrink`, an inventory of a single host is allowed.
    """
    if may_shrink and len(cluster.hosts) == 1:
        return

    for name, host_facts in facts.items():
        servers = _list_configured_servers(host_facts)
        others = {address for address in (*servers, *host_facts.identity.agents) if names.get(address) != name}
        is_server = name in map(names.get, servers)
        knows_any_other = any(other in names or other in cluster.lost_hosts for other in others)
        if is_server and others and not knows_any_other:
            other_hosts = list_some(sorted(others), "hosts")
            what = f"is a server of a cluster with {other_hosts}, and the inventory has none of these"
            fix = (
                "check the inventory and the addresses in it. If those hosts are gone and this is the same cluster, "
                "accept this"
            )
            yield Problem(OTHER_CLUSTER, (name,), what, fix, may_be_accepted=True)


def _check_swapped_hosts(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse a host whose SSH connection leads to a machine that was installed as another member of the cluster.

    That happens if forwarded ports, SSH aliases or DNS records are swapped.
    """
    record = cluster.record or next(iter(recall.list_server_records(cluster, facts)), None)
    # The record stores the entry of each host (`members`) as `address`. A host's identity file stores the entry that
    # the host had when it was installed.
    entries = {member.name: member.address for member in record.members} if record else {}
    names = {entry: name for name, entry in entries.items()}

    for name, host_facts in facts.items():
        stored_addresses = host_facts.identity.record.addresses if host_facts.identity.record else ()
        installed_as = [names[entry] for entry in stored_addresses if entry in names]
        if name in entries and installed_as and name not in installed_as:
            yield Problem(
                OTHER_MEMBER,
                (name,),
                f"SSH leads to the machine that was installed as {installed_as[0]}",
                f"correct the address, name server, alias or forwarded port that should lead to {name}. If {name} "
                "was rebuilt as a copy of that machine, accept this",
                may_be_accepted=True,
            )


def _check_cluster_name(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse hosts that have recorded another cluster name than the inventory's.

    Once the servers' record has the new name, a host of that cluster has merely missed the renaming, and passes.
    """
    server_records = recall.list_server_records(cluster, facts)
    record = merge_records(server_records) if server_records else None

    hosts_by_name: dict[str, list[str]] = {}
    for host, host_facts in facts.items():
        identity_file = host_facts.identity.record
        if not identity_file or identity_file.name == cluster.name:
            continue
        if not (record and record.name == cluster.name and record.id == identity_file.id):
            hosts_by_name.setdefault(identity_file.name, []).append(host)

    for other_name, hosts in sorted(hosts_by_name.items()):
        cached = read_cached(ClusterState(cluster.state_dir))
        is_folder_taken = bool(cached and record and cached.id != record.id)
        if cluster.origins.is_unnamed:
            fix = f"if these are the right hosts, write `name: {other_name}` into the inventory"
        else:
            advice = _advise_on_renaming(cluster, other_name, is_folder_taken=is_folder_taken)
            fix = f"check the inventory and the addresses in it. To rename the cluster, {advice}"

        what = f"belongs to the cluster {other_name}, but the inventory describes {cluster.name}"
        yield Problem(CLUSTER_NAME, tuple(hosts), what, fix, may_be_accepted=not is_folder_taken)


def _advise_on_renaming(cluster: Cluster, former_name: str, *, is_folder_taken: bool) -> str:
    if is_folder_taken:
        return f"choose another name, because {cluster.state_dir} has the keys of another cluster"

    # A command has already switched to the former folder, unless that has no id to check. Ansible never switches.
    former = find_likeliest_folder(former_name, folders.collect_routes(cluster.hosts), cluster.path)
    if former.folder.exists() and not ClusterState(cluster.state_dir).record.exists():
        return f"first copy the files of {former.folder} to {cluster.state_dir}"
    return "accept this. Its services will restart, and it keeps its keys and passwords"
