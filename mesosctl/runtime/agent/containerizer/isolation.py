"""Creates the isolators of the mesos containerizer from the agent's flags.

An isolator adds one kind of limit or separation to tasks that run as plain processes (see `base.py`). Some are always
used, some are listed in `--isolation`, and some follow from other flags.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator
from contextlib import suppress

from mesosctl.runtime.agent.containerizer.base import Isolator
from mesosctl.runtime.agent.containerizer.cgroup_isolators import (
    CpuIsolator,
    MemoryIsolator,
    PidsIsolator,
    ProcessTracker,
)
from mesosctl.runtime.agent.containerizer.cgroups import (
    ContainerGroups,
    Hierarchy,
    find_host_hierarchies,
    find_tracking_hierarchy,
)
from mesosctl.runtime.agent.containerizer.disk import DiskIsolator
from mesosctl.runtime.agent.containerizer.posix import (
    NamesIsolator,
    PidNamespaceIsolator,
    PrivilegesIsolator,
    RlimitsIsolator,
    VolumesIsolator,
)
from mesosctl.runtime.agent.secret_files import SecretFiles
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.agent_ignored import IGNORED_ISOLATORS
from mesosctl.runtime.process.spawn import may_join, may_unshare

log = logging.getLogger(__name__)

_TEST_GROUP = "trial"
"""The name of a temporary cgroup that tests whether the agent can put processes into cgroups."""
_ALIASES = {
    "process": ("posix/cpu", "posix/mem"),
    "posix": ("posix/cpu", "posix/mem"),
    "cgroups": ("cgroups/cpu", "cgroups/mem"),
    "cgroups/all": ("cgroups/cpu", "cgroups/mem", "cgroups/pids"),
    "posix/disk": ("disk/du",),
}
_ALWAYS_ACTIVE = {
    "environment_secret",
    "filesystem/linux",
    "filesystem/posix",
    "posix/cpu",
    "posix/mem",
    "posix/rlimits",
    "volume/host_path",
    "volume/sandbox_path",
    "volume/secret",
}
"""The isolators that are active whether or not `--isolation` lists them.

