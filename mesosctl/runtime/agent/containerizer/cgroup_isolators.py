"""The isolators cgroups/cpu, cgroups/mem and cgroups/pids, which limit a container through its control groups.

These isolators support both cgroup v1 and v2.

`ProcessTracker` sets no limits. It puts every container into a group, so that all the container's processes can be
found. It is used even if the agent's flag `--isolation` lists no cgroup isolator.

With the flag `--enforce_container_cpus`, the agent creates the groups in a systemd slice that also holds Docker's
containers, so that both kinds of tasks compete fairly for CPU. This file calls that "the slice".
"""

from __future__ import annotations

import math
import os
from contextlib import suppress

from msgspec.structs import replace

from mesosctl.runtime.agent.containerizer.base import MB, AllocatedResources, Isolator, Json, make_used_resource
from mesosctl.runtime.agent.containerizer.cgroups import NESTED, ContainerGroups
from mesosctl.runtime.agent.records import Ending, ExecutorRecord
from mesosctl.runtime.process.control_groups import cpu_weight, read_memory_statistics
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskStatus

SHARES_PER_CPU, MIN_SHARES = 1024, 2
PERIOD_MICROSECONDS, MIN_QUOTA_MICROSECONDS = 100_000, 1000
MIN_MEMORY = 32 * MB
_NO_LIMIT = 2**62
"""In cgroup v1, a limit that is not set reads as a number above this."""


class CgroupIsolator(Isolator):
    """The base class, which creates, adopts and removes the cgroups of containers. Subclasses set the limits."""

    def __init__(self, *groups: ContainerGroups) -> None:
        """`groups` has one item for each controller that the isolator needs, with the main controller first."""
        self._groups = groups
        self._main = groups[0]
        self._held: dict[str, AllocatedResources] = {}
        """For each container, the resources that its current limits are based on."""

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        for groups in self._groups:
            groups.create(executor.container_id)
        self.update(executor.container_id, held)
        return {"cgroups": tuple(str(groups.path(executor.container_id)) for groups in self._groups)}

    def update(self, container_id: str, held: AllocatedResources) -> None:
        if self._held.get(container_id) != held and self._main.is_controller_enabled_for(container_id):
            self.set_limits(container_id, held, is_new_group=container_id not in self._held)
            self._held[container_id] = held

    def set_limits(self, container_id: str, held: AllocatedResources, *, is_new_group: bool) -> None:
        """Write a container's limits to its cgroup. Raises OSError.

        `is_new_group` is True when the limits are set for the first time, in a newly created group.
        """

    def prepare_nested(self, name: str, held: AllocatedResources | None) -> None:
        # The parent container may have no group for this controller, if the agent had other flags when it started the
        # parent.
        if held and self._main.path(name).parent.is_dir() and self._main.is_controller_enabled_for(name):
            for groups in self._groups:
                groups.create_limited(name)
            self.set_limits(name, held, is_new_group=True)

    def list_cgroups(self, name: str) -> list[str]:
        return [path for groups in self._groups if (path := groups.find_group_to_join(name))]

    def destroy(self, container_id: str) -> None:
        for groups in self._groups:
            groups.kill(container_id)

    def clean_up(self, container_id: str) -> bool:
        self._held.pop(container_id, None)
        self.destroy(container_id)
        removed = [groups.remove(container_id) for groups in self._groups]
        return all(removed)

    def adopt(self, executor: ExecutorRecord, held: AllocatedResources) -> None:
        self._held[executor.container_id] = held

    def find_orphans(self, container_ids: set[str]) -> set[str]:
        return {name for groups in self._groups for name in groups.list_container_ids()} - container_ids


