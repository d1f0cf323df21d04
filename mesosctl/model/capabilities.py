"""What a cluster can do, by the programs that it runs.

Which masters and agents run, and which Marathon, are two facts. The inventory's `distribution` decides the first, so
`Cluster.can` answers for them. Only the hosts know the second (`mesosctl.tasks.safety_checks.runtime.marathon_kind`).
A test compares the README's table with this one.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto

from mesosctl.model.distribution import MesosPackages, MesosTarball


class MesosKind(Enum):
    """Whose masters and agents run."""

    BUNDLED = "the bundled runtime"
    CLUSTERD = "Clusterd"
    APACHE = "Apache Mesos"


class MarathonKind(Enum):
    """Whose Marathon runs. Neither reads the other's data."""

    BUNDLED = "the bundled Marathon"
    APACHE = "Apache's Marathon"


class Capability(Enum):
    """Something that mesosctl can do only with some programs."""

    JOBS = auto()
    USERS = auto()
    """Hashed logins with levels, and a login of its own for each agent."""
    SECRETS = auto()
    REGISTRY_LOGINS = auto()
    INGRESS = auto()
    NAMES = auto()
    TRASH = auto()
    FILL_VOLUMES = auto()
    """Agents receive data for a volume, which imports, moves and restores need."""
    FORWARD_TO_AGENTS = auto()
    """Masters pass requests on to agents, so that Marathon need not reach them for logs."""
    DOCKER_EXEC = auto()
    DOCKER_RESTART = auto()
    """Docker tasks outlive a restart of the engine."""
    DOCKER_ON_CGROUP_V2 = auto()
    CONTAINER_PROXY = auto()
    TASK_LIMITS = auto()
    """The inventory's section `tasks`."""
    TASK_SEPARATION = auto()
    """An account for each group, private directories and images, and no new privileges."""
    INPUT_LIMITS = auto()
    IPV6 = auto()
    PROMETHEUS_METRICS = auto()
    BROWSER_PROTECTION = auto()
    """Servers refuse requests from other web pages."""
    SECURE_WHILE_RUNNING = auto()
    TWO_PASSWORDS = auto()
    """The old and the new password both work during a rotation."""
    ZOOKEEPER_TLS = auto()
    CLOSE_ZOOKEEPER_ROOT = auto()
    REGISTRY_IN_ZOOKEEPER = auto()
    """Masters keep their state in ZooKeeper, so that a backup has it."""
    CHANGE_PRINCIPAL = auto()
    """A registered framework may come back with another principal."""
    RECONFIGURE_AGENTS = auto()
    """An agent keeps its id through any change of its resources and attributes."""
    DOMAINS_OF_AGENTS_ALONE = auto()
    """Masters without a fault domain accept agents that have one."""
    SET_ASIDE = auto()
    """Agents list the records that they cannot read."""
    MODULES = auto()
    IMAGES_AND_CNI = auto()
    """Mesos' own image provisioner and networks."""


_OF_LIBMESOS = frozenset({Capability.MODULES, Capability.IMAGES_AND_CNI})

CAPABILITIES: Mapping[MesosKind | MarathonKind, frozenset[Capability]] = {
    MesosKind.BUNDLED: frozenset(Capability) - _OF_LIBMESOS - {Capability.JOBS},
    MesosKind.CLUSTERD: _OF_LIBMESOS | {Capability.DOCKER_ON_CGROUP_V2},
    MesosKind.APACHE: _OF_LIBMESOS,
    MarathonKind.BUNDLED: frozenset({Capability.JOBS}),
    MarathonKind.APACHE: frozenset(),
}
"""A cluster has those of its Mesos and those of its Marathon."""


def mesos_kind_of(distribution: str | MesosTarball | MesosPackages) -> MesosKind:
    """The programs that a distribution stands for. Unknown ones count as Apache's, which can do least."""
    if distribution == "bundled":
        return MesosKind.BUNDLED
    is_clusterd = isinstance(distribution, MesosPackages) and distribution.is_clusterd
    return MesosKind.CLUSTERD if is_clusterd else MesosKind.APACHE
