"""Makes `/monitor/usage`: what the host and each container use right now. CPU time is measured over one second."""

from __future__ import annotations

import asyncio
import os
import shutil
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from mesosctl.runtime.agent.authorized_view import sees_container
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.nested import NestedContainers
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.statistics import Usage, running
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.protocol.statistics import ResourceStatistics

Json = dict[str, Any]
_INTERVAL = 1.0


async def real_use(
    agent: Agent, nested: NestedContainers, usage: Usage, permit: Permit, work_dir: str, *, containers: bool
) -> Json:
    """With `containers`, also those of executors, and with a `container_id` those directly within them."""
    executors = {
        record.container_id: record for record in running(agent) if containers and sees_container(agent, permit, record)
    }
    inner = [child for child in nested.running() if child.id.parent and child.id.parent.value in executors]

    async def sample() -> tuple[float, tuple[int, int], Mapping[str, ResourceStatistics]]:
        now, ticks = time.monotonic(), _cpu_ticks()
        used = await asyncio.to_thread(nested.usage, inner)
        return now, ticks, used | dict(await usage(list(executors.values())))

    began, (busy_before, all_before), before = await sample()
    await asyncio.sleep(_INTERVAL)
    ended, (busy, all_ticks), after = await sample()

    def view(executor: ExecutorRecord, container: str) -> Json:
        first, last = _cpu_seconds(before.get(container)), _cpu_seconds(used := after.get(container))
        return {
            "framework_id": executor.info.framework_id and executor.info.framework_id.value,
            "executor_id": executor.id,
            "container_id": None if container == executor.container_id else container,
            "cpus": None if first is None or last is None else max(last - first, 0) / (ended - began),
            "mem_bytes": used and _task_memory(executor, used),
            "disk_bytes": used and used.disk_used_bytes,
        }

    cpus, memory, disk = os.cpu_count() or 1, _memory(), shutil.disk_usage(work_dir)
    return {
        "cpus": {"used": cpus * (busy - busy_before) / max(all_ticks - all_before, 1), "total": cpus},
        "mem_bytes": {"used": memory["MemTotal"] - memory["MemAvailable"], "total": memory["MemTotal"]},
        "disk_bytes": {"used": disk.used, "total": disk.used + disk.free},
        "containers": [
            *(view(executor, container) for container, executor in executors.items()),
            *(view(executors[child.id.parent.value], child.id.value) for child in inner if child.id.parent),
        ],
    }


def _task_memory(executor: ExecutorRecord, used: ResourceStatistics) -> int | None:
    """Return what counts against the limit, without the cache of files, which the kernel drops to keep it."""
    if used.mem_anon_bytes is not None:
        return used.mem_anon_bytes + (used.mem_swap_bytes or 0)

    # Without a control group the sum has the command executor too, whose pages are mostly shared with others.
    if executor.is_command and used.mem_rss_bytes and used.mem_total_bytes is None:
        with suppress(OSError):
            pages = int(Path(f"/proc/{executor.pid}/statm").read_text().split()[1])
            return max(used.mem_rss_bytes - pages * os.sysconf("SC_PAGE_SIZE"), 0)
    return used.mem_rss_bytes


def _cpu_seconds(used: ResourceStatistics | None) -> float | None:
    if used is None or used.cpus_user_time_secs is None:
        return None
    return used.cpus_user_time_secs + (used.cpus_system_time_secs or 0)


def _cpu_ticks() -> tuple[int, int]:
    """Return the time that the processors were busy, and all their time."""
    with open("/proc/stat") as file:
        user, nice, system, idle, waiting, *others = map(int, file.readline().split()[1:9])
    busy = user + nice + system + sum(others)
    return busy, busy + idle + waiting


def _memory() -> dict[str, int]:
    lines = (line.split() for line in Path("/proc/meminfo").read_text().splitlines())
    return {name.rstrip(":"): int(kilobytes) * 1024 for name, kilobytes, *_ in lines}