class ProcessTracker(CgroupIsolator):
    """Keeps all processes of a container in one cgroup, which they cannot leave by forking or by starting a session."""

    def prepare_nested(self, name: str, held: AllocatedResources | None) -> None:
        # If an older release of the agent started the parent container, the parent has no group. The nested container
        # then gets no group either.
        if self._main.path(name).parent.is_dir():
            self._main.create(name)

    def list_processes(self, name: str) -> set[int] | None:
        return set(self._main.list_processes(name)) if self._main.path(name).is_dir() else None


class CpuIsolator(CgroupIsolator):
    """Gives each container CPU shares in proportion to its `cpus`, and possibly a quota.

    A container gets a quota, a hard cap on its CPU time, if it has a CPU limit or if `enable_cfs` is set.
    """

    def __init__(self, *groups: ContainerGroups, enable_cfs: bool) -> None:
        """`groups` are the groups of the controller `cpu`. In cgroup v1, the groups of `cpuacct` follow."""
        super().__init__(*groups)
        self._enable_cfs = enable_cfs

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        prepared = super().prepare(executor, held)
        # In the slice, a built-in executor gets a higher CPU priority than its task (`runs_first`). The executor and
        # the task share one CPU weight and quota. The executor must be able to send updates and run health checks even
        # while the task is using all the available CPU time.
        is_built_in = executor.is_command or executor.info.type is ExecutorInfo.Type.DEFAULT
        return prepared | {"runs_first": is_built_in and self._main.is_in_slice(executor.container_id)}

    def adopt(self, executor: ExecutorRecord, held: AllocatedResources) -> None:
        super().adopt(executor, held)
        self._raise_limits_for_reconnect(executor.container_id)

    def hand_over(self) -> None:
        for container_id in list(self._held):
            self._raise_limits_for_reconnect(container_id)

    def _raise_limits_for_reconnect(self, container_id: str) -> None:
        """Give a container in the slice extra CPU while its executor reconnects to a restarted agent.

        The executor has only seconds to reconnect, and a busy task must not starve it meanwhile. In the slice, a
        container normally gets only its task's CPUs, without the executor's small share. This method adds the
        executor's share until the next `update`.
        """
        if self._main.is_in_slice(container_id):
            with suppress(OSError):
                # `set_limits` subtracts `executor_cpus`. With the value 0, the executor's share stays in the limits.
                self.update(container_id, replace(self._held[container_id], executor_cpus=0.0))

    def set_limits(self, container_id: str, held: AllocatedResources, *, is_new_group: bool) -> None:
        """Set a container's CPU weight from its cpus, and a quota if it has a limit."""
        if self._main.is_in_slice(container_id):
            held = _without_executor_cpus(held)

        # The ceiling is the number of CPUs that the container may use at most. Without an explicit limit, there is a
        # ceiling only with `enable_cfs`.
        default_ceiling = held.cpus if self._enable_cfs else math.inf
        ceiling = default_ceiling if held.cpus_limit is None else held.cpus_limit
        has_ceiling = 0 < ceiling < math.inf
        quota = max(int(ceiling * PERIOD_MICROSECONDS), MIN_QUOTA_MICROSECONDS) if has_ceiling else None

        write = self._main.write
        if self._main.version == 2:
            write(container_id, "cpu.weight", cpu_weight(held.cpus))
            write(container_id, "cpu.max", f"{quota or 'max'} {PERIOD_MICROSECONDS}")
            return

        write(container_id, "cpu.shares", max(int(held.cpus * SHARES_PER_CPU), MIN_SHARES))
        if quota or not is_new_group:  # an existing group may have a quota that must be lifted
            write(container_id, "cpu.cfs_period_us", PERIOD_MICROSECONDS)
            write(container_id, "cpu.cfs_quota_us", quota or -1)

    def read_usage(self, container_id: str) -> Json:
        """Return the container's CPU times in seconds, and how often and how long it was throttled."""
        cpu_stat = self._main.read_numbers(container_id, "cpu.stat")
        if self._main.version == 2:
            user, system = cpu_stat["user_usec"] / 1e6, cpu_stat["system_usec"] / 1e6
            throttled = cpu_stat.get("throttled_usec", 0) / 1e6
        else:
            ticks = os.sysconf("SC_CLK_TCK")
            cpuacct_groups = self._groups[-1]
            times = cpuacct_groups.read_numbers(container_id, "cpuacct.stat")
            user, system = times["user"] / ticks, times["system"] / ticks
            throttled = cpu_stat["throttled_time"] / 1e9

        return {
            "cpus_user_time_secs": user,
            "cpus_system_time_secs": system,
            "cpus_nr_periods": cpu_stat.get("nr_periods", 0),
            "cpus_nr_throttled": cpu_stat.get("nr_throttled", 0),
            "cpus_throttled_time_secs": throttled,
        }


