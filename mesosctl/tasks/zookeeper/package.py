"""Installs the ZooKeeper software, from an OS package or from a release tarball.

If the inventory sets a tarball, that tarball is used. Otherwise, hosts with apt get `libzookeeper-java`, which contains
only the server's jars. The fuller package `zookeeper` is avoided, because it adds its own scripts, users and
alternatives, and installs a desktop Java. The RHEL family has no package, and gets the Apache release that is pinned
here.
"""

from pathlib import Path

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF
from mesosctl.model import Cluster, Host, Role, TlsPhase
from mesosctl.model.distribution import Tarball
from mesosctl.resources.types import Archive, Command, Resource
from mesosctl.tasks.common.packages import make_packages
from mesosctl.tasks.zookeeper import tls, versions

TITLE = "ZooKeeper software"

HOME = "/opt/zookeeper"
RELEASE_HOOK = f"{CONF}/zookeeper-env.sh"
"""The file that adapts the scripts in a release tarball, such as zkServer.sh, to mesosctl's installation.

Those scripts begin by sourcing zookeeper-env.sh in the release's `conf` folder. mesosctl makes that path a link to this
file.
"""
PACKAGE = "libzookeeper-java"
TLS_JARS = ("netty-codec", "netty-resolver", "netty-transport-native-unix-common")
PINNED_VERSION = "3.9.7"
PINNED_SHA256 = "d87db41fc53cf06966497489be6ee604b9bbd5f53871183a252371db75f7617c"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not host.has(Role.ZOOKEEPER):
        return []

    if tarball := choose_tarball(cluster, facts):
        source = locate_tarball(cluster, tarball)
        return [Archive(source=source, sha256=tarball.sha256, path=HOME, notify=("zookeeper",)), _link_release_hook()]

    return [make_packages(cluster, facts, PACKAGE, may_go_early=True, notify=("zookeeper",))]


def _link_release_hook() -> Command:
    """Return the resource that links `RELEASE_HOOK` into the unpacked release, where zkServer.sh looks for the file.

    mesosctl reports it if the files of an unpacked release were edited, but an added link does not count as an edit.
    The link is removed together with the release. If the release has its own zookeeper-env.sh, that file is kept.
    """
    link = f"{HOME}/conf/zookeeper-env.sh"
    return Command(
        name=f"link {link}",
        check=f"[ -L {link} ] || [ -e {link} ]",
        apply=f"umask 022 && mkdir -p {HOME}/conf && ln -s {RELEASE_HOOK} {link}",
    )


def choose_tarball(cluster: Cluster, facts: Facts) -> Tarball | None:
    """Return the tarball to install on a host, or None if the host gets the OS package."""
    if cluster.zookeeper.tarball:
        return cluster.zookeeper.tarball

    has_os_package = facts.package_manager == "apt"
    return None if has_os_package else get_pinned_tarball(cluster)


def get_pinned_tarball(cluster: Cluster) -> Tarball:
    """Return the default release for systems that have no package."""
    path = f"zookeeper-{PINNED_VERSION}/apache-zookeeper-{PINNED_VERSION}-bin.tar.gz"
    return Tarball(f"{cluster.zookeeper.mirror}/{path}", PINNED_SHA256)


def locate_tarball(cluster: Cluster, tarball: Tarball) -> Path:
    """Return the path of a tarball on the machine that runs mesosctl.

    A tarball with an http(s) URL is downloaded before a run begins, to a file that is named after its checksum.
    """
    if tarball.is_remote:
        return cluster.state_dir / "downloads" / tarball.sha256
    return Path(tarball.location)


def locate_faulty_jar(cluster: Cluster, facts: Facts) -> str:
    """Return where the host would have the jar of `versions.LOSES_COMMITS`, or "" if it cannot get that release.

    The launcher looks for this file at each start, because a package's version is unknown before its installation, and
    changes with the system's updates. Other hosts keep their launcher, which spares them a restart.
    """
    jar = f"zookeeper-{versions.LOSES_COMMITS}.jar"
    if choose_tarball(cluster, facts):
        version = versions.get_tarball_version(cluster) if cluster.zookeeper.tarball else PINNED_VERSION
        return f"{HOME}/lib/{jar}" if version in ("", versions.LOSES_COMMITS) else ""

    release = versions.parse_version(facts.os_version)
    is_older = release and release <= versions.OLDER_THAN_3_9_3_UNTIL.get(facts.os_id, ())
    return "" if is_older else f"/usr/share/java/{jar}"


def build_class_path(cluster: Cluster, facts: Facts) -> str:
    """Return the server's class path: the configuration (for logging), then the jars."""
    return ":".join([CONF, *list_jars(cluster, facts, with_tls=tls.get_phase(cluster) is not TlsPhase.OFF)])


def list_jars(cluster: Cluster, facts: Facts, *, with_tls: bool) -> list[str]:
    """Return the entries of a class path for ZooKeeper's server or client.

    The manifest of Debian's jar lists most of the jar's dependencies, but not all. This function adds the missing jars:
    a logging back end (log4j in Debian 12, logback in later releases), the logging API for ZooKeeper 3.4, and the parts
    of Netty that TLS needs.
    """
    if choose_tarball(cluster, facts):
        return [f"{HOME}/lib/*", f"{HOME}/*"]

    jars = ["zookeeper", "slf4j-api", "slf4j-log4j12", "log4j-1.2", "logback-classic", "logback-core"]
    if with_tls:
        jars += TLS_JARS
    return [f"/usr/share/java/{jar}.jar" for jar in jars]
