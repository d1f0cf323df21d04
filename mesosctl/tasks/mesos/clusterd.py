"""Support for Clusterd, the maintained fork of Apache Mesos.

This module knows where Clusterd's packages are for each OS, and how to recognize an installed Clusterd. It also has the
agent flags and the cgroup that Clusterd needs in order to run. The other modules of `tasks/mesos` use it when they
install and configure Mesos.
"""

from collections.abc import Iterator

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Clusterd, MesosKind, MesosPackages
from mesosctl.problems import Problem
from mesosctl.resources.types import Directory
from mesosctl.settings.flag_values import uses_cgroup_isolator

SUPPORTED_APT_SYSTEMS = {"debian": ("11", "12"), "ubuntu": ("22.04", "24.04")}
"""The OS releases with apt for which Clusterd's build declares its dependencies."""
_WITHOUT_NSS = ("debian", "13"), ("ubuntu", "24.04"), ("ubuntu", "26.04")
"""The OS releases that no longer have libcurl3-nss."""

_SYSTEMD_FLAGS = {"systemd_enable_support": "false"}
"""Without this flag, Clusterd's agent looks for systemd's cgroup v1 hierarchy, and exits.

The agent needs its systemd support only to let executors outlive it. The agent's systemd unit already ensures that.
"""
_NO_NETWORKS = "/etc/mesos-cni"
"""The path of an empty directory. The flags in `_DOCKER_FLAGS` point here, so that they define no CNI networks."""
_DOCKER_FLAGS = {"network_cni_config_dir": _NO_NETWORKS, "network_cni_plugins_dir": _NO_NETWORKS}
"""Clusterd's Docker executor reads these two flags without checking that they are set, and aborts if they are not."""
_CONTROLLERS = {"cpu": "cpu", "cpuset": "cpuset", "hugetlb": "hugetlb", "io": "io", "mem": "memory", "pids": "pids"}
"""The kernel's cgroup controller for each Mesos isolator `cgroups/NAME`."""


def resolve_packages(source: MesosPackages, facts: Facts) -> MesosPackages:
    """Return Clusterd's package names and repository for the host's OS.

    `source` is the inventory's `distribution`. If it selects other packages than Clusterd's, it is returned unchanged.
    """
    if not isinstance(source, Clusterd):
        return source

    if facts.package_manager == "apt":
        codename = facts.os_codename
        folder = f"Ubuntu/{codename}" if facts.os_id == "ubuntu" else "Debian/"
        name, path = Clusterd.PACKAGE, f"{folder} {codename} main"
    else:
        # Use only the major release, such as 9. On a host that is pinned to a minor release, dnf's variable $releasever
        # would be 9.4, for example.
        name, path = "mesos", f"CentOS/{facts.os_version.partition('.')[0]}/$basearch/"

    repository = source.mirror and f"{source.mirror}/{path}"  # stays unset without a mirror
    return MesosPackages(source.packages or (name,), repository, source.gpg_key)


def list_extra_libraries(facts: Facts) -> tuple[str, ...]:
    """Return the packages that Clusterd needs but does not declare as dependencies.

    The result leaves out the libraries that every build of Mesos needs.
    """
    if facts.package_manager != "apt":
        return ("apr-util",)
    curl = () if (facts.os_id, facts.os_version) in _WITHOUT_NSS else ("libcurl3-nss",)
    # libevent-dev is used because the names of libevent's library packages differ between releases.
    return ("libevent-dev", "libunwind8", *curl)


def is_used_on(cluster: Cluster, facts: Facts) -> bool:
    """Return whether the Mesos on a host is, or will be, Clusterd.

    Clusterd's programs report themselves as Mesos 1.11.0. So a preinstalled Clusterd is recognized by the name of its
    package (`facts.clusterd`).
    """
    return cluster.mesos_kind is MesosKind.CLUSTERD or (cluster.distribution == "preinstalled" and facts.clusterd)


def get_cgroup_path(cluster: Cluster, host: Host) -> str:
    """Return the path of the cgroup that must exist before the agent starts, or "" if the agent needs none.

    Without this cgroup, Clusterd's agent aborts at its first task outside Docker. Any Mesos might turn out to be
    Clusterd, except mesosctl's own ("bundled") implementation. So every agent but the bundled agent gets the cgroup. An
    unused cgroup does no harm.

    With the flag `agent_subsystems`, the agent would create the cgroup itself. But that flag also moves the agent
    out of the cgroup of its systemd unit, so mesosctl sets it only for the releases that need it for `app exec`.
    """
    if cluster.mesos_kind is MesosKind.BUNDLED:
        return ""
    return f"/sys/fs/cgroup/{cluster.agent(host).flags.get('cgroups_root', 'mesos').strip('/')}"


def format_cgroup_controllers(cluster: Cluster, host: Host) -> str:
    """Return the text to write to `cgroup.subtree_control`, such as `+cpu +memory`.

    The text enables the controllers that the agent's isolators need. mesosctl must write the text in the cgroup from
    `get_cgroup_path`, because the agent enables controllers only in that cgroup's children.
    """
    flags = cluster.agent(host).flags
    needed = [controller for isolator, controller in _CONTROLLERS.items() if uses_cgroup_isolator(flags, isolator)]
    return " ".join(f"+{controller}" for controller in needed)


def build_agent_flags(cluster: Cluster) -> dict[str, str]:
    """Return the agent flags that override defaults which do not work in Clusterd.

    The result is empty unless the inventory selects Clusterd.
    """
    return _SYSTEMD_FLAGS | _DOCKER_FLAGS if cluster.mesos_kind is MesosKind.CLUSTERD else {}


def list_directories(cluster: Cluster, host: Host) -> list[Directory]:
    """Return the directory that the CNI flags point to. An agent with those flags does not start without it."""
    return [Directory(path=_NO_NETWORKS)] if host.has(Role.AGENT) and build_agent_flags(cluster) else []


def list_missing_flags(cluster: Cluster, host: Host) -> list[str]:
    """Return the flags that a preinstalled Clusterd needs, and that the inventory does not set."""
    agent = cluster.agent(host)
    needed = _SYSTEMD_FLAGS | (_DOCKER_FLAGS if "docker" in agent.containerizers else {})
    return [flag for flag in needed if flag not in {*build_agent_flags(cluster), *agent.flags}]


def find_refusals(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Problem]:
    """Yield a problem if apt is to install Clusterd, but Clusterd has no known packages for the host's OS release.

    mesosctl would otherwise add an apt source that does not exist, which breaks every `apt-get update` on the host.
    """
    source = cluster.distribution
    uses_default_mirror = isinstance(source, Clusterd) and source.mirror == Clusterd().mirror
    if not uses_default_mirror or facts.package_manager != "apt":
        return

    is_installed = bool(facts.mesos.preinstalled_runtimes.get("mesos-master"))
    if facts.os_version not in SUPPORTED_APT_SYSTEMS.get(facts.os_id, ()) and not is_installed:
        known = " and ".join(
            f"{name.title()} {', '.join(releases)}" for name, releases in SUPPORTED_APT_SYSTEMS.items()
        )
        yield Problem(
            "clusterd-system",
            (host.name,),
            f"no packages of Clusterd are known for {facts.os_id} {facts.os_version}, only for {known}",
            "use one of these systems, or set distribution.mirror to a repository with your own build",
            may_be_accepted=True,
        )
