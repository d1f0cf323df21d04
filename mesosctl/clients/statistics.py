"""Measures the actual CPU and memory usage of Mesos agents and their containers, by asking the agents directly.

mesosctl's own master collects these figures itself, but Apache's master does not. So this module is the fallback for
Apache Mesos.

Apache's agent does not report useful figures for the whole host: it counts the page cache as used memory, and gives a
load average instead of CPU time. So this module adds up the usage of the containers, and reports the sum as the usage
of the host.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial

import msgspec

from mesosctl.clients.master import AgentUse, ContainerUse, HostAmount
from mesosctl.errors import MesosctlError
from mesosctl.transport.http.client import HttpClient

INTERVAL_SECONDS = 1.0
"""The time between the two samples from which CPU usage is computed."""
_PARALLEL_REQUESTS = 32


class _Statistics(msgspec.Struct, frozen=True):
    timestamp: float = 0.0
    cpus_user_time_secs: float | None = None
    cpus_system_time_secs: float = 0.0
    mem_rss_bytes: float | None = None
    disk_used_bytes: float | None = None


class _Executor(msgspec.Struct, frozen=True):
    framework_id: str
    executor_id: str
    statistics: _Statistics = _Statistics()


class _System(msgspec.Struct, frozen=True):
    cpus_total: float | None = None
    mem_total_bytes: float | None = None


def measure_usage(connect: Callable[[str], HttpClient], urls: Mapping[str, str]) -> dict[str, AgentUse]:
    """Return the usage of each agent that answers, by agent id. `urls` has the agents' URLs, also by agent id.

    Agents report only the total CPU time so far, so the statistics are sampled twice.
    """

    def ask[Answer](path: str, kind: type[Answer], id: str) -> Answer | None:
        with suppress(MesosctlError, msgspec.MsgspecError), closing(connect(urls[id])) as server:
            answer = server.get(path)
            if answer.status == 200:
                return msgspec.json.decode(answer.body, type=kind)
        return None

    def ask_all[Answer](ids: Sequence[str], path: str, kind: type[Answer]) -> dict[str, Answer]:
        with ThreadPoolExecutor(_PARALLEL_REQUESTS) as pool:
            answers = zip(ids, pool.map(partial(ask, path, kind), ids), strict=True)
            return {id: answer for id, answer in answers if answer is not None}

    before = ask_all(list(urls), "/monitor/statistics", list[_Executor])
    systems = ask_all(list(before), "/system/stats.json", _System)
    if any(before.values()):  # without any executor, there is no CPU time to measure
        time.sleep(INTERVAL_SECONDS)
    after = ask_all(list(before), "/monitor/statistics", list[_Executor])
    return {
        id: _compute_agent_usage(before[id], executors, systems.get(id, _System())) for id, executors in after.items()
    }


def _compute_agent_usage(before: Sequence[_Executor], after: Sequence[_Executor], system: _System) -> AgentUse:
    """Return an agent's usage from two samples of its executors' statistics and the totals of its host."""
    earlier = {(executor.framework_id, executor.executor_id): executor.statistics for executor in before}
    containers = tuple(
        ContainerUse(
            framework_id=executor.framework_id,
            executor_id=executor.executor_id,
            cpus=_compute_cpu_usage(
                earlier.get((executor.framework_id, executor.executor_id), _Statistics()), executor.statistics
            ),
            mem_bytes=executor.statistics.mem_rss_bytes,
            disk_bytes=executor.statistics.disk_used_bytes,
        )
        for executor in after
    )

    return AgentUse(
        cpus=HostAmount(_sum_known([container.cpus for container in containers]), system.cpus_total),
        mem_bytes=HostAmount(_sum_known([container.mem_bytes for container in containers]), system.mem_total_bytes),
        containers=containers,
    )


def _compute_cpu_usage(first: _Statistics, last: _Statistics) -> float | None:
    """Return the average number of CPUs in use between two samples, or None if the samples lack the needed figures."""
    if first.cpus_user_time_secs is None or last.cpus_user_time_secs is None or last.timestamp <= first.timestamp:
        return None
    user = last.cpus_user_time_secs - first.cpus_user_time_secs
    system = last.cpus_system_time_secs - first.cpus_system_time_secs
    return max(user + system, 0) / (last.timestamp - first.timestamp)


def _sum_known(amounts: Sequence[float | None]) -> float | None:
    """Add up the amounts that were measured. Return None if there are containers but none of them was measured."""
    known = [amount for amount in amounts if amount is not None]
    if amounts and not known:
        return None
    return sum(known)
