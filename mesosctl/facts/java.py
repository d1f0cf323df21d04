"""Facts about the Java that a host already has. `facts/java.sh` collects them on hosts that may need Java."""

import re

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import MesosKind
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class JavaFacts:
    """The host's command `java`. Once the service that needs it is installed, only `check` and `doctor` start it."""

    path: str = ""
    version: str = ""
    """Such as 1.8.0_392 or 17.0.21. It is "" if Java was not started, or has failed with ZooKeeper's options."""
    error: str = ""
    """The first lines that Java has printed, if it has failed."""
    replaceable: str = ""
    """The program that /usr/bin/java leads to, if the installation of another Java may change that link."""
    alternatives: tuple[tuple[str, str], ...] = ()
    """If `update-alternatives` knows that program, the name and target of each command that may change with it."""
    zookeeper_home: str = ""
    """JAVA_HOME in ZooKeeper's java.env."""

    @property
    def release(self) -> int:
        """The major release, such as 8 or 17, or 0 if it is unknown."""
        match = re.match(r"(?:1\.)?(\d+)", self.version)
        return int(match[1]) if match else 0


def find_java_service(cluster: Cluster, host: Host) -> str:
    """Return the first of the host's services that may need Java, or ""."""
    if host.has(Role.ZOOKEEPER):
        return "zookeeper"
    return "marathon" if host.has(Role.MARATHON) and cluster.mesos_kind is not MesosKind.BUNDLED else ""


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    return {"java_service": find_java_service(cluster, host)}


def read(answer: PrintedValues) -> JavaFacts:
    return JavaFacts(
        path=answer.first("java_path"),
        version=answer.first("java_version"),
        error=answer.first("java_error"),
        replaceable=answer.first("java_replaceable"),
        alternatives=tuple(answer.pairs("java_alternative")),
        zookeeper_home=answer.first("java_home"),
    )
