"""Detects that only a minority of ZooKeeper's servers still has the data, while the other servers are empty.

The servers with data are the *survivors*. Empty servers have a full vote, so a majority of them could elect an empty
leader. The survivors would then discard their data to follow that leader. mesosctl therefore refuses to simply start
such an ensemble.

`mesosctl recover quorum` avoids the danger. It starts only as many empty servers as the survivors need for a quorum.
Every running server must then take part in the election, so a server with the data wins.
"""

from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability
from mesosctl.problems import Problem
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list
from mesosctl.tasks.status import majority
from mesosctl.tasks.zookeeper.members import find_emptied_servers, get_server_data, is_set_up


@frozen(kw_only=True)
class Minority:
    """An ensemble that has its data on too few servers for a quorum. The tuples hold host names."""

    survivors: tuple[str, ...]
    empty: tuple[str, ...]
    silent: tuple[str, ...]
    """The servers that cannot be reached. They may have later changes than the survivors."""
    quorum: int

    @property
    def needed(self) -> tuple[str, ...]:
        """The empty servers that must start to give the survivors a quorum."""
        return self.empty[: self.quorum - len(self.survivors)]

    def to_problem(self, cluster: Cluster) -> Problem:
        """Return the problem that describes this state to the operator, with advice on how to recover."""
        what = (
            f"{host_list(self.empty, 60)} {'has' if len(self.empty) == 1 else 'have'} lost ZooKeeper's data. They are "
            f"still on {host_list(self.survivors, 60)}, but a quorum needs {self.quorum} servers, and empty ones could "
            "elect a leader that erases them"
        )
        return Problem(
            "zookeeper-data", self.empty, what, self._explain_recovery(cluster), title="ZooKeeper has lost its quorum"
        )

    def _explain_recovery(self, cluster: Cluster) -> str:
        masters = {host.name for host in cluster.with_role(Role.MASTER)}
        # Apache's masters keep their registry in a replicated log on their own disks, not in ZooKeeper. A host that has
        # lost ZooKeeper's data has probably lost that log too. If too few masters are left for their own quorum,
        # refilling ZooKeeper is not enough, so the advice is to give up the lost hosts.
        has_lost_log = masters and len(masters - set(self.empty)) < cluster.mesos.quorum
        if has_lost_log and not cluster.can(Capability.REGISTRY_IN_ZOOKEEPER):
            lost = (*self.empty, *self.silent)
            return f"switch {host_list(lost, 60)} off, and continue without: mesosctl recover quorum {' '.join(lost)}"

        copy = f"`mesosctl recover quorum` copies the data of {host_list(self.survivors, 60)}"
        if self.silent:
            return f"bring back {host_list(self.silent, 60)}, which may have later changes. Otherwise {copy}"
        return f"if a disk is not mounted, mount it. Otherwise {copy}"


def find_minority(cluster: Cluster, facts: Mapping[str, Facts]) -> Minority | None:
    """Return a `Minority` if the survivors need empty servers for a quorum, and otherwise None.

    The result is None as well if any server is serving, if no server has data, or if even the empty servers would not
    complete a quorum.
    """
    servers = cluster.with_role(Role.ZOOKEEPER)
    reached = [host for host in servers if host.name in facts]
    survivors = [host.name for host in reached if get_server_data(cluster, facts[host.name]).commits]
    if not survivors or any(facts[host.name].zookeeper.serves for host in reached):
        return None

    # A server that is missing from the survivors' zoo.cfg is only about to join, so it has lost nothing.
    known_ids = {number for name in survivors for number in facts[name].zookeeper.peers}
    wiped = {name for names in find_emptied_servers(cluster, facts).values() for name in names}
    empty: list[str] = []
    for host in reached:
        if host.zookeeper_id not in known_ids:
            continue
        if host.name in wiped or not is_set_up(cluster, facts[host.name]):
            empty.append(host.name)

    quorum = majority(len(servers))
    needs_empty_servers = len(survivors) < quorum
    can_reach_quorum = len(survivors) + len(empty) >= quorum
    if not (needs_empty_servers and can_reach_quorum):
        return None
    silent = tuple(host.name for host in servers if host.name not in facts)
    return Minority(survivors=tuple(survivors), empty=tuple(empty), silent=silent, quorum=quorum)
