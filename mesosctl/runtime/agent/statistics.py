"""Collects the resource usage of an agent's containers, for `/containers`, `/monitor/statistics` and GET_CONTAINERS."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence

from msgspec.structs import replace

from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.http.pieces import map_in_turns
from mesosctl.runtime.process.processes import read_members_by_leader
from mesosctl.runtime.protocol.statistics import ResourceStatistics

Usage = Callable[[Sequence[ExecutorRecord]], Awaitable[Mapping[str, ResourceStatistics]]]
"""A function that reads the resource usage of these executors' containers, and returns it by container id."""
_MB = 2**20


def list_running_executors(agent: Agent) -> list[ExecutorRecord]:
    """Return the executors whose container has started and not yet exited."""
    return [executor for _, executor in agent.registry.list_live_executors() if executor.pid is not None]


class SharedUsage:
    """Wraps a `Usage`, so that concurrent callers share one reading. It also sets the `timestamp` of the results."""

    def __init__(self, usage: Usage, clock: Clock) -> None:
        self._usage = usage
        self._clock = clock
        self._covered: frozenset[str] = frozenset()
        """The ids of the containers that `_reading` covers."""
        self._reading: asyncio.Task[Mapping[str, ResourceStatistics]] | None = None

    async def __call__(self, executors: Sequence[ExecutorRecord]) -> Mapping[str, ResourceStatistics]:
        """Return the usage of these executors. A reading in progress is reused if it covers all of them."""
        container_ids = frozenset(executor.container_id for executor in executors)
        if self._reading is None or self._reading.done() or not container_ids.issubset(self._covered):
            self._covered = container_ids
            self._reading = asyncio.create_task(self._read(executors))
        # The reading is shielded, so that cancelling one caller does not cancel the reading for the other callers.
        return await asyncio.shield(self._reading)

    async def _read(self, executors: Sequence[ExecutorRecord]) -> Mapping[str, ResourceStatistics]:
        now = self._clock.now()
        return {name: replace(used, timestamp=now) for name, used in (await self._usage(executors)).items()}


async def collect_statistics(executors: Sequence[ExecutorRecord], usage: Usage) -> list[ResourceStatistics]:
    """Return the usage and the limits of each executor's container, in the order of `executors`."""
    used = await usage(executors)
    return await map_in_turns(lambda executor: _add_limits(executor, used[executor.container_id]), executors)


def _add_limits(executor: ExecutorRecord, used: ResourceStatistics) -> ResourceStatistics:
    """Return the statistics with limits filled in from the resources that the executor and its tasks hold."""
    held = executor.sum_resources()
    memory = int(held.scalar("mem") * _MB)
    return replace(
        used,
        cpus_soft_limit=held.scalar("cpus"),
        mem_limit_bytes=used.mem_limit_bytes or memory,
        mem_soft_limit_bytes=memory,
    )


def read_process_usage(pids: Iterable[int]) -> dict[int, ResourceStatistics]:
    """Return, by pid, the combined usage of each process and its descendants. `timestamp` is left at 0.

    The CPU times include those of exited children. Processes that have exited are left out. This function reads every
    process of the host, so call it in a thread. Raises OSError.
    """
    ticks_per_second, page_size = os.sysconf("SC_CLK_TCK"), os.sysconf("SC_PAGE_SIZE")
    return {
        pid: ResourceStatistics(
            timestamp=0.0,
            cpus_user_time_secs=sum(process.user_ticks for process in members) / ticks_per_second,
            cpus_system_time_secs=sum(process.system_ticks for process in members) / ticks_per_second,
            mem_rss_bytes=sum(process.resident_pages for process in members) * page_size,
        )
        for pid, members in read_members_by_leader(pids).items()
        if members
    }
