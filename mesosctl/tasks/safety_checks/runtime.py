"""Works out which implementation of Mesos and Marathon a cluster's hosts will run.

There are two implementations, called *runtimes*: mesosctl's own (`bundled`), and Apache Mesos (`apache`). Neither can
read the other's data. The safety checks and `mesosctl restore` therefore need to know which runtime a host will get.
The inventory's key `distribution` only says where the software comes from, such as a tarball or OS packages.
"""

from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability, MarathonKind, MesosKind, MesosTarball
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.mesos.tarball import APACHE, BUNDLED, detect_runtime

NAMES = {BUNDLED: "the bundled runtime", APACHE: "Apache Mesos"}


def predict_runtime(cluster: Cluster, facts: Facts, program: str, current_runtime: str) -> str:
    """Return the runtime that a program on a host will have once the inventory is applied: `bundled` or `apache`.

    `program` is a name such as "mesos-master". The result is "" if the distribution is `preinstalled` and the host
    lacks that program.
    """
    if cluster.mesos_kind is MesosKind.BUNDLED:
        return BUNDLED
    if cluster.distribution == "preinstalled":
        return facts.mesos.preinstalled_runtimes.get(program, "")
    if isinstance(cluster.distribution, MesosTarball):
        # `CURRENT` is the symlink to the release in use. If it already points to this tarball, nothing will change.
        is_installed = (CURRENT, cluster.distribution.sha256) in facts.releases
        if is_installed:
            return current_runtime
        return detect_runtime(cluster, cluster.distribution)
    return APACHE


def detect_marathon_kind(cluster: Cluster, facts: Mapping[str, Facts]) -> MarathonKind:
    """Return which Marathon a cluster runs: mesosctl's own or Apache's.

    The bundled Marathon is used with Apache Mesos too, unless a host already has Apache's Marathon installed.
    """
    if cluster.mesos_kind is MesosKind.BUNDLED:
        return MarathonKind.BUNDLED
    mesos_facts = [facts[host.name].mesos for host in cluster.with_role(Role.MARATHON) if host.name in facts]
    has_apache_marathon = any(mesos.preinstalled_runtimes.get("marathon") == APACHE for mesos in mesos_facts)
    return MarathonKind.APACHE if has_apache_marathon else MarathonKind.BUNDLED


def reads_registry_in_zookeeper(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether the cluster's masters can read a registry in ZooKeeper, which only bundled masters can.

    The inventory's `distribution` does not always tell, because a tarball or an OS package may contain the bundled
    programs. So the masters that are installed on the hosts are considered too.
    """
    masters = filter(None, (host_facts.mesos.master for host_facts in facts.values()))
    return cluster.can(Capability.REGISTRY_IN_ZOOKEEPER) or any(master.runtime == BUNDLED for master in masters)
