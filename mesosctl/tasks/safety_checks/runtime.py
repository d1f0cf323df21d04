"""Distinguishes the bundled runtime from Apache Mesos. Neither can read the other's data."""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model.distribution import Capability, MarathonKind, MesosKind, MesosTarball
from mesosctl.tasks.mesos.package import CURRENT
from mesosctl.tasks.mesos.tarball import APACHE, BUNDLED, runtime_of

NAMES = {BUNDLED: "the bundled runtime", APACHE: "Apache Mesos"}


def declared(cluster: Cluster, facts: Facts, program: str, present: str) -> str:
    """The runtime that a program of a host gets: `bundled` or `apache`, or "" if a `preinstalled` one is missing.

    `present` is its current runtime.
    """
    if cluster.mesos_kind is MesosKind.BUNDLED:
        return BUNDLED
    if cluster.distribution == "preinstalled":
        return facts.mesos.present.get(program, "")
    if isinstance(cluster.distribution, MesosTarball):
        if (CURRENT, cluster.distribution.sha256) in facts.releases:
            return present
        return runtime_of(cluster, cluster.distribution)
    return APACHE


def marathon_kind(cluster: Cluster, facts: Mapping[str, Facts]) -> MarathonKind:
    """Whose Marathon a cluster runs. Every distribution has the bundled one, unless its hosts have another."""
    if cluster.mesos_kind is MesosKind.BUNDLED:
        return MarathonKind.BUNDLED
    found = [facts[host.name].mesos for host in cluster.with_role(Role.MARATHON) if host.name in facts]
    has_other = any(mesos.present.get("marathon") == APACHE for mesos in found)
    return MarathonKind.APACHE if has_other else MarathonKind.BUNDLED


def reads_registry_in_zookeeper(cluster: Cluster, facts: Mapping[str, Facts]) -> bool:
    """Whether the masters can use the state of bundled ones. A tarball or a package may hold the bundled programs."""
    masters = filter(None, (host_facts.mesos.master for host_facts in facts.values()))
    return cluster.can(Capability.REGISTRY_IN_ZOOKEEPER) or any(master.runtime == BUNDLED for master in masters)
