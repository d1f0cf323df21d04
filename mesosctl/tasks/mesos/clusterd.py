"""Clusterd, the maintained fork of Apache Mesos: its maker's packages for each system, and how it is recognized."""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Clusterd, MesosKind, MesosPackages
from mesosctl.problems import Problem
from mesosctl.resources.types import Directory

SYSTEMS = {"debian": ("11", "12"), "ubuntu": ("22.04", "24.04")}
"""The releases with apt for which Clusterd's build declares dependencies."""
_WITHOUT_NSS = ("debian", "13"), ("ubuntu", "24.04"), ("ubuntu", "26.04")
"""Releases that no longer have curl's library for NSS."""

_FLAGS = {"systemd_enable_support": "false"}
"""Otherwise the agent looks for systemd's hierarchy of cgroup v1, and exits. The unit keeps the executors alive."""
_NO_NETWORKS = "/etc/mesos-cni"
_DOCKER_FLAGS = {"network_cni_config_dir": _NO_NETWORKS, "network_cni_plugins_dir": _NO_NETWORKS}
"""The Docker executor reads both without checking that they are set, which aborts it."""
_CONTROLLERS = {"cpu": "cpu", "cpuset": "cpuset", "hugetlb": "hugetlb", "io": "io", "mem": "memory", "pids": "pids"}
"""The kernel's controller for each isolator."""


def packages_for(source: MesosPackages, facts: Facts) -> MesosPackages:
    """The packages and the repository of a distribution on one system."""
    if not isinstance(source, Clusterd):
        return source
    if facts.package_manager == "apt":
        codename = facts.os_codename
        folder = f"Ubuntu/{codename}" if facts.os_id == "ubuntu" else "Debian/"
        name, path = Clusterd.PACKAGE, f"{folder} {codename} main"
    else:
        # Not $releasever, which has the minor release on hosts that are pinned to one.
        name, path = "mesos", f"CentOS/{facts.os_version.partition('.')[0]}/$basearch/"
    return MesosPackages(source.packages or (name,), source.mirror and f"{source.mirror}/{path}", source.gpg_key)


def libraries(facts: Facts) -> tuple[str, ...]:
    """Packages that Clusterd's own do not depend on, beyond those that every build of Mesos needs."""
    if facts.package_manager != "apt":
        return ("apr-util",)
    curl = () if (facts.os_id, facts.os_version) in _WITHOUT_NSS else ("libcurl3-nss",)
    return ("libevent-dev", "libunwind8", *curl)  # the names of libevent's libraries differ by release


def runs_on(cluster: Cluster, facts: Facts) -> bool:
    """Whether a host's Mesos is or will be Clusterd. Only names tell: the programs say Mesos 1.11.0."""
    return cluster.mesos_kind is MesosKind.CLUSTERD or (cluster.distribution == "preinstalled" and facts.clusterd)


def control_group(cluster: Cluster, host: Host) -> str:
    """The control group without which Clusterd's agent aborts at its first task outside Docker; "" for our own agent.

    Any other may be Clusterd, and an empty group harms none. The agent creates it only with `agent_subsystems`, which
    would also move it out of its unit's group.
    """
    if cluster.mesos_kind is MesosKind.BUNDLED:
        return ""
    return f"/sys/fs/cgroup/{cluster.agent(host).flags.get('cgroups_root', 'mesos').strip('/')}"


def controllers(cluster: Cluster, host: Host) -> str:
    """What the agent's isolators need in `cgroup.subtree_control` of that group. It enables them only further down."""
    isolators = cluster.agent(host).flags.get("isolation", "").split(",")
    needed = (name for isolator, name in _CONTROLLERS.items() if {f"cgroups/{isolator}", "cgroups/all"} & {*isolators})
    return " ".join(f"+{name}" for name in needed)


def agent_flags(cluster: Cluster) -> dict[str, str]:
    """The flags whose defaults do not work; none unless the inventory names Clusterd."""
    return _FLAGS | _DOCKER_FLAGS if cluster.mesos_kind is MesosKind.CLUSTERD else {}


def directories(cluster: Cluster, host: Host) -> list[Directory]:
    """The directory of those flags, without which the agent does not start."""
    return [Directory(path=_NO_NETWORKS)] if host.has(Role.AGENT) and agent_flags(cluster) else []


def missing_flags(cluster: Cluster, host: Host) -> list[str]:
    """Those of the flags that a preinstalled Clusterd needs from the inventory, and does not get."""
    agent = cluster.agent(host)
    needed = _FLAGS | (_DOCKER_FLAGS if "docker" in agent.containerizers else {})
    return [flag for flag in needed if flag not in {*agent_flags(cluster), *agent.flags}]


def refusals(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Problem]:
    """A source of apt that does not exist would break every `apt-get update` on the host."""
    source = cluster.distribution
    if not isinstance(source, Clusterd) or source.mirror != Clusterd().mirror or facts.package_manager != "apt":
        return
    if facts.os_version not in SYSTEMS.get(facts.os_id, ()) and not facts.mesos.present.get("mesos-master"):
        known = " and ".join(f"{name.title()} {', '.join(releases)}" for name, releases in SYSTEMS.items())
        yield Problem(
            "clusterd-system",
            (host.name,),
            f"no packages of Clusterd are known for {facts.os_id} {facts.os_version}, only for {known}",
            "use one of these systems, or set distribution.mirror to a repository with your own build",
            may_be_accepted=True,
        )
