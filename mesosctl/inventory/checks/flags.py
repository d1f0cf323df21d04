"""Checks the flags of Mesos and Marathon, and the options that only some distributions support."""

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
lazy import json

from mesosctl.errors import Severity
from mesosctl.inventory.checks.roles import list_role_keys
from mesosctl.model import DeclaredCluster, Role
from mesosctl.model.distribution import Capability, Clusterd, MesosKind
from mesosctl.model.proxy import Audience
from mesosctl.settings.flag_values import (
    CLUSTERD_FLAGS,
    HEADROOM,
    ISOLATORS,
    exceeds_whole_disk,
    find_unsupported_flags,
    load_marathon_flags,
    parse_duration_seconds,
    uses_cgroup_isolator,
)
from mesosctl.settings.problem import find_closest_match
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.support.addresses import is_loopback

_PER_HOST_FLAGS = ("advertise_ip", "hostname", "ip", "ip6")
"""Flags that must differ from host to host."""


def collect_agent_flags(cluster: DeclaredCluster) -> dict[KeyPath, dict[str, str]]:
    """Return the agents' flags, grouped by the path of the inventory section that sets them."""
    sections: dict[KeyPath, dict[str, str]] = {("mesos", "agent"): dict(cluster.mesos.agent.flags)}
    for host in cluster.hosts:
        for flag, value in host.flags.items():
            section = host.origin("flags", flag)[:-2]  # The key's path is (*section, "flags", flag).
            sections.setdefault(section, {})[flag] = value
    return sections


