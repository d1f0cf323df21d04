"""Plans how to change a ZooKeeper ensemble's members to match the inventory, one server at a time.

A change is safe if every majority of the old ensemble shares a member with every majority of the new ensemble. Any new
leader has then seen the last commit (see Paxos, and "Ensemble sizing" in ZooKeeper's Administrator's Guide). Adding or
removing a single server is always safe.

The module also has helpers for the safety checks, which examine the servers' members and data.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import DataDirectory, Peer
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.frozen import frozen
from mesosctl.support.text import bracket_ipv6


@frozen()
class MemberChange:
    """One step of the plan: a server joins the ensemble, or servers leave it."""

    before: Cluster
    """The cluster with its members before the change. It leaves out members that are not hosts of the inventory."""
    after: Cluster
    host: str
    """The name of the host whose server joins or leaves, or several names separated by commas.

    A host that the inventory no longer lists is given by its address.
    """
    joins: bool

    def __str__(self) -> str:
        return f"{'+' if self.joins else '-'}{self.host}"


def plan_changes(cluster: Cluster, facts: Mapping[str, Facts]) -> tuple[MemberChange, ...]:
    """Return the steps that lead from the current members to the inventory's members, in order.

    Unreachable servers leave first. They all leave in one step, because mesosctl cannot reconfigure them for any
    intermediate step. Then the new servers join one by one, and finally the remaining old servers leave one by one.

    The result is empty if there is nothing to change. It is also empty if no server has data yet, because all servers
    can then start together.
    """
    goal = {host.zookeeper_id or 0: host.name for host in cluster.with_role(Role.ZOOKEEPER)}
    current_ensembles = _find_current_ensembles(cluster, facts)
    if not goal or not current_ensembles:
        return ()

    def count_differences(ensemble: Mapping[int, str]) -> int:
        return len(ensemble.keys() ^ goal.keys())

    # After an interrupted change, the servers may disagree about the members. Start from the older ensemble, so that
    # the interrupted step is repeated. The older ensemble is recognized by having more differences from the goal.
    peers = max(current_ensembles, key=lambda ensemble: (count_differences(ensemble), sorted(ensemble)))
    names = {bracket_ipv6(alias): host.name for host in cluster.hosts for alias in (host.entry, host.address)}
    # The host name of each server, by id. The loop below updates it step by step.
    servers = {number: goal.get(number) or names.get(address, address) for number, address in peers.items()}

    steps = []
    for step_ids in _order_steps(servers, goal, reached=facts.keys()):
        before = with_members(cluster, servers)
        joins = step_ids[0] in goal  # a step in which a server joins has only that one id
        if joins:
            hosts = goal[step_ids[0]]
            servers[step_ids[0]] = hosts
        else:
            hosts = ", ".join(servers.pop(number) for number in step_ids)
        steps.append(MemberChange(before=before, after=with_members(cluster, servers), host=hosts, joins=joins))
    return tuple(steps)


def _order_steps(servers: Mapping[int, str], goal: Mapping[int, str], reached: Collection[str]) -> list[list[int]]:
    """Return the ids that join or leave in each step.

    `servers` and `goal` are the current and the declared ensemble, as host names by id. `reached` has the names of the
    hosts that answered.
    """
    leaving = sorted(servers.keys() - goal.keys(), reverse=True)
    unreachable = [number for number in leaving if servers[number] not in reached]
    steps = [unreachable] if unreachable else []
    steps += [[number] for number in sorted(goal.keys() - servers.keys())]
    steps += [[number] for number in leaving if number not in unreachable]
    return steps


def _find_current_ensembles(cluster: Cluster, facts: Mapping[str, Facts]) -> list[dict[int, str]]:
    """Return the ensemble that each server believes in, as addresses by id. The list is empty if no server has data.

    After an interrupted change, the result also has the ensemble from before that change.
    """
    if not any(get_server_data(cluster, host_facts).commits for host_facts in facts.values()):
        return []

    ensembles: list[dict[int, str]] = []
    for name, host_facts in facts.items():
        host, peers = cluster.host(name), host_facts.zookeeper.peers
        if host_facts.zookeeper.config == "read" and host_facts.zookeeper.mode == "standalone" and host.zookeeper_id:
            ensembles.append({host.zookeeper_id: bracket_ipv6(host.address)})
        elif peers and (host_facts.zookeeper.serves or host.has(Role.ZOOKEEPER)):
            ensembles.append({number: peer.address for number, peer in peers.items()})

    # A previous ensemble is only a set of ids. Take the addresses from any ensemble that has all of these ids.
    for numbers in find_previous_ensembles(cluster, facts):
        if superset := next((ensemble for ensemble in ensembles if numbers <= ensemble.keys()), None):
            ensembles.append({number: superset[number] for number in numbers})
    return ensembles


def with_members(cluster: Cluster, members: Mapping[int, str]) -> Cluster:
    """Return a copy of the cluster whose ZooKeeper servers are exactly `members`.

    `members` maps server ids to host names. A member that is not a host of the inventory is ignored.
    """
    ids = {name: number for number, name in members.items()}

    def as_member(host: Host) -> Host:
        others = host.roles - {Role.ZOOKEEPER}
        if host.name not in ids:
            return replace(host, roles=others, zookeeper_id=None)
        return replace(host, roles=others | {Role.ZOOKEEPER}, zookeeper_id=ids[host.name])

    return replace(cluster, hosts=tuple(map(as_member, cluster.hosts)))


def majorities_meet(old: set[int], new: set[int]) -> bool:
    """Whether every majority of the old servers shares a server with every majority of the new servers.

    Call the servers that are in both ensembles *common*. A majority of the old ensemble contains at least `fewest_old`
    common servers, and a majority of the new ensemble contains at least `fewest_new`. If the sum exceeds the number of
    common servers, the two majorities must share a server.
    """
    common = len(old & new)
    fewest_old = len(old) // 2 + 1 - (len(old) - common)
    fewest_new = len(new) // 2 + 1 - (len(new) - common)
    return fewest_old > 0 and fewest_new > 0 and fewest_old + fewest_new > common


def find_previous_ensembles(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[set[int]]:
    """For each server that awaits a restart (`pending`), yield the ids of the ensemble that it still runs with.

    Such a server has not read its new zoo.cfg yet, and the old file no longer exists. So the previous ensemble is
    inferred from the new file. The servers without data are left out, because they are only now joining.
    """
    members = {host.zookeeper_id: facts.get(host.name) for host in cluster.with_role(Role.ZOOKEEPER)}
    without_data = [host for host in cluster.hosts if host.name in facts and _is_empty(cluster, facts[host.name])]
    joining_ids = {host.zookeeper_id for host in without_data}
    # Compare addresses too: in a change of several steps, hosts that join later have no role and no id yet.
    joining_addresses = {bracket_ipv6(host.address) for host in without_data}

    for host_facts in members.values():
        if host_facts and host_facts.zookeeper.pending:
            peers = host_facts.zookeeper.peers.items()
            if numbers := {
                number for number, peer in peers if number not in joining_ids and peer.address not in joining_addresses
            }:
                yield numbers


def _is_empty(cluster: Cluster, facts: Facts) -> bool:
    """Whether the host's server is known to have no data that clients wrote."""
    data = get_server_data(cluster, facts)
    return not data.commits and not data.read_error


