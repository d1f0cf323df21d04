"""Refuses changes of ZooKeeper's members that could lose the latest data, or the quorum.

Missing information counts against the run: a server that does not answer does not serve.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.support.text import some
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper.members import ensembles, majorities_meet, server_data, unread

RESTORE = "mesosctl restore FILE restores a backup, and keeps its tasks. Without one: mesosctl recover without-backup"


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    yield from _members(cluster, facts)
    yield from _joining(cluster, facts)


def _members(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    members = {host.zookeeper_id or 0: host for host in cluster.with_role(Role.ZOOKEEPER)}
    if not any(server_data(cluster, host_facts).commits for host_facts in facts.values()):
        yield from _nothing_found(cluster, facts)
        return
    if alone := list(_standalone(cluster, facts)):
        yield from alone
        return
    yield from _unfinished(cluster, facts)
    for ensemble in [*unread(cluster, facts), *ensembles(cluster, facts)]:
        old, new = set(ensemble), set(members)
        if not majorities_meet(old, new):
            yield Problem(
                "zookeeper-members",
                (),
                f"the ensemble has the servers {_list(old)}, the inventory {_list(new)}: in one step a majority of "
                "the new servers could elect a leader that has not seen the last commits",
                f"{_one_step(old, new)}, bootstrap, then take the next step. `mesosctl bootstrap` without --limit does "
                "that by itself if it reaches the hosts that leave: keep them in the inventory until then",
            )
            return
        stay = [members[number] for number in old & new]
        lost = [host for host in stay if host.name in facts and not _is_set_up(cluster, facts[host.name])]
        all_serve = all(
            facts[host.name].zookeeper.mode in ("leader", "follower")
            for host in stay
            if host.name in facts and host not in lost
        )
        if lost and (len(lost) > 1 or not all_serve):
            yield Problem(
                "zookeeper-data",
                (),
                f"the data of {', '.join(sorted(host.name for host in lost))} is gone, and not all other servers "
                "are in the quorum: an election now could lose committed data",
                "bring the other servers back into the quorum first, then restore one empty server at a time",
            )
            return


def _unfinished(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """After an interrupted change, the servers that left are not known any more, and may have the last commits. So
    does the leader, whoever the other members were."""
    stay = cluster.with_role(Role.ZOOKEEPER)
    new = {host.zookeeper_id or 0 for host in stay}
    if any(host.name in facts and facts[host.name].zookeeper.mode in ("leader", "standalone") for host in stay):
        return
    for old in unread(cluster, facts):
        if old - new:
            yield Problem(
                "zookeeper-unfinished",
                (),
                f"an earlier change of ZooKeeper was interrupted, and servers {_list(old)} have not all read it: to "
                f"remove server {_list(old - new)} now could lose the last commits",
                f"run `mesosctl bootstrap` with the servers {_list(old)} first, then remove one",
                may_be_accepted=True,
            )
            return


def _nothing_found(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """No server has data that clients wrote: a first bootstrap, perhaps interrupted, unless there were data."""
    members = cluster.with_role(Role.ZOOKEEPER)
    for directory, names in emptied(cluster, facts).items():
        yield Problem(
            "zookeeper-data",
            tuple(names),
            f"ZooKeeper ran here before, and {directory} is empty now: it would start without the state of Mesos and "
            "Marathon, and every app would be forgotten",
            f"if a disk is not mounted, mount it. If the data are lost, {RESTORE}",
            may_be_accepted=True,
        )
    unseen = [host.name for host in members if host.name not in facts]
    if unseen and len(members) - len(unseen) > len(members) // 2:
        yield Problem(
            "zookeeper-unknown",
            (),
            f"{some(unseen, 'servers')} cannot be reached, and the other servers are empty: they would elect a "
            "leader, and any data on the unreachable servers would be lost",
            "run this again when all ZooKeeper servers can be reached",
            may_be_accepted=True,
        )


def emptied(cluster: Cluster, facts: Mapping[str, Facts]) -> dict[str, list[str]]:
    """The hosts whose ZooKeeper ran before and has no data now, by the directory that is empty.

    A directory with `myid` alone may be that of a server whose first start failed. It counts if an agent has
    registered, which proves that ZooKeeper has had data. A server that serves has them in its memory.
    """
    was_used = any(of_host.mesos.agent and of_host.mesos.agent.started for of_host in facts.values())
    hosts_by_directory: dict[str, list[str]] = {}
    for host in cluster.with_role(Role.ZOOKEEPER):
        host_facts = facts.get(host.name)
        if not host_facts or not host_facts.zookeeper.started:
            continue
        data = server_data(cluster, host_facts)
        if not data.holds_data or (
            was_used and not data.commits and not data.unread and not host_facts.zookeeper.serves
        ):
            hosts_by_directory.setdefault(host_facts.zookeeper.data_dir or cluster.zookeeper.data_dir, []).append(
                host.name
            )
    return hosts_by_directory


def before_start(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Problem]:
    """What speaks against a mere start of ZooKeeper: most or all of its servers have lost their data. Servers that
    were not asked may have them."""
    names = [host.name for host in cluster.with_role(Role.ZOOKEEPER)]
    if set(names) - facts.keys():
        return []
    kept = [name for name in names if server_data(cluster, facts[name]).commits]
    if not kept:
        return list(_nothing_found(cluster, facts))
    empty = [name for hosts in emptied(cluster, facts).values() for name in hosts]
    if len(empty) < majority(len(names)) or any(facts[name].zookeeper.serves for name in kept):
        return []
    first = ",".join([*kept, *empty][: majority(len(names))])
    what = f"their data are gone: they could elect a leader without {some(kept, 'hosts')}, and erase its data too"
    fix = (
        f"stop ZooKeeper there, then start a bare majority first: `mesosctl start-cluster --limit {first}`, then "
        "`mesosctl start-cluster`"
    )
    return [Problem("zookeeper-data", tuple(empty), what, fix)]


def _one_step(old: set[int], new: set[int]) -> str:
    joining, leaving = sorted(new - old), sorted(old - new)
    if joining:
        return f"change one server at a time: keep the old ones and add server {joining[0]} only"
    return f"change one server at a time: remove server {leaving[0]} only"


def _standalone(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """A server that knows no others. Two servers need each other, so the data of the first always count."""
    members = cluster.with_role(Role.ZOOKEEPER)
    for host in members:
        host_facts = facts.get(host.name)
        if (
            len(members) > 2
            and host_facts
            and _is_alone(host_facts.zookeeper)
            and server_data(cluster, host_facts).commits
        ):
            yield Problem(
                "zookeeper-standalone",
                (host.name,),
                f"its ZooKeeper runs standalone, and {len(members) - 1} empty servers could outvote its data",
                f"keep {host.name} and add one other host only, run `mesosctl bootstrap`, then add the next",
            )


def _is_alone(server: ZooKeeperFacts) -> bool:
    return server.config == "read" and (server.mode == "standalone" or not server.peers)


def _joining(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """ZooKeeper 3.4, the version of Ubuntu 22.04, knows new servers only after its restart. Until then it accepts
    only connections from servers with a larger id (QuorumCnxManager)."""
    members = {host.zookeeper_id or 0: host for host in cluster.with_role(Role.ZOOKEEPER)}
    before = list(unread(cluster, facts))
    for server in (host_facts.zookeeper for host_facts in facts.values()):
        old = before[0] if server.pending and before else set(server.peers)
        joining = sorted(number for number in members.keys() - old if old and number < max(old))
        if joining and len(old) > 1 and server.serves and server.version.startswith("3.4."):
            yield Problem(
                "zookeeper-id",
                (members[joining[0]].name,),
                f"ZooKeeper {server.version} would not accept it with the id {joining[0]}: "
                "the ensemble has larger ones",
                f"set zookeeper_id: {max(old | members.keys()) + 1}",
            )
            return


def _is_set_up(cluster: Cluster, facts: Facts) -> bool:
    """Whether the server has been started before and has its data."""
    data = server_data(cluster, facts)
    return data.snapshots or data.logs


def _list(numbers: set[int]) -> str:
    return ", ".join(str(number) for number in sorted(numbers))
