"""Works out which implementation of Mesos and Marathon a cluster's hosts will run.

There are two *runtimes*: the one that is bundled with mesosctl, and Apache Mesos. Neither can read the other's data, so
the safety checks and `mesosctl restore` need to know which one the inventory's `distribution` installs.
"""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability, MarathonKind, MesosKind, MesosTarball
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.mesos.tarball import APACHE, BUNDLED, detect_runtime

NAMES = {BUNDLED: "the bundled runtime", APACHE: "Apache Mesos"}


def predict_runtime(cluster: Cluster, facts: Facts, program: str, present: str) -> str:
    """Return the runtime that a program on a host will have once the inventory is applied: `bundled` or `apache`.

    The result is "" if the distribution is `preinstalled` and the program is missing. `present` is the program's
    current runtime, which stays if the declared tarball is already installed.
    """
    if cluster.mesos_kind is MesosKind.BUNDLED:
        return BUNDLED
    if cluster.distribution == "preinstalled":
        return facts.mesos.present.get(program, "")
    if isinstance(cluster.distribution, MesosTarball):
        is_installed = (CURRENT, cluster.distribution.sha256) in facts.releases
        if is_installed:
            return present
        return detect_runtime(cluster, cluster.distribution)
    return APACHE


def detect_marathon_kind(cluster: Cluster, facts: Mapping[str, Facts]) -> MarathonKind:
    """Return which Marathon a cluster runs.

    It is the bundled one with every distribution of Mesos, unless a host already has Apache's Marathon.
    """
    if cluster.mesos_kind is MesosKind.BUNDLED:
        return MarathonKind.BUNDLED
    mesos_facts = [facts[host.name].mesos for host in cluster.with_role(Role.MARATHON) if host.name in facts]
    has_other = any(mesos.present.get("marathon") == APACHE for mesos in mesos_facts)
    return MarathonKind.APACHE if has_other else MarathonKind.BUNDLED


def reads_registry_in_zookeeper(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether the masters can read the registry that bundled masters keep in ZooKeeper.

    The installed masters are considered too, because a tarball or an OS package may contain the bundled programs.
    """
    masters = filter(None, (host_facts.mesos.master for host_facts in facts.values()))
    return cluster.can(Capability.REGISTRY_IN_ZOOKEEPER) or any(master.runtime == BUNDLED for master in masters)