def check_per_host_flags(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report a flag that must differ between hosts, such as `ip`, if it is set for several masters or agents."""
    for program, role, flags in (
        ("master", Role.MASTER, cluster.mesos.master.flags),
        ("agent", Role.AGENT, cluster.mesos.agent.flags),
    ):
        if len(cluster.with_role(role)) < 2:
            continue
        for flag in _PER_HOST_FLAGS:
            if flag in flags:
                message = f"every {program} would have the same `{flag}`"
                reader.report_at_path(
                    ("mesos", program, "flags", flag), message, involved=list_role_keys(cluster.hosts)
                )

    # The same mistake is possible in `host_settings`, where one section can apply to a named set of hosts.
    key_paths = [host.origin("flags", flag) for host in cluster.hosts for flag in _PER_HOST_FLAGS if flag in host.flags]
    for path, host_count in Counter(key_paths).items():
        if host_count > 1:
            reader.report_at_path(path, f"every agent of this set would have the same `{path[-1]}`")


def check_clusterd(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report two mistakes about Clusterd.

    One is a `mesos.prefix` that does not suit Clusterd's packages. The other is a flag that only Clusterd has, in a
    cluster with the bundled runtime.
    """
    distribution = cluster.distribution
    if isinstance(distribution, Clusterd) and cluster.mesos.prefix != distribution.PREFIX:
        message = f"Clusterd's packages install to {distribution.PREFIX}"
        reader.report_at_path(("mesos", "prefix"), message, involved=(("distribution",),), expected="no mesos.prefix")

    # `KNOWN_FLAGS` means that mesosctl knows all flags of the distribution, which is only true of the bundled runtime.
    if not cluster.can(Capability.KNOWN_FLAGS):
        # Any other distribution, such as a tarball or a preinstalled Mesos, may in fact be Clusterd.
        return
    for section, flags in ((("mesos", "master"), cluster.mesos.master.flags), *collect_agent_flags(cluster).items()):
        for flag in (flag for flag in flags if flag in CLUSTERD_FLAGS):
            reader.report_at_path(
                (*section, "flags", flag),
                f"only Clusterd has the flag `{flag}`",
                involved=(("distribution",),),
                expected="no such flag, or `distribution: clusterd`",
            )


def check_clusterd_memory_isolator(
    cluster: DeclaredCluster, section: KeyPath, flags: Mapping[str, str], reader: SettingsReader
) -> None:
    """Warn that Clusterd's memory isolator rejects every container that shares the cgroup of another one.

    This fault is in Clusterd 0.9.0, and in the sources of 0.10.0. Command apps and Docker apps still run.
    """
    if cluster.mesos_kind is MesosKind.CLUSTERD and uses_cgroup_isolator(flags, "mem"):
        reader.report_at_path(
            (*section, "flags", "isolation"),
            "when Clusterd limits the memory of commands, pods cannot start, and `app exec` works only in Docker apps",
            severity=Severity.WARNING,
            involved=(("distribution",),),
            expected="isolation without cgroups/mem if you need these; Docker apps have a memory limit anyway",
        )


def check_marathon_flags(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report unknown flags, because the bundled Marathon would refuse to start with them.

    The Marathon of another distribution is not checked, because it may have flags that mesosctl does not know.
    """
    if not cluster.can(Capability.KNOWN_FLAGS):
        return
    known = load_marathon_flags()
    for flag in cluster.marathon.flags:
        if flag not in known:
            path = ("marathon", "flags", flag)
            near = find_closest_match(flag, known)
            reader.report_at_path(
                path, f"Marathon has no flag `{flag}`", involved=(("distribution",),), suggestion=near
            )


def check_isolators(cluster: DeclaredCluster, section: KeyPath, flags: dict[str, str], reader: SettingsReader) -> None:
    """Report unknown names in the agents' flag `isolation`.

    Nothing is checked if Mesos modules may add isolators, or if the flag has the form `file://PATH`.
    """
    value = flags.get("isolation", "")
    has_modules = cluster.can(Capability.MODULES) and ("modules" in flags or "modules_dir" in flags)
    if has_modules or value.startswith("file://"):
        return
    for name in filter(None, (part.strip() for part in value.split(","))):
        if name not in ISOLATORS:
            near = find_closest_match(name, ISOLATORS)
            path = (*section, "flags", "isolation")
            reader.report_at_path(path, f"unknown isolator `{name}`", expected=f"for instance {near}" if near else "")


def check_ignored_flags(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Refuse flags that the bundled runtime accepts but ignores."""
    if not cluster.can(Capability.KNOWN_FLAGS):
        return
    for program, section, flags in (
        ("master", ("mesos", "master"), cluster.mesos.master.flags),
        *(("agent", section, flags) for section, flags in collect_agent_flags(cluster).items()),
        ("marathon", ("marathon",), cluster.marathon.flags),
    ):
        for flag, subject, reason in find_unsupported_flags(program, flags):
            message = f"the bundled runtime ignores {subject}: {reason}"
            path = (*section, "flags", flag)
            reader.refuse_at_path(path, message, involved=(("distribution",),), expected=f"no {subject}")


def check_task_variables(
    cluster: DeclaredCluster, section: KeyPath, flags: dict[str, str], reader: SettingsReader
) -> None:
    """Refuse the agents' flag `executor_environment_variables` unless it is a JSON object of strings."""
    flag = "executor_environment_variables"
    text = flags.get(flag)
    if text is None or not cluster.can(Capability.KNOWN_FLAGS) or text.startswith("file://"):
        return

    with suppress(ValueError):
        variables = json.loads(text)
        if isinstance(variables, dict) and all(isinstance(value, str) for value in variables.values()):
            return
    reader.refuse_at_path(
        (*section, "flags", flag),
        f"agents ignore `{flag}`, because it is not a JSON object of strings",
        involved=(("distribution",),),
        expected="""for instance '{"DATACENTER": "fra1"}'""",
    )


def check_disk_headroom(section: KeyPath, flags: Mapping[str, str], reader: SettingsReader) -> None:
    if exceeds_whole_disk(flags.get(HEADROOM, "")):
        reader.refuse_at_path(
            (*section, "flags", HEADROOM),
            f"`{HEADROOM}` is more than the whole disk, so agents delete the logs of ended tasks at once",
            expected="a fraction, such as 0.1 for 10 %",
        )


def check_bundled_runtime_options(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Refuse options that only the bundled runtime has, if they are turned on for another distribution."""

    def refuse(key: str, reason: str, expected: str = "no such key, or the bundled runtime") -> None:
        message = f"`{key}` has no effect: {reason}"
        reader.refuse_at_path(tuple(key.split(".")), message, involved=(("distribution",),), expected=expected)

    if parse_duration_seconds(cluster.volume_retention or "") and not cluster.can(Capability.TRASH):
        refuse("volume_retention", "only the bundled agent has a trash, others delete volumes immediately")
    if cluster.tasks.has_limits and not cluster.can(Capability.TASK_LIMITS):
        expected = "the flags isolation and container_logger in mesos.agent.flags instead"
        refuse("tasks", "only the bundled agent has these settings", expected)
    if cluster.mesos.quick_detection and not cluster.can(Capability.QUICK_DETECTION):
        refuse("mesos.quick_detection", "only the bundled master has it")
    if cluster.docker.live_restore and not cluster.can(Capability.DOCKER_RESTART):
        refuse("docker.live_restore", "only the bundled agent's tasks survive a restart of Docker")


def check_container_proxy(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report the keys that give tasks the proxy, if tasks would not get it, or could not reach it."""
    if cluster.proxy.credentials_for == Audience.TASKS and not cluster.can(Capability.CONTAINER_PROXY):
        message = "only the bundled agent passes the proxy to tasks; use `everyone`, or set each app's variables"
        reader.report_at_path(("proxy", "credentials_for"), message, involved=(("distribution",),))
    if not cluster.proxy.tools.containers:
        return

    path = ("proxy", "tools", "containers")
    if not cluster.can(Capability.CONTAINER_PROXY):
        message = "only the bundled agent passes the proxy to Docker tasks; set the variables in each app's `env`"
        reader.report_at_path(path, message, involved=(("distribution",),))
    elif loopback := next(filter(is_loopback, cluster.proxy.servers), None):
        reader.report_at_path(
            path,
            f"containers on a bridge network cannot reach a proxy at {loopback}, which is their own address there",
            severity=Severity.WARNING,
            expected="a proxy or relay that listens on an address of the hosts' network (see `mesosctl explain "
            "docs/proxy.md`)",
        )
