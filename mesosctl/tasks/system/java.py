"""Installs a Java runtime on the hosts that run ZooKeeper or Apache's Marathon.

ZooKeeper 3.6 to 3.9 need Java 8 or later. The inventory's `java.package` chooses the package. The value `auto` picks
the default package for the host's operating system, and `none` installs nothing.
"""

from __future__ import annotations

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Packages, Resource
from mesosctl.tasks.common.proxy_url import list_package_manager_variables
from mesosctl.tasks.mesos.python import runs_bundled

TITLE = "Java"

FEDORA_WITHOUT_JAVA_21 = 45
"""The first release of Fedora that has no package of Java 21."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resource that installs Java, or an empty list if the host gets no Java.

    `may_go_early` allows Java to be installed together with the packages of an earlier step, which saves a run of the
    package manager.
    """
    package = cluster.java.package if cluster.java.package != "auto" else choose_default_package(facts)
    if not is_needed(cluster, host, facts) or package == "none" or not facts.package_manager:
        return []
    return [
        Packages(
            names=(package,),
            manager=facts.package_manager,
            proxy=list_package_manager_variables(cluster),
            may_go_early=True,
        )
    ]


def is_needed(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Whether a host needs Java. Marathon needs none if it is mesosctl's own ("bundled") version, which is in
    Python.
    """
    return host.has(Role.ZOOKEEPER) or (host.has(Role.MARATHON) and not runs_bundled(cluster, host, facts))


def choose_default_package(facts: Facts) -> str:
    """Return the name of the headless Java runtime in the host's operating system release."""
    if facts.family != "redhat":
        return "default-jre-headless"
    if facts.os_id == "amzn":
        return "java-17-amazon-corretto-headless"

    release = int(facts.os_version.partition(".")[0] or 0)
    if facts.os_id == "fedora":
        version = "21" if release < FEDORA_WITHOUT_JAVA_21 else "25"
    else:
        version = {7: "1.8.0", 8: "17", 9: "17"}.get(release, "21")
    return f"java-{version}-openjdk-headless"
