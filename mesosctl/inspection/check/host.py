"""Checks the properties of a single host, for `mesosctl check`: its system, software, memory and disks."""

import time
from collections.abc import Iterator

from mesosctl.engine.lock_holder import UNLOCK_ADVICE
from mesosctl.inspection.check import HostView
from mesosctl.inspection.check.memory import check_memory
from mesosctl.model import Role, TlsPhase
from mesosctl.model.distribution import Capability
from mesosctl.problems import Problem
from mesosctl.tasks import selinux
from mesosctl.tasks.docker import engine as docker
from mesosctl.tasks.docker import registries
from mesosctl.tasks.docker import repository as docker_repository
from mesosctl.tasks.mesos import clusterd, interpreter
from mesosctl.tasks.mesos.python import choose_python, find_python_warning, runs_bundled
from mesosctl.tasks.packages import tools
from mesosctl.tasks.system import java
from mesosctl.tasks.zookeeper.java import OLDEST_JAVA, find_java_home, find_oldest_release
from mesosctl.tasks.zookeeper.tls import get_phase

DISK_ERROR_BELOW_MB = 500
"""With less free space than this, packages cannot be installed, and services that store data soon fail."""
DISK_WARNING_BELOW_MB = 2048
"""Less free space than this gets a warning."""
HARDENING = {
    "fapolicyd": (
        "fapolicyd is running, and by default denies programs and libraries that no rpm installed",
        "add rules to /etc/fapolicyd/rules.d that allow /opt/mesos, /opt/zookeeper and the agents' sandboxes",
    ),
    "fips": (
        "FIPS mode is on, in which mesosctl is not tested and its cryptography is not validated, and sshd refuses the "
        "operator's and the nodes' SSH keys, which are Ed25519",
        "keep logging in with an RSA or ECDSA key of your own (ssh.key), and try one host first, with mesosctl verify",
    ),
}
"""The warning and the advice for each hardening feature of a host that can interfere with mesosctl."""


def check_host(view: HostView) -> Iterator[Problem]:
    """Yield the result of each check in this module, except `check_cgroups`, which is run separately."""
    for check in (
        _check_lock,
        _check_os,
        _check_tools,
        _check_hardening,
        _check_python,
        _check_java,
        _check_docker,
        check_memory,
        _check_disk,
        _check_selinux,
    ):
        yield check(view)


def _check_lock(view: HostView) -> Problem:
    """Warn if another run of mesosctl currently holds the host's lock."""
    # `facts.lock` is the line `RUN MACHINE EXPIRY PID OWNER`, or "" if the host is not locked. The padding fills in
    # missing fields. EXPIRY is a Unix time on the host's clock, so `now` must be the host's time too.
    run, _, expiry, _, owner = [*view.facts.lock.split(" ", 4), "", "", "", "", ""][:5]
    now = time.time() + view.facts.clock  # `clock` is the offset of the host's clock
    if expiry.isdecimal() and int(expiry) > now:
        message = f"{owner} is working on it (run {run}), for at most another {int(expiry) - now:.0f} seconds"
        return view.warning("lock", message, UNLOCK_ADVICE)
    return view.ok(
        "lock", f"left by {owner} (run {run}), and expired: the next run will take it over" if run else "free"
    )


def _check_os(view: HostView) -> Problem:
    """Check that the operating system is of the Debian or RHEL family, and has a package manager that can work."""
    facts = view.facts
    name = f"{facts.os_id} {facts.os_version}".strip() or "an unknown system"

    if not facts.family:
        return view.error(
            "os",
            f"{name} belongs to neither the Debian nor the RHEL family",
            "install a supported system, or remove the host from the inventory",
        )
    if not facts.package_manager:
        return view.error("os", f"{name} has no apt, dnf or yum", "install the package manager of the distribution")

    if (facts.os_id, facts.os_version.partition(".")[0]) == ("centos", "7"):
        return view.warning(
            "os",
            f"{name} no longer gets updates, and the mirrors in its stock repository files are gone",
            "if packages cannot be downloaded, set baseurl in /etc/yum.repos.d to CentOS's vault or a copy of it",
        )
    return view.ok("os", f"{name}, {facts.package_manager}, {facts.init}, {facts.architecture}")


def _check_tools(view: HostView) -> Problem:
    if missing := tools.missing_packages(view.cluster, view.facts):
        fix = "bootstrap or `mesosctl check --fix` will install what is missing"
        return view.warning("tools", f"not installed yet: {', '.join(missing)}", fix)
    return view.ok("tools", "installed")


