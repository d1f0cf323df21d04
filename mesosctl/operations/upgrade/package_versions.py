"""Finds the installed and the available versions of the OS packages of Java, ZooKeeper and Mesos.

`mesosctl bootstrap` never changes the version of an installed package. Only an upgrade or a rollback changes versions.
On each host, a package is changed right before the restart of the first service that uses the package.
"""

import re
from collections.abc import Mapping
from dataclasses import replace

from mesosctl import tasks
from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Packages, PackageVersions, Resource
from mesosctl.support.frozen import frozen
from mesosctl.tasks.common.proxy_url import list_package_manager_variables
from mesosctl.tasks.components import COMPONENTS
from mesosctl.templates.filters import sh

SOFTWARE = replace(tasks.get_stage("packages"), components=("java", "zookeeper_package", "mesos_package"))
"""The setup stage `packages`, reduced to the installation of Java, ZooKeeper and Mesos."""
CLUSTER_SOFTWARE = replace(SOFTWARE, components=("zookeeper_package", "mesos_package"))
"""Like `SOFTWARE` but without Java, which counts as a part of the operating system."""


@frozen(kw_only=True)
class PackageVersion:
    """The installed, the wanted and the available versions of one package on a host."""

    name: str
    installed: str
    wanted: str
    """The version to install, or "" if the package sources do not have the requested version."""
    offered: tuple[str, ...] = ()
    """All versions that the package sources have, the newest first."""

    @property
    def changes(self) -> bool:
        """Whether a version other than the installed version has to be installed."""
        return self.wanted not in ("", self.installed)

    @property
    def installed_is_offered(self) -> bool:
        """Whether the package sources still have the installed version, so that a rollback could return to it."""
        return self.installed in self.offered


@frozen(kw_only=True)
class HostPackages:
    """The versions of a host's Java, ZooKeeper and Mesos packages."""

    versions: tuple[PackageVersion, ...] = ()
    also_changed: tuple[str, ...] = ()
    """Other packages whose version would change too if the wanted versions were installed."""
    read_error: str = ""
    """The error message if a package source could not be read. Otherwise ""."""

    @property
    def changes(self) -> list[PackageVersion]:
        """The packages whose version has to change."""
        return [package for package in self.versions if package.changes]


Versions = Mapping[str, HostPackages]
"""The packages of each host, by host name."""


def split_package_version(word: str, manager: str) -> tuple[str, str]:
    """Split a package from the inventory into its name and its version. The version is "" if none is given.

    The syntax depends on the package manager: `mesos=1.11.0-2` for apt, and otherwise `mesos-1.11.0-2.el9`.
    """
    if manager == "apt":
        name, _, version = word.partition("=")
        return name, version
    match = re.fullmatch(r"(.+?)-(\d[^-]*(?:-\d[^-]*)?)", word)
    return (match[1], match[2]) if match else (word, "")


def map_packages_to_services(
    cluster: Cluster, host: Host, facts: Facts, *, software: tasks.Stage = SOFTWARE
) -> dict[str, tuple[str, ...]]:
    """Return the names of the services that use each of a host's packages.

    `software` is the setup stage whose packages are examined. The keys of the result are the packages as the inventory
    spells them, so a key may include a version.
    """
    resources = tasks.resources_of(software, cluster, host, facts)
    services: dict[str, tuple[str, ...]] = {}
    for item in resources:
        if isinstance(item, Packages) and item.notify:
            for name in item.names:
                services[name] = item.notify
    return services


def choose_requested_versions(run: Run, chosen_versions: Mapping[str, str]) -> dict[str, dict[str, str]]:
    """Return the version to request for each package, by host and package name.

    `chosen_versions` has the operator's choices, under the keys `mesos` and `zookeeper`. Without a choice, the version
    from the inventory is used. If the inventory has no version either, the result is "", which means the newest. Hosts
    without internet access or without a package manager are left out.
    """
    by_host: dict[str, dict[str, str]] = {}
    for host in run.alive:
        facts = run.facts[host.name]
        if facts.offline or not facts.package_manager:
            continue
        for package, services in map_packages_to_services(run.cluster, host, facts).items():
            name, version = split_package_version(package, facts.package_manager)
            # Every package but ZooKeeper's counts as a package of Mesos. `Role.ZOOKEEPER` equals the string
            # "zookeeper".
            choice_key = Role.ZOOKEEPER if services == ("zookeeper",) else "mesos"
            by_host.setdefault(host.name, {})[name] = chosen_versions.get(choice_key) or version
    return by_host


def query_hosts(run: Run, requested: Mapping[str, Mapping[str, str]]) -> Versions:
    """Ask each host for the installed and the available versions of some packages.

    `requested` has the version to look for, by host and package name. "" means the newest version.
    """
    cluster = run.cluster

    def build_program(host: Host) -> str:
        """Return a shell script that exports the proxy settings, and then runs `package_versions.sh`."""
        wanted_versions = " ".join(f"{name}={version}" for name, version in requested[host.name].items())
        exports = "".join(f"export {name}={sh(value)}\n" for name, value in list_package_manager_variables(cluster))
        variables = {"manager": run.facts[host.name].package_manager, "wanted": wanted_versions}
        return exports + render_script("operations/upgrade/package_versions.sh", variables)

    hosts = [host for host in run.alive if requested.get(host.name)]
    return {
        name: parse_answer(answer) for name, answer in ask(run, "package versions", build_program, hosts=hosts).items()
    }


def parse_answer(answer: PrintedValues) -> HostPackages:
    """Parse the output of `package_versions.sh`.

    Each `version` line has a package's name, its installed version, the wanted version, and all offered versions. The
    wanted version is `-` if the package sources do not have it.
    """
    versions = []
    for name, text in answer.pairs("version"):
        installed, wanted, *offered = text.split()
        wanted = "" if wanted == "-" else wanted
        versions.append(PackageVersion(name=name, installed=installed, wanted=wanted, offered=tuple(offered)))
    besides = tuple(answer.first("besides").split())
    return HostPackages(versions=tuple(versions), also_changed=besides, read_error=answer.first("unread"))


def list_changes_in_stage(stage: str, cluster: Cluster, host: Host, facts: Facts, versions: Versions) -> list[Resource]:
    """Return a list with one resource, which installs the package versions that are due in this stage.

    The services are restarted in stages, such as "zookeeper" and "masters". A package is due in the stage of the first
    service that uses the package. The list is empty if no package is due.
    """
    services_by_package = {}
    for package_spec, notified in map_packages_to_services(cluster, host, facts).items():
        package_name, _ = split_package_version(package_spec, facts.package_manager)
        services_by_package[package_name] = notified
    changing = [
        package for package in versions.get(host.name, HostPackages()).changes if package.name in services_by_package
    ]

    # Find the earliest stage that restarts a service of each package. `COMPONENTS` lists the services in the order of
    # their stages.
    first_stage = {
        package.name: next(
            component.stage for component in COMPONENTS if component.service in services_by_package[package.name]
        )
        for package in changing
    }
    due = [package for package in changing if first_stage[package.name] == stage]
    if not due:
        return []

    return [
        PackageVersions(
            versions=tuple((package.name, package.wanted) for package in due),
            manager=facts.package_manager,
            proxy=list_package_manager_variables(cluster),
            notify=tuple(dict.fromkeys(service for package in due for service in services_by_package[package.name])),
        )
    ]