def _without_executor_cpus(held: AllocatedResources) -> AllocatedResources:
    """Return the resources without the CPUs that the agent has added for its command executor.

    This makes the task's weight comparable with the weight of a Docker container. The executor adds 0.1 CPUs, so a task
    with 0.1 CPUs would otherwise get twice as much CPU time as the same task in Docker. If no CPUs would remain, `cpus`
    is left unchanged.
    """
    cpus = round(held.cpus - held.executor_cpus, 3)
    limit = None if held.cpus_limit is None else round(held.cpus_limit - held.executor_cpus, 3)
    return replace(held, cpus=cpus or held.cpus, cpus_limit=limit)


class MemoryIsolator(CgroupIsolator):
    """Limits the memory of containers.

    If a container exceeds its limit, the kernel kills one of its processes. The agent notices that, and kills the
    remaining processes.
    """

    def __init__(self, groups: ContainerGroups, *, limit_swap: bool = False) -> None:
        super().__init__(groups)
        self._limit_swap = limit_swap
        self._nested: dict[str, list[str]] = {}
        """For each top-level container, the groups of its nested containers that may have limits of their own."""

    def set_limits(self, container_id: str, held: AllocatedResources, *, is_new_group: bool) -> None:
        """Set or raise a container's memory limit, and its swap limit if swap is limited. A limit is never lowered."""
        hard_limit = held.memory_limit if held.memory_limit is not None else held.memory
        amount = None if hard_limit == math.inf else max(int(hard_limit), MIN_MEMORY)
        if self._main.version == 2:
            if is_new_group or self._would_raise_limit(container_id, amount, "memory.max"):
                self._main.write(container_id, "memory.max", "max" if amount is None else amount)
                if self._should_set_swap_limit(container_id, "memory.swap.max", is_new_group=is_new_group):
                    self._main.write(container_id, "memory.swap.max", "max" if amount is None else amount)
            return

        self._main.write(container_id, "memory.soft_limit_in_bytes", max(held.memory, MIN_MEMORY))
        if is_new_group or self._would_raise_limit(container_id, amount, "memory.limit_in_bytes"):
            limits = [("memory.limit_in_bytes", -1 if amount is None else amount)]
            if self._should_set_swap_limit(container_id, "memory.memsw.limit_in_bytes", is_new_group=is_new_group):
                # The memsw limit is for memory and swap together. Allow as much swap as memory.
                limits.append(("memory.memsw.limit_in_bytes", -1 if amount is None else 2 * amount))
            # The kernel requires the memsw limit to be at least the memory limit at all times. So when both are raised,
            # the memsw limit is written first.
            if not is_new_group:
                limits.reverse()
            for name, value in limits:
                self._main.write(container_id, name, value)

    def _should_set_swap_limit(self, container_id: str, file_name: str, *, is_new_group: bool) -> bool:
        """Check whether the swap limit in the cgroup file `file_name` should be set for a container.

        For a new container, `limit_swap` decides. A running container gets a new swap limit only if it already has a
        swap limit.
        """
        if not self._main.path(container_id).joinpath(file_name).exists():
            return False  # this kernel does not account for swap

        if is_new_group:
            return self._limit_swap
        current = self._main.read(container_id, file_name).strip()
        return current != "max" and int(current) < _NO_LIMIT

    def _would_raise_limit(self, container_id: str, amount: int | None, file_name: str) -> bool:
        """Check whether `amount` (None for unlimited) is above the current limit in the cgroup file `file_name`.

        As in Mesos, a limit is never lowered. A process that uses the memory that it was granted earlier could
        otherwise be killed.
        """
        current = self._main.read(container_id, file_name).strip()
        return current != "max" and (amount is None or amount > int(current))

    def prepare_nested(self, name: str, held: AllocatedResources | None) -> None:
        super().prepare_nested(name, held)
        if held:
            top_level_id = name.partition("/")[0]
            self._nested.setdefault(top_level_id, []).append(name)

    def adopt(self, executor: ExecutorRecord, held: AllocatedResources) -> None:
        super().adopt(executor, held)
        if not executor.is_command:
            paths = self._main.path(executor.container_id).glob(f"{NESTED}*")
            self._nested[executor.container_id] = [f"{executor.container_id}/{path.name}" for path in paths]

    def clean_up(self, container_id: str) -> bool:
        self._nested.pop(container_id, None)
        return super().clean_up(container_id)

    def find_exceeded_limit(self, container_id: str) -> Ending | None:
        for name in self._nested.get(container_id, ()):
            with suppress(OSError):
                if ending := self._find_oom_kill(name):
                    return ending
        return self._find_oom_kill(container_id)

    def _find_oom_kill(self, container_id: str) -> Ending | None:
        """Return the reason to end a container if the kernel has killed one of its processes for lack of memory."""
        events_file = "memory.events" if self._main.version == 2 else "memory.oom_control"
        if not self._main.read_numbers(container_id, events_file).get("oom_kill"):
            return None

        limit_file, peak_file = (
            ("memory.max", "memory.peak")
            if self._main.version == 2
            else ("memory.limit_in_bytes", "memory.max_usage_in_bytes")
        )

        text = f"Memory limit exceeded: Requested: {self._format_megabytes(container_id, limit_file)}"
        used: tuple[Resource, ...] = ()
        with suppress(OSError):  # older kernels have no peak
            text += f" Maximum Used: {self._format_megabytes(container_id, peak_file)}"
            used = make_used_resource("mem", int(self._main.read(container_id, peak_file)))
        return Ending(TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY, text, used)

    def _format_megabytes(self, container_id: str, file_name: str) -> str:
        value = self._main.read(container_id, file_name).strip()
        return f"{int(value) // MB}MB" if value.isdecimal() else "unlimited"

    def read_usage(self, container_id: str) -> Json:
        usage_file, limit_file = (
            ("memory.current", "memory.max")
            if self._main.version == 2
            else ("memory.usage_in_bytes", "memory.limit_in_bytes")
        )
        limit = self._main.read(container_id, limit_file).strip()
        return {
            "mem_total_bytes": int(self._main.read(container_id, usage_file)),
            "mem_limit_bytes": int(limit) if limit.isdecimal() else None,
            **read_memory_statistics(self._main.path(container_id)),
        }


class PidsIsolator(CgroupIsolator):
    """Counts a container's processes and threads, and limits their number to the maximum `most`, if that is given.

    The limit is the same for all containers, because Mesos has no resource for processes.
    """

    def __init__(self, groups: ContainerGroups, most: int | None = None) -> None:
        super().__init__(groups)
        self._max_pids = most

    def set_limits(self, container_id: str, held: AllocatedResources, *, is_new_group: bool) -> None:
        if is_new_group and self._max_pids:
            self._main.write(container_id, "pids.max", self._max_pids)

    def read_usage(self, container_id: str) -> Json:
        return {
            "processes": sum(1 for _ in self._main.list_processes(container_id)),
            "threads": int(self._main.read(container_id, "pids.current")),
        }
