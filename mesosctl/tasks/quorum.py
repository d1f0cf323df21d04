"""Decides whether a ZooKeeper server or a master (a *voter*) may restart. Nothing here contacts a host.

A serving voter may restart only if the other serving voters are a quorum. A voter whose state is unknown is not
serving. There are two exceptions, in which waiting would not help: the service is down already, or it needs all its
voters. One bundled master is a quorum, because it can lead alone.
"""

from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import MesosKind
from mesosctl.support.frozen import frozen
from mesosctl.tasks.status import majority

VOTER_ROLES = frozenset({Role.ZOOKEEPER, Role.MASTER})


@frozen()
class Quorum:
    voters: int
    declared: int = 0
    """The quorum of a replicated log, or 0 if the service has none."""
    leads_alone: bool = False

    @property
    def minimum(self) -> int:
        """Below how many serving voters the service is certainly down. It may run with less than the declared size."""
        return 1 if self.leads_alone else majority(self.voters)

    @property
    def size(self) -> int:
        """How many voters must keep serving. If the declared quorum is every master, only a majority is required."""
        return self.declared if 0 < self.declared < self.voters else self.minimum

    def is_lost(self, serving: int) -> bool:
        return serving < self.minimum

    def can_spare_one(self, serving: int) -> bool:
        """Return whether one of this many serving voters may restart."""
        return self.voters <= self.size or serving > self.size


def get_quorum(cluster: Cluster, role: Role) -> Quorum:
    """Return the quorum of a role's service. The bundled masters have no replicated log, and ignore `mesos.quorum`."""
    is_apache_master = role is Role.MASTER and cluster.mesos_kind is not MesosKind.BUNDLED
    has_log = is_apache_master and cluster.mesos.master.flags.get("registry") != "in_memory"
    leads_alone = role is Role.MASTER and not is_apache_master
    return Quorum(len(cluster.with_role(role)), cluster.mesos.quorum if has_log else 0, leads_alone)
