"""The recent crashes of each instance, from which `diagnosis.py` tells a crash loop from a single failure.

They are stored as a part of the instance, which is written after each crash anyway.
"""

from __future__ import annotations

import re

from mesosctl.runtime import docker_down
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.conditions import is_host_stopping
from mesosctl.runtime.marathon.core.history import EventKind, Histories, task_places
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.structs import Condition, CrashKind, CrashSeries, Instance, InstanceTask
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.marathon_model import Pod, RunSpec, config_version

STABLE_SECONDS = 600.0
"""A crash after such a long run begins a new series."""
_SETTLE_SECONDS = 10.0
_DOCKER_FAILED = 125
"""The status of `docker run`, and so of a task of Apache Mesos, when the engine restarts."""
_MOST_CHARACTERS = 300
_EXIT_STATUS = re.compile(r"exited with status (\d+)")
"""A status update has no field for it. These are the words of the executors of Mesos, and of ours."""
_Reason = TaskStatus.Reason
_NOT_LAUNCHED = frozenset({_Reason.REASON_CONTAINER_LAUNCH_FAILED, _Reason.REASON_EXECUTOR_REGISTRATION_TIMEOUT})


class Crashes:
    def __init__(self, clock: Clock, instances: Instances, history: Histories, *, apache_mesos: bool) -> None:
        self._apache_mesos = apache_mesos
        self._clock = clock
        self._instances = instances
        self._history = history
        self._series: dict[str, CrashSeries] = {}
        """By the instance's id."""

    def resume(self, instance: Instance) -> None:
        """Continue the count of an instance from the store."""
        if instance.crashes:
            self._series[instance.id] = instance.crashes

    def of(self, instance: Instance) -> CrashSeries | None:
        """The instance's last crashes, whether or not it has recovered."""
        return self._series.get(instance.id)

    def ended(self, instance: Instance) -> None:
        """The instance's tasks have ended although they should run. The loss or shutdown of a host is not a crash."""
        for task in sorted(instance.tasks, key=lambda task: task.condition is Condition.FINISHED):
            if task.status and (kind := _kind(task, task.status)):
                self.note(instance, kind, task.status.message or task.status.state.value, task)
                return

        # Crashes from which it has recovered would count against its next task, until that has outlived them too.
        if self.ongoing(instance, instance.app, healthy=None) is None:
            self.forget(instance)

    def note(self, instance: Instance, kind: CrashKind, message: str, task: InstanceTask | None = None) -> None:
        """Count a crash, unless the present tasks have been counted already."""
        task = task or instance.task
        last = self._series.get(instance.id)
        if task is None or instance.agent is None:
            return
        if last and any(last.task.task_id == present.id for present in instance.tasks):
            return

        lasted, configuration = self._instances.age(task), config_version(instance.app)
        if last and (lasted >= STABLE_SECONDS or last.configuration != configuration):
            last = None  # a new series begins
        exited = _EXIT_STATUS.search(message) if kind is CrashKind.EXITED else None
        exit_status = int(exited[1]) if exited else None
        series = self._series[instance.id] = CrashSeries(
            crashes=last.crashes + 1 if last else 1,
            first_at=last.first_at if last else self._clock.now(),
            at=self._clock.now(),
            kind=kind,
            message=" ".join(message[:_MOST_CHARACTERS].split()),
            exit_status=exit_status,
            task=next(place for place in task_places(instance) if place.task_id == task.id),
            lasted=lasted,
            configuration=configuration,
            exceeded_mem=_exceeded_mem(instance.app, task),
            is_mixed=last is not None and (last.is_mixed or last.kind is not kind),
            is_new_cause=last is not None and (last.kind, last.exit_status) != (kind, exit_status),
        )

        event = EventKind.UNHEALTHY if kind is CrashKind.UNHEALTHY else EventKind.CRASHED
        description = _describe(series)
        if self._apache_mesos and _has_lost_docker(instance.app, task, exit_status):
            event = EventKind.LOST
            description = f"instance on {series.task.host} ended with status {exit_status}, as when Docker restarts"
        self._history.incident(instance, event, description, task, exit_status=exit_status)

    def forget(self, instance: Instance) -> None:
        self._series.pop(instance.id, None)

    def ongoing(self, instance: Instance, app: RunSpec, healthy: bool | None) -> CrashSeries | None:
        """The crashes of an instance that has not recovered from them. `app`: what it runs, or will run next.

        An instance in a crash loop runs most of the time. It has recovered once it has clearly outlived its last task.
        """
        series = self._series.get(instance.id)
        if series is None or series.configuration != config_version(app):
            return None
        if instance.task is None or instance.task.started_at is None or series.task.task_id == instance.task.id:
            return series
        if series.crashes == 1 or series.kind is CrashKind.NOT_LAUNCHED:
            return None
        if series.kind is CrashKind.UNHEALTHY and healthy:
            return None
        # Unrelated ends are no loop, so nothing suggests that this task will end like the last one.
        if series.is_new_cause and (healthy or not app.checked):
            return None
        # The time between two restarts of Docker says nothing about how long the app can run.
        lasted = 0.0 if series.exit_status == _DOCKER_FAILED else series.lasted
        settled = min(2 * lasted + _SETTLE_SECONDS, STABLE_SECONDS)
        return series if self._instances.age(instance.task) < settled else None


