"""Refuses changes of the ZooKeeper ensemble's members that could lose committed data or the quorum.

The main danger is that servers without the latest data form a majority and elect a leader. That leader then erases the
latest data on the other servers.

Where information is missing, the checks assume the worst: a server that does not answer counts as not serving.

A *configured* ensemble is the list of servers in a zoo.cfg. A run may have been interrupted after it rewrote that file.
The server's restart is then `pending`, and the server still runs with its *previous* ensemble. A server has `commits`
if clients have written data to it.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.support.text import list_some
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper import minority
from mesosctl.tasks.zookeeper.members import (
    find_configured_ensembles,
    find_emptied_servers,
    find_previous_ensembles,
    get_server_data,
    is_set_up,
    majorities_meet,
)

RESTORE_ADVICE = (
    "mesosctl restore FILE restores a backup, and keeps its tasks. Without one: mesosctl recover without-backup"
)


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    yield from _check_member_change(cluster, facts)
    yield from _check_joining_ids(cluster, facts)


def _check_member_change(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse a change of members if it could let a server without the latest commits become the leader.

    Each previous or configured ensemble is compared with the ensemble in the inventory. Every majority of the old
    ensemble must overlap every majority of the new ensemble (`majorities_meet`).

    Members that have lost their data may rejoin under two conditions: they are a minority, and all other reachable
    members are in the quorum.
    """
    members = {host.zookeeper_id or 0: host for host in cluster.with_role(Role.ZOOKEEPER)}
    if not any(get_server_data(cluster, host_facts).commits for host_facts in facts.values()):
        yield from _check_empty_ensemble(cluster, facts)
        return

    if standalone_refusals := list(_check_standalone_growth(cluster, facts)):
        yield from standalone_refusals
        return

    yield from _check_interrupted_change(cluster, facts)
    for ensemble in [*find_previous_ensembles(cluster, facts), *find_configured_ensembles(cluster, facts)]:
        old, new = set(ensemble), set(members)
        if not majorities_meet(old, new):
            next_step = _explain_next_step(old, new)
            old_ids = format_ids(old)
            yield Problem(
                "zookeeper-members",
                (),
                f"the ensemble has the servers {old_ids}, the inventory {format_ids(new)}: in one step a majority of "
                "the new servers could elect a leader that has not seen the last commits",
                f"{next_step}, bootstrap, then take the next step. `mesosctl bootstrap` without --limit does "
                "that by itself if it reaches the hosts that leave: keep them in the inventory until then",
            )
            return

        staying = [members[server_id] for server_id in old & new]
        emptied_hosts = [host for host in staying if host.name in facts and not is_set_up(cluster, facts[host.name])]
        do_others_serve = all(
            facts[host.name].zookeeper.mode in ("leader", "follower")
            for host in staying
            if host.name in facts and host not in emptied_hosts
        )
        if emptied_hosts and (len(emptied_hosts) >= majority(len(old)) or not do_others_serve):
            yield _make_lost_data_refusal(cluster, facts, sorted(host.name for host in emptied_hosts))
            return


def _make_lost_data_refusal(cluster: Cluster, facts: Mapping[str, Facts], emptied: Sequence[str]) -> Problem:
    """Return the refusal for servers that have lost their data. They may join only an ensemble that has a leader."""
    # `find_minority` detects a special case, which has its own advice: no server is serving, and too few servers have
    # kept their data to form a quorum.
    if survivors := minority.find_minority(cluster, facts):
        return survivors.to_problem(cluster)

    others = ",".join(host.name for host in cluster.with_role(Role.ZOOKEEPER) if host.name not in emptied)
    return Problem(
        "zookeeper-data",
        (),
        f"the data of {', '.join(emptied)} is gone, and not all other servers are in the quorum: an election now could "
        "lose committed data",
        f"bring the other servers back into the quorum first: `mesosctl start-cluster --limit {others}`, then run this "
        "again. If they cannot form one, `mesosctl doctor` says what to do",
    )