def _check_hardening(view: HostView) -> Problem:
    active = [advice for name, advice in HARDENING.items() if name in view.facts.hardening]
    if not active:
        return view.ok("hardening", "neither fapolicyd nor FIPS mode is on")
    messages, fixes = zip(*active, strict=True)
    return view.warning("hardening", "; ".join(messages), "; ".join(fixes))


def _check_python(view: HostView) -> Problem:
    """Check that a host which runs the bundled programs has a suitable Python, or that such a Python can be
    installed.
    """
    python = choose_python(view.facts)
    if not runs_bundled(view.cluster, view.host, view.facts):
        return view.ok("python", f"{view.facts.python or 'none'}, not needed")
    if not python:
        return view.error(
            "python",
            f"the host has {view.facts.python or 'no complete Python'}, but the runtime needs 3.11 or newer",
            "install one as python3.11, python3.12 or later, or set another distribution in the inventory",
        )

    if view.facts.replaced_python:
        failure = interpreter.describe_replaced_python(view.facts.replaced_python)
        return view.error("python", failure.text, failure.fix)

    version = dict(view.facts.pythons).get(python.path)
    if not version:
        fix = "bootstrap or `mesosctl check --fix` will install it"
        return view.warning("python", f"{python.path.rpartition('/')[2]} is not installed yet", fix)
    if drawback := find_python_warning(view.facts):
        message, fix = drawback
        return view.warning("python", message, fix)
    return view.ok("python", version if python.belongs_to_os else f"{version} at {python.path}")


def _check_java(view: HostView) -> Problem:
    """Check that a host which needs Java has a recent enough version, or that `bootstrap` will install Java."""
    cluster, own_java = view.cluster, view.facts.java
    package = cluster.java.package
    if not java.is_needed(cluster, view.host, view.facts):
        return view.ok("java", "not needed")
    if home := find_java_home(cluster, view.host, view.facts):
        return view.ok("java", f"{home}, beside the host's own")

    has_tls = get_phase(cluster) is not TlsPhase.OFF
    oldest = find_oldest_release(cluster, view.host, view.facts) if has_tls else OLDEST_JAVA
    if own_java.version and own_java.release < oldest:
        return view.error("java", f"Java {own_java.version} is too old", f"install Java {oldest} or later as `java`")
    if own_java.version:
        return view.ok("java", own_java.version)
    if own_java.path:
        return view.warning(
            "java", f"{own_java.path} does not start with ZooKeeper's options", "reinstall or update it"
        )
    if package == "none":
        return view.error(
            "java", "Java is not installed, and java.package is none", "install Java, or set java.package: auto"
        )
    return view.ok("java", "will be installed")


def _check_docker(view: HostView) -> Problem:
    """Check that an agent which runs Docker tasks has a Docker engine, or that `bootstrap` will install an engine.

    This check also warns about Docker versions that ignore a private registry's CA when they request a login token.
    """
    runs_containers = "docker" in view.cluster.agent(view.host).containerizers
    if not view.host.has(Role.AGENT):
        return view.ok("docker", "not needed")

    engine = view.facts.docker_engine
    installs_docker = docker_repository.choose_engine_source(view.cluster, view.facts) != "none"
    if untrusted_registries := registries.find_registries_untrusted_for_tokens(view.cluster, engine):
        return view.warning(
            "docker",
            f"Docker {engine.version} ignores docker.authorities when it asks for a token, so pulls from "
            f"{', '.join(untrusted_registries)} may fail with an unknown authority; Harbor and GitLab use tokens",
            "update Docker to 29.5 or later; or add the registry's CA certificate to proxy.ca, which the whole host "
            "trusts",
        )

    reported_engine = view.facts.docker or (engine.description if engine.path else "")
    if engine_description := docker.describe_existing_engine(view.cluster, view.facts) or reported_engine:
        will_start = installs_docker and engine.path and not engine.running
        return view.ok(
            "docker",
            f"{engine_description}; it is stopped, and bootstrap will start it" if will_start else engine_description,
        )

    if installs_docker:
        return view.ok("docker", "will be installed")
    if not runs_containers:
        return view.ok("docker", "not wanted")
    return view.error(
        "docker",
        "Docker is not installed and docker.source is none, but the agent is configured to run Docker containers",
        "install Docker, set docker.source, or remove docker from mesos.agent.containerizers",
    )


