"""The repairs of `check --fix`: results in, resources out. Nothing here can lose data or stop a service."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, SelinuxMode
from mesosctl.problems import Problem, Severity
from mesosctl.resources.types import Packages, Resource, Service
from mesosctl.tasks import Stage, selinux
from mesosctl.tasks.common import TIME_SERVICES
from mesosctl.tasks.common.proxy_url import environment
from mesosctl.tasks.mesos.python import python_of
from mesosctl.tasks.network import hosts_file
from mesosctl.tasks.packages import tools
from mesosctl.tasks.proxy import ca

STAGE = Stage("repair", "Repairs by check --fix", ())


def step(cluster: Cluster, facts: Mapping[str, Facts], findings: Iterable[Problem]) -> Step | None:
    """A step that repairs these findings as far as possible, or None."""
    repairs: dict[str, list[Resource]] = {}
    for finding in findings:
        if finding.severity is not Severity.OK and finding.id in _REPAIRS:
            for name in facts.keys() & finding.hosts:
                resources = _REPAIRS[finding.id](cluster, cluster.host(name), facts[name])
                repairs.setdefault(name, []).extend(resources)
    if not any(repairs.values()):
        return None
    for name, resources in repairs.items():
        if cluster.proxy.ca and any(isinstance(resource, Packages) for resource in resources):
            resources[:0] = ca.resources(cluster, cluster.host(name), facts[name])
    return Step(STAGE, lambda cluster, host, facts: repairs.get(host.name, []))


def _python(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    python = python_of(facts)
    if not facts.package_manager or not python or not python.package:
        return []
    return [Packages(names=(python.package,), manager=facts.package_manager, proxy=environment(cluster))]


def _time_sync(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    unit, _, state = facts.time_service.partition(" ")
    if facts.init != "systemd" or state == "active":
        return []
    if unit:
        return [Service(name=unit)]
    if facts.family not in TIME_SERVICES:
        return []
    package, unit = TIME_SERVICES[facts.family]
    packages = Packages(names=(package,), manager=facts.package_manager, proxy=environment(cluster))
    return [packages, Service(name=unit)]


def _names(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return hosts_file.resources(cluster, host, facts) if cluster.hosts_file else []


def _selinux(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if SelinuxMode.DISABLED in (facts.selinux, cluster.selinux):
        return []  # needs a reboot
    return selinux.resources(cluster, host, facts)


_REPAIRS: Mapping[str, Callable[[Cluster, Host, Facts], list[Resource]]] = {
    "tools": tools.resources,
    "python": _python,
    "time-sync": _time_sync,
    "names": _names,
    "selinux": _selinux,
}
"""Repairs by the id of the check. A test compares them with the declared advice."""