def find_configured_ensembles(cluster: Cluster, facts: Mapping[str, Facts]) -> list[dict[int, Peer]]:
    """Return the distinct ensembles in the hosts' zoo.cfg files. After an interrupted change, there are two.

    Normally only the members' files are read. If no member's zoo.cfg lists an ensemble, the other hosts' files are read
    instead.
    """
    members = {host.name for host in cluster.with_role(Role.ZOOKEEPER)}
    configured: list[dict[int, Peer]] = []
    for chosen in (members, facts.keys() - members):
        for name in sorted(chosen & facts.keys()):
            ensemble = facts[name].zookeeper.peers
            if ensemble and ensemble not in configured:
                configured.append(ensemble)
        if configured:
            break
    return configured


def get_server_data(cluster: Cluster, facts: Facts) -> DataDirectory:
    """Return the facts about the directory with a server's data.

    This is the directory of the transaction log if it has commits, and otherwise `dataDir`. On a host without a server,
    the directories that the inventory declares are used.
    """
    server = facts.zookeeper
    data = server.get_directory(server.data_dir or cluster.zookeeper.data_dir)
    log = server.get_directory(server.log_dir or cluster.zookeeper.data_log_dir or cluster.zookeeper.data_dir)
    return log if log.commits else data


def is_set_up(cluster: Cluster, facts: Facts) -> bool:
    """Whether the server has been started before and has its data."""
    data = get_server_data(cluster, facts)
    return data.snapshots or data.logs


def find_emptied_servers(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, list[str]]:
    """Return the hosts whose ZooKeeper has run before but has no data now, grouped by data directory.

    A directory may have some of ZooKeeper's files but no commits. That is ambiguous, because the server's first start
    may simply have failed. Such a directory counts as emptied only under two conditions. First, a Mesos agent must have
    registered, which proves that ZooKeeper once had data. Second, the server must not be serving, because a serving
    server still has the data in memory.
    """
    was_used = any(agent_facts.mesos.agent and agent_facts.mesos.agent.started for agent_facts in facts.values())
    hosts_by_directory: dict[str, list[str]] = {}
    for host in cluster.with_role(Role.ZOOKEEPER):
        host_facts = facts.get(host.name)
        if not host_facts or not host_facts.zookeeper.started:
            continue

        data = get_server_data(cluster, host_facts)
        has_no_commits = not data.commits and not data.read_error and not host_facts.zookeeper.serves
        if not data.holds_data or (was_used and has_no_commits):
            directory = host_facts.zookeeper.data_dir or cluster.zookeeper.data_dir
            hosts_by_directory.setdefault(directory, []).append(host.name)
    return hosts_by_directory
