"""The CPU usage, memory and memory kills of each Marathon app or pod on this agent, for `/metrics/prometheus`.

The only label is the app's id, so a deployment adds no series. To keep an idle agent idle, it measures once a minute
unless its containers change, and reads their cgroups directly instead of asking Docker or listing all processes.
"""

from __future__ import annotations

import asyncio
import math
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from mesosctl.runtime.agent.real_use import estimate_task_memory, sum_cpu_seconds
from mesosctl.runtime.agent.records import ExecutorRecord, app_of
from mesosctl.runtime.agent.statistics import Usage
from mesosctl.runtime.agent.task_listeners import FindFirstProcess
from mesosctl.runtime.agent.task_registry import TaskRegistry
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.process.control_groups import GroupMeter
from mesosctl.runtime.prometheus import Exposition
from mesosctl.runtime.protocol.tasks import TaskState

_MEASURE_SECONDS = 55
"""Just below a minute, so that every fourth scrape measures."""


@dataclass(slots=True)
class _Instance:
    """The latest measurement of one container. `meter` is None if it has no cgroups of its own."""

    app: str
    executor: ExecutorRecord
    meter: GroupMeter | None
    measured_at: float = -math.inf
    cpu_seconds: float = 0
    cpus: float = 0
    memory: int = 0
    memory_kills: int = 0

    def update(self, cpu_seconds: float, memory: int, now: float) -> None:
        if now > self.measured_at:
            self.cpus = max(cpu_seconds - self.cpu_seconds, 0) / (now - self.measured_at)
        self.measured_at, self.cpu_seconds, self.memory = now, cpu_seconds, memory


class AppMetrics:
    """Measures the apps' containers when Prometheus asks, so a cluster without monitoring pays nothing."""

    def __init__(self, registry: TaskRegistry, usage: Usage, find_process: FindFirstProcess, clock: Clock) -> None:
        self._registry = registry
        self._usage = usage
        self._find_process = find_process
        self._clock = clock
        self._instances: dict[str, _Instance] = {}
        self._measuring = asyncio.Lock()
        self._text = ""
        self._expires_at = -math.inf
        self._activity = 0
        """The sum of the agent's counters at the last measurement. It changes when a task starts or exits."""

    async def render(self) -> str:
        """Return the metrics in Prometheus' text format."""
        async with self._measuring:
            now, activity = self._clock.monotonic(), self._registry.counters.total()
            if now >= self._expires_at or activity != self._activity:
                self._expires_at, self._activity = now + _MEASURE_SECONDS, activity
                # A Docker engine that hangs must not make the scrape fail, as if the agent were down.
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._measure(now), 5)
                self._text = _format_metrics(list(self._instances.values()), self._registry.count_memory_kills())
            return self._text

    async def _measure(self, now: float) -> None:
        running = {executor.container_id: executor for _, executor in self._registry.executors() if executor.launched}
        self._instances = {id: instance for id, instance in self._instances.items() if id in running}
        await asyncio.gather(*(self._add_instance(running[id]) for id in running.keys() - self._instances.keys()))
        await asyncio.to_thread(_read_meters, list(self._instances.values()), now)
        for instance in self._instances.values():
            self._registry.note_memory_kills(instance.executor, instance.memory_kills)

        unmetered = [instance.executor for instance in self._instances.values() if not instance.meter]
        usage = await self._usage(unmetered) if unmetered else {}
        for executor in unmetered:
            used = usage[executor.container_id]
            if (cpu_seconds := sum_cpu_seconds(used)) is not None:
                memory = estimate_task_memory(executor, used) or 0
                self._instances[executor.container_id].update(cpu_seconds, memory, now)

    async def _add_instance(self, executor: ExecutorRecord) -> None:
        """Begin to measure a container, if it belongs to an app and has started."""
        has_started = any(task.state is TaskState.TASK_RUNNING for task in executor.tasks())
        if has_started and (app := app_of(executor)) and (pid := await self._find_process(executor)):
            meter = None
            with suppress(OSError):
                meter = (
                    GroupMeter(pid, executor.container_id) if pid == executor.pid else GroupMeter.find_in_docker(pid)
                )
            self._instances[executor.container_id] = _Instance(app, executor, meter)


def _read_meters(instances: Sequence[_Instance], now: float) -> None:
    for instance in instances:
        if instance.meter:
            with suppress(OSError):  # the container has just exited
                instance.update(instance.meter.read_cpu_seconds(), instance.meter.read_memory(), now)
                instance.memory_kills = instance.meter.read_memory_kills()


def _format_metrics(all_instances: Sequence[_Instance], kills: Mapping[str, int]) -> str:
    by_app = defaultdict(list)
    for instance in all_instances:
        by_app[instance.app].append(instance)

    metrics = Exposition()
    for app, instances in by_app.items():
        memory = [instance.memory for instance in instances]
        for name, value, about in (
            ("cpus_used", sum(instance.cpus for instance in instances), "Processors used since the last measurement"),
            ("memory_bytes", sum(memory), "Memory of all instances, without the page cache"),
            ("largest_instance_memory_bytes", max(memory), "Memory of the instance that uses the most"),
        ):
            metrics.add(f"mesos_app_{name}", value, "gauge", about, {"id": app})

    about = "Instances or their child processes that were killed for exceeding their memory limit"
    for app in {*by_app, *kills}:
        metrics.add("mesos_app_memory_kills_total", kills.get(app, 0), "counter", about, {"id": app})
    return metrics.text()