def _check_interrupted_change(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to remove a server while an earlier, interrupted change of members has not reached all servers.

    The interrupted change may have removed servers too. zoo.cfg no longer lists those servers, but they may be the only
    servers with the last commits. The new removal is safe if one of the staying servers leads, because a leader always
    has all commits.
    """
    staying = cluster.with_role(Role.ZOOKEEPER)
    new = {host.zookeeper_id or 0 for host in staying}
    if any(host.name in facts and facts[host.name].zookeeper.mode in ("leader", "standalone") for host in staying):
        return

    for old in find_previous_ensembles(cluster, facts):
        if leaving := old - new:
            old_ids = format_ids(old)
            yield Problem(
                "zookeeper-unfinished",
                (),
                f"an earlier change of ZooKeeper was interrupted, and servers {old_ids} have not all read it: to "
                f"remove server {format_ids(leaving)} now could lose the last commits",
                f"run `mesosctl bootstrap` with the servers {old_ids} first, then remove one",
                may_be_accepted=True,
            )
            return


def _check_empty_ensemble(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield the refusals for a run if no reachable server has commits.

    Empty servers are normal in a first bootstrap, even after an interruption. The run is refused in two cases. Either
    the servers had data before, or the empty servers form a majority while another server is unreachable and may have
    data.
    """
    members = cluster.with_role(Role.ZOOKEEPER)
    for directory, names in find_emptied_servers(cluster, facts).items():
        yield Problem(
            "zookeeper-data",
            tuple(names),
            f"ZooKeeper ran here before, and {directory} is empty now: it would start without the state of Mesos and "
            "Marathon, and every app would be forgotten",
            f"if a disk is not mounted, mount it. If the data are lost, {RESTORE_ADVICE}",
            may_be_accepted=True,
        )

    unreached = [host.name for host in members if host.name not in facts]
    reached_are_majority = len(members) - len(unreached) > len(members) // 2
    if unreached and reached_are_majority:
        yield Problem(
            "zookeeper-unknown",
            (),
            f"{list_some(unreached, 'servers')} cannot be reached, and the other servers are empty: they would elect a "
            "leader, and any data on the unreachable servers would be lost",
            "run this again when all ZooKeeper servers can be reached",
            may_be_accepted=True,
        )


def check_data_kept_by_reset(
    cluster: Cluster, facts: Mapping[str, Facts], selected: Collection[str]
) -> Iterator[Problem]:
    """Refuse to install a majority of empty servers next to servers whose data `mesosctl reset` has kept.

    The empty servers could elect a leader that erases the kept data. The other checks miss this case, because they rely
    on zoo.cfg, which a reset removes. `selected` has the names of the hosts that the run installs.
    """
    servers = [host.name for host in cluster.with_role(Role.ZOOKEEPER)]
    kept = [name for name in servers if name in facts and get_server_data(cluster, facts[name]).commits]
    if not kept or any(facts[name].zookeeper.config != "absent" for name in kept):
        return

    empty = [name for name in servers if name in selected and name not in kept]
    quorum = majority(len(servers))
    if len(empty) >= quorum:
        first_majority = ",".join([*kept, *empty][:quorum])
        servers_with_data = list_some(kept, "servers")
        yield Problem(
            "zookeeper-data",
            tuple(empty),
            f"only {servers_with_data} kept ZooKeeper's data, and these empty servers could elect a leader that "
            "erases them",
            f"first install only as many servers as a majority needs: `mesosctl bootstrap --limit {first_majority}`, "
            "then run this again",
            may_be_accepted=True,
        )


def check_data_before_start(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Problem]:
    """Return the refusals for starting ZooKeeper after most or all of its servers have lost their data.

    Nothing is refused if a server is unreachable, because that server may still have the data.
    """
    names = [host.name for host in cluster.with_role(Role.ZOOKEEPER)]
    if set(names) - facts.keys():
        return []

    if not any(get_server_data(cluster, facts[name]).commits for name in names):
        return list(_check_empty_ensemble(cluster, facts))
    # Refuse if the empty servers could form a quorum by themselves. `find_minority` returns a result only if no server
    # is serving, and too few servers have kept their data to form a quorum.
    survivors = minority.find_minority(cluster, facts)
    return [survivors.to_problem(cluster)] if survivors and len(survivors.empty) >= survivors.quorum else []


def _explain_next_step(old: set[int], new: set[int]) -> str:
    """Return advice on which single server to add or remove first. `old` and `new` are the ensembles' server ids."""
    joining, leaving = sorted(new - old), sorted(old - new)
    if joining:
        return f"change one server at a time: keep the old ones and add server {joining[0]} only"
    return f"change one server at a time: remove server {leaving[0]} only"


def _check_standalone_growth(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to grow a standalone server with data to three or more servers in one step.

    The empty servers could outvote the server with the data. Growing to two servers is safe, because a quorum then
    needs both.
    """
    members = cluster.with_role(Role.ZOOKEEPER)
    if len(members) <= 2:
        return

    for host in members:
        host_facts = facts.get(host.name)
        if host_facts and _is_standalone(host_facts.zookeeper) and get_server_data(cluster, host_facts).commits:
            yield Problem(
                "zookeeper-standalone",
                (host.name,),
                f"its ZooKeeper runs standalone, and {len(members) - 1} empty servers could outvote its data",
                f"keep {host.name} and add one other host only, run `mesosctl bootstrap`, then add the next",
            )


def _is_standalone(server: ZooKeeperFacts) -> bool:
    return server.config == "read" and (server.mode == "standalone" or not server.peers)


def _check_joining_ids(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to add a server to a running ensemble of ZooKeeper 3.4 unless the new server has the largest id.

    Ubuntu 22.04 ships that version. A server of version 3.4 learns about new members only when it restarts. Until then,
    it accepts a new member's connection only if that member has a larger id (see ZooKeeper's QuorumCnxManager).
    """
    members = {host.zookeeper_id or 0: host for host in cluster.with_role(Role.ZOOKEEPER)}
    previous_ensembles = list(find_previous_ensembles(cluster, facts))

    for server in (host_facts.zookeeper for host_facts in facts.values()):
        running_ids = previous_ensembles[0] if server.pending and previous_ensembles else set(server.peers)
        too_small_ids = sorted(
            server_id for server_id in members.keys() - running_ids if running_ids and server_id < max(running_ids)
        )
        is_running_3_4 = server.serves and server.version.startswith("3.4.")
        if too_small_ids and len(running_ids) > 1 and is_running_3_4:
            yield Problem(
                "zookeeper-id",
                (members[too_small_ids[0]].name,),
                f"ZooKeeper {server.version} would not accept it with the id {too_small_ids[0]}: "
                "the ensemble has larger ones",
                f"set zookeeper_id: {max(running_ids | members.keys()) + 1}",
            )
            return


def format_ids(numbers: set[int]) -> str:
    return ", ".join(str(number) for number in sorted(numbers))
