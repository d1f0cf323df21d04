"""Decides whether a host's own Java is suitable, and which one ZooKeeper gets otherwise. `system/java` installs it."""

import re

from mesosctl.facts import Facts
from mesosctl.facts.java import find_java_service
from mesosctl.model import Cluster, Host, Role
from mesosctl.tasks.zookeeper.package import choose_tarball

OLDEST_JAVA = 8
OLDEST_JAVA_FOR_DEBIAN = 11
"""Debian's build of Netty, which ZooKeeper needs for TLS, calls methods that Java 8 lacks."""
FEDORA_WITHOUT_JAVA_21 = 45
"""The first release of Fedora that has no package of Java 21."""
_DEBIAN_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


def find_oldest_release(cluster: Cluster, host: Host, facts: Facts) -> int:
    """Return the oldest release of Java that can run the host's services, also with TLS."""
    has_debians_zookeeper = host.has(Role.ZOOKEEPER) and not choose_tarball(cluster, facts)
    return OLDEST_JAVA_FOR_DEBIAN if has_debians_zookeeper else OLDEST_JAVA


def needs_second_java(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether the host has a Java, but one that cannot run the service which is about to be installed."""
    is_new = find_java_service(cluster, host) not in facts.enabled
    is_unsuitable = bool(facts.java.path) and facts.java.release < find_oldest_release(cluster, host, facts)
    return cluster.java.package != "none" and is_new and is_unsuitable


def find_java_home(cluster: Cluster, host: Host, facts: Facts) -> str:
    """Return the folder of the package's Java if ZooKeeper must use it instead of the host's, or else "".

    If the package's folder is unknown, ZooKeeper stays with the second Java that it has.
    """
    in_use = facts.java.zookeeper_home if facts.java.zookeeper_home.startswith("/usr/lib/jvm/") else ""
    if cluster.java.package == "none" or not (in_use or needs_second_java(cluster, host, facts)):
        return ""
    return locate_package(choose_package(cluster, facts), facts) or in_use


def locate_package(package: str, facts: Facts) -> str:
    """Return the folder into which one of the distribution's packages puts Java, or "" for any other package."""
    if package.startswith(("default-jre", "default-jdk")):
        return "/usr/lib/jvm/default-java"
    if (match := re.match(r"openjdk-(\d+)-j", package)) and facts.architecture in _DEBIAN_ARCHITECTURES:
        return f"/usr/lib/jvm/java-{match[1]}-openjdk-{_DEBIAN_ARCHITECTURES[facts.architecture]}"
    if match := re.match(r"java-([\d.]+)-openjdk", package):
        return f"/usr/lib/jvm/jre-{match[1]}-openjdk"
    match = re.match(r"java-\d\d-amazon-corretto", package)
    return f"/usr/lib/jvm/{match[0]}" if match else ""


def choose_package(cluster: Cluster, facts: Facts) -> str:
    """Return the inventory's package of Java, or the default one for `auto`."""
    return choose_default_package(facts) if cluster.java.package == "auto" else cluster.java.package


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