def _check_disk(view: HostView) -> Problem:
    """Check the free space in the directories that the cluster uses.

    If some directories have too little space, the message lists only those directories.
    """
    free = view.facts.disk_free_mb
    if not free:
        return view.warning("disk", "the host does not report its free space", "check it with df")

    too_small = {path: size for path, size in free.items() if size < DISK_WARNING_BELOW_MB}
    text = ", ".join(f"{size} MB free in {path}" for path, size in (too_small or free).items())
    if not too_small:
        return view.ok("disk", text)

    fix = f"free {DISK_WARNING_BELOW_MB} MB for packages, data and logs, or use a larger disk"
    if min(too_small.values()) < DISK_ERROR_BELOW_MB:
        return view.error("disk", f"{text}: too little to install anything, or to keep data", fix)
    return view.warning("disk", text, fix)


def check_cgroups(view: HostView) -> Problem:
    """Check that the host has the control groups that its agent needs.

    Clusterd needs cgroup v2 and certain flags. Apache Mesos needs v1, unless it is set up to use no control groups. The
    bundled agent works with either version, but needs the memory controller to enforce memory limits.
    """
    cgroup_version, agent = view.facts.cgroup, view.cluster.agent(view.host)
    # Only the bundled agent has the capability ANY_CGROUP_VERSION.
    has_apache_or_clusterd_agent = view.host.has(Role.AGENT) and not view.cluster.can(Capability.ANY_CGROUP_VERSION)
    without_cgroups = agent.containerizers == ("mesos",) and agent.flags.get("systemd_enable_support") == "false"
    is_clusterd = has_apache_or_clusterd_agent and clusterd.is_used_on(view.cluster, view.facts)

    if is_clusterd and cgroup_version in ("v1", "hybrid"):
        return view.warning(
            "cgroups",
            f"the control groups are {cgroup_version}, and Clusterd requires cgroup v2 since its release 0.6.0",
            "boot with the kernel argument systemd.unified_cgroup_hierarchy=1, unless your release supports cgroup v1",
        )
    if is_clusterd and (missing := clusterd.list_missing_flags(view.cluster, view.host)):
        return view.warning(
            "cgroups",
            f"Clusterd's agent or its Docker tasks fail with the defaults of {', '.join(missing)}",
            "set `distribution: {name: clusterd, mirror: none}`, which sets these flags",
        )

    needs_cgroup_v1 = has_apache_or_clusterd_agent and not is_clusterd and not without_cgroups
    if cgroup_version == "v2" and needs_cgroup_v1:
        return view.error(
            "cgroups",
            "there is only cgroup v2, and with these settings the agent of Apache Mesos needs cgroup v1 to start",
            "boot with the kernel argument systemd.unified_cgroup_hierarchy=0 (systemd 256 and newer also want "
            "SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1, and systemd 258 has no cgroup v1). Or give up Docker apps: "
            "set mesos.agent.containerizers to [mesos] and the agent's flag systemd_enable_support to false. Clusterd "
            "runs Docker apps on cgroup v2: distribution: clusterd",
        )

    enforces_mem = view.host.has(Role.AGENT) and not has_apache_or_clusterd_agent and view.cluster.tasks.enforce_mem
    if cgroup_version and enforces_mem and not view.facts.memory_cgroup:
        return view.warning(
            "cgroups",
            "the memory controller is missing or read-only, so `tasks.enforce_mem` has no effect on this host",
            "boot with the kernel argument cgroup_enable=memory; in a container, make /sys/fs/cgroup writable",
        )

    if cgroup_version or not view.host.has(Role.AGENT):
        return view.ok("cgroups", cgroup_version or "not needed")
    return view.error(
        "cgroups",
        "no control groups are mounted at /sys/fs/cgroup",
        "mount them: agents and Docker need them to limit tasks",
    )


def _check_selinux(view: HostView) -> Problem:
    """Warn if the host's SELinux mode differs from the mode in the inventory.

    There is no warning on a host where mesosctl does not manage the mode.
    """
    current, declared = view.facts.selinux, view.cluster.selinux
    if selinux.is_left_alone(view.cluster, view.facts) or current == declared:
        return view.ok("selinux", current)
    if "disabled" in (current, declared):
        return view.warning("selinux", f"{current}; {declared} needs a reboot", "reboot after mesosctl selinux set")
    return view.warning("selinux", f"{current}, not {declared}", "bootstrap or `mesosctl check --fix` will set it")