def verb(series: CrashSeries) -> str:
    """What happened at the last crash."""
    if series.kind is CrashKind.NOT_LAUNCHED:
        return "failed to launch"
    if series.kind is CrashKind.UNHEALTHY:
        return "killed as unhealthy"
    return "exited" if series.exit_status == 0 else "crashed"


def ending(series: CrashSeries) -> str:
    """Why it happened. The exit status of a task that ran out of memory would only say that it was killed."""
    if series.exceeded_mem is not None:
        return f"out of memory (mem: {series.exceeded_mem:.10g})"
    if series.exit_status is not None:
        return f"exit status {series.exit_status}"
    return series.message


def _describe(series: CrashSeries) -> str:
    subject = f"container {series.task.container}" if series.task.container else "instance"
    separator = ":" if ending(series) == series.message else ","
    return f"{subject} {verb(series)} on {series.task.host}{separator} {ending(series)}"


def _has_lost_docker(app: RunSpec, task: InstanceTask, exit_status: int | None) -> bool:
    """Before the task has run, the same status means that Docker has refused the container."""
    is_in_docker = not isinstance(app, Pod) and app.container is not None and app.container.type == "DOCKER"
    return is_in_docker and task.started_at is not None and exit_status == _DOCKER_FAILED


def _exceeded_mem(app: RunSpec, task: InstanceTask) -> float | None:
    if task.status is None or task.status.reason is not _Reason.REASON_CONTAINER_LIMITATION_MEMORY:
        return None
    if isinstance(app, Pod):
        return next(container.resources.mem for container in app.containers if container.name == task.container)
    return app.mem


def _kind(task: InstanceTask, status: TaskStatus) -> CrashKind | None:
    if is_host_stopping(status) or docker_down.marks_status(status):
        return None
    if task.condition is Condition.KILLED:
        return CrashKind.UNHEALTHY if status.healthy is False else None
    if task.condition is Condition.ERROR or status.reason in _NOT_LAUNCHED or _is_dropped_by_agent(task, status):
        return CrashKind.NOT_LAUNCHED
    return CrashKind.EXITED if task.condition in (Condition.FAILED, Condition.FINISHED) else None


def _is_dropped_by_agent(task: InstanceTask, status: TaskStatus) -> bool:
    """Apache's agent reports an unknown user like this. What a master drops says nothing about the app."""
    never_ran = task.condition in (Condition.DROPPED, Condition.GONE) and task.started_at is None
    return never_ran and status.source is TaskStatus.Source.SOURCE_AGENT
