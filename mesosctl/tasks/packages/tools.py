"""The programs that mesosctl runs on hosts, and that a minimal installation may lack.

Coreutils, sed, grep, awk, bash and systemd's tools are taken for granted: the package managers depend on them. A tool
counts wherever it came from.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.distribution import MesosTarball, Tarball
from mesosctl.resources.types import Packages, Resource
from mesosctl.tasks.common.proxy_url import environment

TITLE = "Tools"


class Tool(NamedTuple):
    """Programs, and their package on the Debian and the RHEL family."""

    programs: tuple[str, ...]
    debian: str
    redhat: str
    suffix: str = ""
    """It is needed only for tarballs whose name ends like this."""
    only_inspects: bool = False
    """Only checks use it. A bundle does not have to contain it."""


TOOLS = (
    Tool(("tar",), "tar", "tar"),
    Tool(("gzip",), "gzip", "gzip"),
    Tool(("find", "xargs"), "findutils", "findutils"),
    Tool(("cmp",), "diffutils", "diffutils"),
    Tool(("su", "setsid", "findmnt", "mountpoint", "nsenter", "unshare"), "util-linux", "util-linux"),
    Tool(("useradd", "groupadd"), "passwd", "shadow-utils"),
    Tool(("xz",), "xz-utils", "xz", suffix=".xz"),
    Tool(("bzip2",), "bzip2", "bzip2", suffix=".bz2"),
    Tool(("ip", "ss"), "iproute2", "iproute", only_inspects=True),
    Tool(("ps", "pgrep"), "procps", "procps-ng", only_inspects=True),
)
PROGRAMS = tuple(program for tool in TOOLS for program in tool.programs)
KEPT = ("findutils", "diffutils", "util-linux")
"""The packages that `reset` leaves, because it needs them itself."""
NOT_IN_MINIMAL = {"debian": ("xz", "bzip2"), "redhat": ("tar", "gzip", "find", "cmp", "xz", "bzip2")}
"""The programs for which a bundle provides, by family."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    names = missing_packages(cluster, facts)
    if not names or not facts.package_manager:
        return []
    return [Packages(names=names, manager=facts.package_manager, proxy=environment(cluster), may_go_early=True)]


def missing_packages(cluster: Cluster, facts: Facts) -> tuple[str, ...]:
    """The packages of the tools that a host needs and lacks."""
    return tuple(
        tool.debian if facts.family == "debian" else tool.redhat
        for tool in TOOLS
        if facts.missing_programs.intersection(tool.programs) and _is_needed(cluster, tool)
    )


def _is_needed(cluster: Cluster, tool: Tool) -> bool:
    if not tool.suffix:
        return not (tool.only_inspects and cluster.bundle)
    mesos = cluster.distribution.file if isinstance(cluster.distribution, MesosTarball) else None
    settings = [getattr(section, key) for section in cluster.own.values() for key in section.__dataclass_fields__]
    return any(
        isinstance(source, Tarball) and source.location.endswith(tool.suffix)
        for source in (cluster.zookeeper.tarball, mesos, *settings)
    )
