"""Installs a Java runtime on the hosts that run ZooKeeper or Apache's Marathon.

The inventory's `java.package` chooses the package, and `none` installs nothing. With `auto`, a host keeps its own Java
if that is suitable, and otherwise gets its system's default package. Beside an unsuitable Java, ZooKeeper starts the
package's by its path.
"""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.java import find_java_service
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.resources.types import Resource
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.mesos.python import runs_bundled
from mesosctl.tasks.zookeeper.java import choose_package, find_java_home, find_oldest_release, needs_second_java
from mesosctl.templates.filters import sh

TITLE = "Java"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resource that installs Java, or an empty list if the host gets no Java."""
    package = _choose_package(cluster, host, facts)
    if not is_needed(cluster, host, facts) or package == "none" or not facts.package_manager:
        return []
    return [make_packages(cluster, facts, package, may_go_early=True)]


def _choose_package(cluster: Cluster, host: Host, facts: Facts) -> str:
    """Return the package that a host must have, or `none`."""
    package = choose_package(cluster, facts)
    if cluster.java.package != "auto" or not facts.java.path or find_java_home(cluster, host, facts):
        return package
    # A package that is there stays among the resources, so that `reset` and `upgrade` know it.
    return package if package in facts.mesos.own_packages or package in facts.installed_packages else "none"


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to install a second Java if the host's other programs would then get it as `java`."""
    for name, host_facts in facts.items():
        host, java = cluster.host(name), host_facts.java
        if not (
            java.replaceable and is_needed(cluster, host, host_facts) and needs_second_java(cluster, host, host_facts)
        ):
            continue

        links = java.alternatives or [("java", java.replaceable)]
        command = "; ".join(f"sudo update-alternatives --set {link} {sh(target)}" for link, target in links)
        if not java.alternatives:
            command = f"sudo update-alternatives --install /usr/bin/java java {sh(java.replaceable)} 1; {command}"
        fix = f"to keep it for the other programs, run on the host: `{command}`"
        if not find_java_home(cluster, host, host_facts):
            fix = "set java.package to auto or to one of the distribution's OpenJDK packages, whose folders are known"

        fault = f"is version {java.release}" if java.release else f"fails to start ({java.error or 'no message'})"
        yield Problem(
            "java-replaced",
            (name,),
            f"{find_java_service(cluster, host)} needs Java {find_oldest_release(cluster, host, host_facts)} or later "
            f"here, and the host's {fault}. Installing {choose_package(cluster, host_facts)} could replace "
            "/usr/bin/java for all programs",
            fix,
            may_be_accepted=True,
        )


def is_needed(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Whether a host needs Java. Marathon needs none if it is mesosctl's own ("bundled") version, which is in
    Python.
    """
    return host.has(Role.ZOOKEEPER) or (host.has(Role.MARATHON) and not runs_bundled(cluster, host, facts))
