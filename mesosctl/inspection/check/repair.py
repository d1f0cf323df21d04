"""Plans the repairs that `mesosctl check --fix` makes for the problems that the check has found.

A repair is a list of resources. This module only computes the resources, and the caller applies them. No repair can
lose data or stop a service.
"""

from collections.abc import Callable, Iterable, Mapping

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, SelinuxMode
from mesosctl.problems import Problem, Severity
from mesosctl.resources.types import Packages, Resource, Service
from mesosctl.tasks import Stage, selinux
from mesosctl.tasks.common import TIME_SERVICES
from mesosctl.tasks.common.proxy_url import list_package_manager_variables
from mesosctl.tasks.mesos.python import choose_python
from mesosctl.tasks.network import hosts_file
from mesosctl.tasks.packages import tools
from mesosctl.tasks.proxy import ca

STAGE = Stage("repair", "Repairs by check --fix", ())
"""Gives the repairs an id and a title in the progress output."""


def plan_repairs(cluster: Cluster, facts: Mapping[str, Facts], findings: Iterable[Problem]) -> Step | None:
    """Return a step that repairs as many of the findings as possible, or None if there is nothing to repair.

    `findings` are the results of `mesosctl check`. Hosts without facts are not repaired. The returned `Step` wraps a
    function that returns the resources for a given host.
    """
    repairs: dict[str, list[Resource]] = {}
    for finding in findings:
        if finding.severity is not Severity.OK and finding.id in _REPAIRS:
            for name in facts.keys() & finding.hosts:
                resources = _REPAIRS[finding.id](cluster, cluster.host(name), facts[name])
                repairs.setdefault(name, []).extend(resources)

    if not any(repairs.values()):
        return None

    # Installing a package through the proxy may need the proxy's CA certificate, so install the certificate first.
    for name, resources in repairs.items():
        if cluster.proxy.ca and any(isinstance(resource, Packages) for resource in resources):
            repairs[name] = [*ca.resources(cluster, cluster.host(name), facts[name]), *resources]

    return Step(STAGE, lambda cluster, host, facts: repairs.get(host.name, []))


def _install_python(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resource that installs the Python for mesosctl's own Mesos, if the host's OS has a package for it."""
    python = choose_python(facts)
    if not facts.package_manager or not python or not python.package:
        return []
    return [
        Packages(names=(python.package,), manager=facts.package_manager, proxy=list_package_manager_variables(cluster))
    ]


def _enable_time_sync(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that start the host's time service, after installing the OS's usual service if necessary."""
    unit, _, state = facts.time_service.partition(" ")
    if facts.init != "systemd" or state == "active":
        return []
    if unit:
        return [Service(name=unit)]

    if facts.family not in TIME_SERVICES:
        return []
    package, unit = TIME_SERVICES[facts.family]
    packages = Packages(names=(package,), manager=facts.package_manager, proxy=list_package_manager_variables(cluster))
    return [packages, Service(name=unit)]


def _update_hosts_file(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources for /etc/hosts, if the inventory lets mesosctl manage that file."""
    return hosts_file.resources(cluster, host, facts) if cluster.hosts_file else []


def _set_selinux_mode(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that set the declared SELinux mode, if that is possible without a reboot."""
    if SelinuxMode.DISABLED in (facts.selinux, cluster.selinux):
        # Enabling or disabling SELinux needs a reboot.
        return []
    return selinux.resources(cluster, host, facts)


_REPAIRS: Mapping[str, Callable[[Cluster, Host, Facts], list[Resource]]] = {
    "tools": tools.resources,
    "python": _install_python,
    "time-sync": _enable_time_sync,
    "names": _update_hosts_file,
    "selinux": _set_selinux_mode,
}
"""The function that plans the repair, by the id of the failed check.

A test ensures that these are exactly the checks whose advice mentions `check --fix`.
"""
