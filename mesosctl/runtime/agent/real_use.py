"""Builds the response of the agent's `/monitor/usage`: the CPU, memory and disk that are in use right now.

The values are measured, for the host and for each container. They are not the amounts that Mesos has allocated.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from mesosctl.runtime.agent.authorized_view import list_visible_executors
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.nested.containers import NestedContainers
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.statistics import Usage
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.protocol.statistics import ResourceStatistics

Json = dict[str, Any]
_SAMPLE_INTERVAL_SECONDS = 1.0


async def measure_usage(
    agent: Agent, nested: NestedContainers, read_usage: Usage, permit: Permit, work_dir: str, *, containers: bool
) -> Json:
    """Return the host's usage as JSON. This takes a second, because CPU usage is measured between two samples.

    With `containers`, the result also lists the container of each executor that the caller may see (according to
    `permit`). It also lists the containers that are nested directly in those, such as the containers of a pod. The JSON
    field `container_id` is set only for the nested containers.

    `read_usage` reads the statistics of executors' containers.
    """
    visible = list_visible_executors(agent, permit) if containers else []
    executors = {executor.container_id: executor for executor in visible}
    nested_containers = [child for child in nested.running() if child.id.parent and child.id.parent.value in executors]

    async def take_sample() -> tuple[float, tuple[int, int], Mapping[str, ResourceStatistics]]:
        """Return the current time, the host's CPU ticks, and the statistics of each container."""
        now, ticks = time.monotonic(), _read_cpu_ticks()
        nested_statistics = await asyncio.to_thread(nested.usage, nested_containers)
        return now, ticks, nested_statistics | dict(await read_usage(list(executors.values())))

    began, (busy_before, total_before), before = await take_sample()
    await asyncio.sleep(_SAMPLE_INTERVAL_SECONDS)
    ended, (busy_after, total_after), after = await take_sample()

    def describe_container(executor: ExecutorRecord, container: str) -> Json:
        used = after.get(container)
        cpu_before, cpu_after = sum_cpu_seconds(before.get(container)), sum_cpu_seconds(used)
        cpus_used = None
        if cpu_before is not None and cpu_after is not None:
            cpus_used = max(cpu_after - cpu_before, 0) / (ended - began)

        return {
            "framework_id": executor.info.framework_id and executor.info.framework_id.value,
            "executor_id": executor.id,
            "container_id": None if container == executor.container_id else container,
            "cpus": cpus_used,
            "mem_bytes": estimate_task_memory(executor, used) if used else None,
            "disk_bytes": used.disk_used_bytes if used else None,
        }

    cpus = os.cpu_count() or 1
    memory = _read_meminfo()
    disk = shutil.disk_usage(work_dir)
    return {
        "cpus": {"used": cpus * (busy_after - busy_before) / max(total_after - total_before, 1), "total": cpus},
        "mem_bytes": {"used": memory["MemTotal"] - memory["MemAvailable"], "total": memory["MemTotal"]},
        "disk_bytes": {"used": disk.used, "total": disk.used + disk.free},
        "containers": [
            *(describe_container(executor, container) for container, executor in executors.items()),
            *(
                describe_container(executors[child.id.parent.value], child.id.value)
                for child in nested_containers
                if child.id.parent
            ),
        ],
    }


def estimate_task_memory(executor: ExecutorRecord, used: ResourceStatistics) -> int | None:
    """Return the bytes of memory that count against a container's limit, or None if that is not known.

    The page cache is left out, because the kernel drops it when the container reaches its limit.
    """
    if used.mem_anon_bytes is not None:
        return used.mem_anon_bytes + (used.mem_swap_bytes or 0)

    # `mem_total_bytes` is missing if the container has no cgroup. `mem_rss_bytes` is then the sum over the container's
    # processes, including the command executor. Subtract the executor's memory, because the executor shares most of its
    # pages with other executors.
    if executor.is_command and used.mem_rss_bytes and used.mem_total_bytes is None:
        with suppress(OSError):
            resident_pages = int(Path(f"/proc/{executor.pid}/statm").read_text().split()[1])
            return max(used.mem_rss_bytes - resident_pages * os.sysconf("SC_PAGE_SIZE"), 0)
    return used.mem_rss_bytes


def sum_cpu_seconds(used: ResourceStatistics | None) -> float | None:
    if used is None or used.cpus_user_time_secs is None:
        return None
    return used.cpus_user_time_secs + (used.cpus_system_time_secs or 0)


def _read_cpu_ticks() -> tuple[int, int]:
    """Return the host's busy CPU time and its total CPU time since boot, both in clock ticks."""
    with open("/proc/stat") as file:
        # The first line has the sums for all processors.
        user, nice, system, idle, waiting, *irq_softirq_steal = map(int, file.readline().split()[1:9])
    busy = user + nice + system + sum(irq_softirq_steal)
    return busy, busy + idle + waiting


def _read_meminfo() -> dict[str, int]:
    """Return the figures of /proc/meminfo by name, in bytes."""
    lines = (line.split() for line in Path("/proc/meminfo").read_text().splitlines())
    return {name.rstrip(":"): int(kilobytes) * 1024 for name, kilobytes, *_ in lines}