posix/cpu and posix/mem only measure usage. The remaining isolators take effect when a container asks for their feature,
such as a secret volume.
"""


def make_isolators(flags: AgentFlags) -> list[Isolator]:
    """Return the isolators, in the order in which they prepare a container.

    Raises ValueError if `--isolation` lists an isolator that does not exist or cannot work on this host.
    """
    names = _parse_isolator_names(flags.isolation)
    return [
        RlimitsIsolator(),
        PrivilegesIsolator(flags.confines),
        # This isolator mounts /etc/resolv.conf for service discovery. It must come before `VolumesIsolator`, so that a
        # task's volume can replace that file.
        NamesIsolator(),
        VolumesIsolator(SecretFiles(flags.work_dir, flags.runtime_dir)),
        *_make_process_tracker(flags),
        *_make_listed_isolators(names, flags),
        *_make_implied_isolators(names, flags),
    ]


def _parse_isolator_names(flag: str) -> list[str]:
    """Return the names in `--isolation`, with aliases expanded and without duplicates."""
    names: list[str] = []
    for written in (part.strip() for part in flag.split(",")):
        for name in _ALIASES.get(written, (written,)):
            if name and name not in names:
                names.append(name)
    return names


def _make_listed_isolators(names: list[str], flags: AgentFlags) -> Iterator[Isolator]:
    """Yield the isolators that `--isolation` lists. Raises ValueError for an unknown name.

    `IGNORED_ISOLATORS` are isolators of Apache Mesos that the flag may list, but that have no effect here.
    """
    for name in names:
        if name.startswith("cgroups/") and name not in IGNORED_ISOLATORS:
            yield _make_cgroup_isolator(name, flags)
        elif name == "namespaces/pid":
            if may_unshare():
                yield PidNamespaceIsolator()
            else:
                log.warning("Containers share the host's process ids: creating namespaces is not permitted here")
        elif name == "disk/du":
            yield DiskIsolator(flags.container_disk_watch_interval, enforce=flags.enforce_container_disk_quota)
        elif name not in _ALWAYS_ACTIVE and name not in IGNORED_ISOLATORS:
            raise ValueError(f"Unknown or unsupported isolator '{name}'")


def _make_implied_isolators(names: list[str], flags: AgentFlags) -> Iterator[Isolator]:
    """Yield the cgroup isolators that other flags need, such as cgroups/mem for `--enforce_container_mem`.

    An isolator that `--isolation` lists (in `names`) is not yielded again. If an isolator cannot work on this host, the
    agent logs a warning and starts without it.
    """
    for name, is_wanted, limited_resource in (
        ("cgroups/cpu", flags.enforce_container_cpus, "CPU time"),
        ("cgroups/mem", flags.enforce_container_mem, "memory"),
        ("cgroups/pids", flags.task_process_limit, "number of processes"),
    ):
        if is_wanted and name not in names:
            try:
                yield _make_cgroup_isolator(name, flags)
            except ValueError as error:
                log.warning("The %s of tasks outside Docker is not limited: %s", limited_resource, error)


def _make_process_tracker(flags: AgentFlags) -> list[Isolator]:
    """Return a list with a `ProcessTracker`, or an empty list if this agent cannot put processes into cgroups.

    The tracker sets no limits. It gives each container a cgroup, so that all the container's processes can be found.
    """
    with suppress(OSError):
        if os.geteuid() == 0 and (hierarchy := find_tracking_hierarchy(flags.cgroups_hierarchy)):
            groups = _make_groups(hierarchy, controller=None, flags=flags)
            groups.create(_TEST_GROUP)
            can_join_cgroups = may_join(str(groups.path(_TEST_GROUP)))
            groups.remove(_TEST_GROUP)
            if can_join_cgroups:
                return [ProcessTracker(groups)]
    log.info("Tracking the processes of tasks without control groups")
    return []


def _make_cgroup_isolator(name: str, flags: AgentFlags) -> Isolator:
    """Create the isolator `cgroups/…`. Raises ValueError if it is unknown, or cannot work on this host."""
    try:
        hierarchies = find_host_hierarchies(flags.cgroups_hierarchy)
        match name:
            case "cgroups/cpu":
                groups = [_make_controller_groups("cpu", hierarchies, flags)]
                if groups[0].version == 1:
                    groups.append(_make_controller_groups("cpuacct", hierarchies, flags))
                return CpuIsolator(*groups, enable_cfs=flags.cgroups_enable_cfs)
            case "cgroups/mem":
                limit_swap = bool(flags.limit_container_swap)
                return MemoryIsolator(_make_controller_groups("memory", hierarchies, flags), limit_swap=limit_swap)
            case "cgroups/pids":
                return PidsIsolator(_make_controller_groups("pids", hierarchies, flags), flags.task_process_limit)
    except OSError as error:
        raise ValueError(f"Isolator '{name}' cannot work on this host: {error}") from None
    raise ValueError(f"Unknown or unsupported isolator '{name}'")


def _make_controller_groups(controller: str, hierarchies: dict[str, Hierarchy], flags: AgentFlags) -> ContainerGroups:
    if controller not in hierarchies:
        raise ValueError(
            f"There is no cgroup controller '{controller}' under {flags.cgroups_hierarchy}: "
            "use the isolators posix/cpu and posix/mem, or enable it in the kernel"
        )
    return _make_groups(hierarchies[controller], controller, flags)


def _make_groups(hierarchy: Hierarchy, controller: str | None, flags: AgentFlags) -> ContainerGroups:
    use_slice = bool(flags.enforce_container_cpus)
    return ContainerGroups(hierarchy, flags.cgroups_root, flags.work_dir, controller, use_slice=use_slice)
