"""Installs the command-line tools that mesosctl runs on hosts and that a minimal installation may lack.

Coreutils, sed, grep, awk, bash and systemd's tools are taken for granted, because the package managers depend on them.
A tool that is already on the host is accepted, however it was installed.
"""

from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.distribution import MesosTarball, Tarball
from mesosctl.resources.types import Resource
from mesosctl.tasks.common.packages import make_packages

TITLE = "Tools"


class Tool(NamedTuple):
    """Some programs, and the package that has them on the Debian family and on the RHEL family."""

    programs: tuple[str, ...]
    debian: str
    redhat: str
    suffix: str = ""
    """If set, the tool is needed only if the inventory names a tarball with this suffix."""
    is_optional: bool = False
    """Whether a cluster with a bundle goes without the tool, because such a cluster usually works without it."""


TOOLS = (
    Tool(("tar",), "tar", "tar"),
    Tool(("gzip",), "gzip", "gzip"),
    Tool(("find", "xargs"), "findutils", "findutils"),
    Tool(("cmp",), "diffutils", "diffutils"),
    Tool(("su", "setsid", "findmnt", "mountpoint", "nsenter", "unshare"), "util-linux", "util-linux"),
    Tool(("useradd", "groupadd"), "passwd", "shadow-utils"),
    Tool(("xz",), "xz-utils", "xz", suffix=".xz"),
    Tool(("bzip2",), "bzip2", "bzip2", suffix=".bz2"),
    Tool(("ip", "ss"), "iproute2", "iproute", is_optional=True),
    Tool(("ps", "pgrep"), "procps", "procps-ng", is_optional=True),
    # Downloads of tasks' files need the public CAs, which Debian's Python only recommends. dnf depends on them.
    Tool(("update-ca-certificates",), "ca-certificates", "", is_optional=True),
)
PROGRAMS = tuple(program for tool in TOOLS for program in tool.programs)
KEPT_ON_RESET = ("findutils", "diffutils", "util-linux")
"""The packages that `mesosctl reset` does not uninstall, because the reset itself needs them on the host."""
NOT_IN_MINIMAL = {"debian": ("xz", "bzip2"), "redhat": ("tar", "gzip", "find", "cmp", "xz", "bzip2")}
"""By OS family, the programs that a minimal installation is assumed to lack. A bundle includes their packages."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the packages of the missing tools, or nothing if no tool is missing."""
    names = missing_packages(cluster, facts)
    if not names or not facts.package_manager:
        return []
    return [make_packages(cluster, facts, *names, may_go_early=True)]


def missing_packages(cluster: Cluster, facts: Facts) -> tuple[str, ...]:
    """Return the packages of the tools that a host needs and lacks."""
    packages: list[str] = []
    for tool in TOOLS:
        is_missing = bool(facts.missing_programs.intersection(tool.programs))
        if is_missing and _is_needed(cluster, tool):
            packages.append(tool.debian if facts.family == "debian" else tool.redhat)
    return tuple(filter(None, packages))


def _is_needed(cluster: Cluster, tool: Tool) -> bool:
    if not tool.suffix:
        return not (tool.is_optional and cluster.bundle)

    # A decompressor is needed only if a tarball somewhere in the inventory has its suffix.
    mesos_tarball = cluster.distribution.file if isinstance(cluster.distribution, MesosTarball) else None
    # Any value in the optional components' sections may be a tarball.
    section_values = [getattr(section, key) for section in cluster.own.values() for key in section.__dataclass_fields__]
    return any(
        isinstance(source, Tarball) and source.location.endswith(tool.suffix)
        for source in (cluster.zookeeper.tarball, mesos_tarball, *section_values)
    )
