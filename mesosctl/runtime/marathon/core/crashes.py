"""Counts the recent crashes of each instance, so that `diagnosis.py` can tell a crash loop from a single failure.

An instance gets a new task after each crash. A *crash* is a task that exits although it should run, fails to launch, or
is killed as unhealthy. Consecutive crashes form a *series* (`CrashSeries`). The series is stored inside the instance's
record. That costs no extra write, because each crash changes the record anyway.

A series belongs to one *configuration* of the app. `config_version` identifies a configuration by the time when it was
made.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from mesosctl.runtime import docker_down
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.conditions import is_host_stopping
from mesosctl.runtime.marathon.core.health_checks import HealthChecks
from mesosctl.runtime.marathon.core.history import EventKind, Histories, list_task_places
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.structs import Condition, CrashKind, CrashSeries, Instance, InstanceTask, TaskPlace
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.marathon_model import Pod, RunSpec, config_version

STABLE_SECONDS = 600.0
"""If a task has run for this long, its crash begins a new series."""
_SETTLE_SECONDS = 10.0
"""An instance has recovered once its task has run twice as long as the last crashed task, plus this margin."""
_DOCKER_FAILED = 125
"""The status with which `docker run` exits when the Docker engine restarts.

Apache Mesos runs tasks with `docker run`, and reports this status as if the task had exited with it.
"""
_MAX_MESSAGE_CHARACTERS = 300
"""How much of a status message is kept."""
_EXIT_STATUS = re.compile(r"exited with status (\d+)")
"""Finds the exit status in the message of a task's status, because no field of the status contains it.

Apache's executors and mesosctl's executors both use this wording.
"""
_EXIT_EXPLANATION = re.compile(r"Container exited with status \d+: (.+)")
"""Finds what the Docker executor has added about the cause of an exit."""
_Reason = TaskStatus.Reason
_NOT_LAUNCHED = frozenset({_Reason.REASON_CONTAINER_LAUNCH_FAILED, _Reason.REASON_EXECUTOR_REGISTRATION_TIMEOUT})


class FailedStart(NamedTuple):
    """Since when the tasks of an instance have been killed without ever passing their health checks, and why."""

    since: float
    error: str
    task: TaskPlace
    next_incarnation: int
    configuration: str


class Crashes:
    """Keeps the latest series of crashes of each instance, and adds each crash to the app's history."""

    def __init__(
        self, clock: Clock, instances: Instances, history: Histories, health: HealthChecks, *, apache_mesos: bool
    ) -> None:
        self._apache_mesos = apache_mesos
        self._clock = clock
        self._instances = instances
        self._history = history
        self._series: dict[str, CrashSeries] = {}
        """The latest series of each instance, by instance id."""
        self._health = health
        self._failed_starts: dict[str, FailedStart] = {}

    def resume(self, instance: Instance) -> None:
        """Take over the crash series of an instance that was loaded from the store."""
        if instance.crashes:
            self._series[instance.id] = instance.crashes

    def get_series(self, instance: Instance) -> CrashSeries | None:
        """Return the instance's latest series of crashes, whether or not the instance has recovered since."""
        return self._series.get(instance.id)

    def find_failed_start(self, instance: Instance) -> FailedStart | None:
        """Return the failed start that the instance's task repeats, or None if there is none or the task has passed."""
        failed = self._failed_starts.get(instance.id)
        if failed is None or self._health.has_been_healthy(instance):
            return None
        is_repeated = instance.incarnation <= failed.next_incarnation
        return failed if is_repeated and failed.configuration == config_version(instance.app) else None

    def find_health_error(self, instance: Instance) -> str:
        """Return why the instance is not healthy. A task that had its whole grace period shows that best."""
        failed = self.find_failed_start(instance)
        return (failed and failed.error) or self._health.last_error(instance)

    def on_tasks_ended(self, instance: Instance) -> None:
        """Record a crash, if there was one, for an instance whose tasks have ended although they should run.

        The loss or shutdown of a host is not a crash.
        """
        # A pod has several tasks. Blame a task that failed in preference to a task that finished normally.
        for task in sorted(instance.tasks, key=lambda task: task.condition is Condition.FINISHED):
            if task.status and (kind := _classify_crash(task, task.status)):
                self.record_crash(instance, kind, task.status.message or task.status.state.value, task)
                return

        # None of the tasks has crashed. If the instance had already recovered from earlier crashes, forget them now.
        # Recovery is judged by the age of the current task, and the next task will be young. If the old crashes were
        # kept, the instance would then seem to be failing again.
        if self.find_ongoing_series(instance, instance.app, healthy=None) is None:
            self.forget(instance)

    def record_crash(self, instance: Instance, kind: CrashKind, message: str, task: InstanceTask | None = None) -> None:
        """Add a crash to the instance's series and to the app's history.

        `task` is the task that crashed. It defaults to the instance's current task. The call is ignored if a crash of
        any of the instance's current tasks has been counted already.
        """
        task = task or instance.task
        previous = self._series.get(instance.id)
        if task is None or instance.agent is None:
            return
        if previous and any(previous.task.task_id == current_task.id for current_task in instance.tasks):
            return

        seconds_run, configuration = self._instances.age(task), config_version(instance.app)
        if previous and (seconds_run >= STABLE_SECONDS or previous.configuration != configuration):
            previous = None  # a new series begins

        exit_match = _EXIT_STATUS.search(message) if kind is CrashKind.EXITED else None
        exit_status = int(exit_match[1]) if exit_match else None
        series = self._series[instance.id] = CrashSeries(
            crashes=previous.crashes + 1 if previous else 1,
            first_at=previous.first_at if previous else self._clock.now(),
            at=self._clock.now(),
            kind=kind,
            message=" ".join(message[:_MAX_MESSAGE_CHARACTERS].split()),
            exit_status=exit_status,
            task=next(place for place in list_task_places(instance) if place.task_id == task.id),
            lasted=seconds_run,
            configuration=configuration,
            exceeded_mem=_find_exceeded_mem_limit(instance.app, task),
            is_mixed=previous is not None and (previous.is_mixed or previous.kind is not kind),
            is_new_cause=previous is not None and (previous.kind, previous.exit_status) != (kind, exit_status),
        )

        if kind is CrashKind.UNHEALTHY and not self._health.has_been_healthy(instance):
            earlier = self.find_failed_start(instance)
            self._failed_starts[instance.id] = FailedStart(
                since=earlier.since if earlier else self._clock.now() - self._health.measure_run_time(instance),
                error=self._health.last_error(instance),
                task=series.task,
                next_incarnation=instance.incarnation + 1,
                configuration=configuration,
            )

        event = EventKind.UNHEALTHY if kind is CrashKind.UNHEALTHY else EventKind.CRASHED
        description = _describe_last_crash(series)
        if self._apache_mesos and _has_lost_docker(instance.app, task, exit_status):
            event = EventKind.LOST
            description = f"instance on {series.task.host} ended with status {exit_status}, as when Docker restarts"
        self._history.record_incident(instance, event, description, task, exit_status=exit_status)

    def forget(self, instance: Instance) -> None:
        self._series.pop(instance.id, None)
        self._failed_starts.pop(instance.id, None)

    def find_ongoing_series(self, instance: Instance, app: RunSpec, healthy: bool | None) -> CrashSeries | None:
        """Return the instance's series of crashes, or None if the instance has recovered or has had no crashes.

        `app` is the definition that the instance runs, or will run next. `healthy` is the result of its health checks,
        if known.

        An instance in a crash loop is running most of the time, so a running task does not prove a recovery. In
        general, the current task must have run clearly longer than the last crashed task.
        """
        series = self._series.get(instance.id)
        if series is None or series.configuration != config_version(app):
            return None

        # No new task has started since the last crash.
        if instance.task is None or instance.task.started_at is None or series.task.task_id == instance.task.id:
            return series

        # A new task has started. After a single crash, or after failures to launch, that already counts as a recovery.
        if series.crashes == 1 or series.kind is CrashKind.NOT_LAUNCHED:
            return None
        if series.kind is CrashKind.UNHEALTHY and healthy:
            return None
        # If the last two crashes had different causes, the instance is not repeating one failure. So a new task that
        # runs, and passes any health checks, counts as a recovery.
        if series.is_new_cause and (healthy or not app.has_health_checks):
            return None

        # If a restart of Docker ended the last crashed task, its run time says nothing about how long the app can run.
        lasted = 0.0 if series.exit_status == _DOCKER_FAILED else series.lasted
        seconds_to_recover = min(2 * lasted + _SETTLE_SECONDS, STABLE_SECONDS)
        return series if self._instances.age(instance.task) < seconds_to_recover else None


def describe_crash_kind(series: CrashSeries) -> str:
    """Return what happened at the last crash, as a verb phrase such as "failed to launch"."""
    if series.kind is CrashKind.NOT_LAUNCHED:
        return "failed to launch"
    if series.kind is CrashKind.UNHEALTHY:
        return "killed as unhealthy"
    return "exited" if series.exit_status == 0 else "crashed"


def describe_crash_cause(series: CrashSeries) -> str:
    """Return the cause of the last crash, such as "exit status 1".

    Running out of memory takes precedence over the exit status, which would only show that the task was killed.
    """
    if series.exceeded_mem is not None:
        return f"out of memory (mem: {series.exceeded_mem:.10g})"
    if series.exit_status is not None:
        explanation = _EXIT_EXPLANATION.fullmatch(series.message)
        return f"exit status {series.exit_status}" + (f" ({explanation[1]})" if explanation else "")
    return series.message


def _describe_last_crash(series: CrashSeries) -> str:
    """Return a line for the app's history, such as "instance crashed on host1, exit status 1"."""
    subject = f"container {series.task.container}" if series.task.container else "instance"
    cause = describe_crash_cause(series)
    is_raw_status_message = cause == series.message
    separator = ":" if is_raw_status_message else ","
    return f"{subject} {describe_crash_kind(series)} on {series.task.host}{separator} {cause}"


def _has_lost_docker(app: RunSpec, task: InstanceTask, exit_status: int | None) -> bool:
    """Return whether a running Docker task exited with the status that indicates a restart of the Docker engine.

    A task that had not started yet does not count. For such a task, the same status means that Docker refused the
    container.
    """
    is_in_docker = not isinstance(app, Pod) and app.container is not None and app.container.type == "DOCKER"
    return is_in_docker and task.started_at is not None and exit_status == _DOCKER_FAILED


def _find_exceeded_mem_limit(app: RunSpec, task: InstanceTask) -> float | None:
    """Return the task's `mem` limit if the task was killed for exceeding the limit, otherwise None."""
    if task.status is None or task.status.reason is not _Reason.REASON_CONTAINER_LIMITATION_MEMORY:
        return None
    if isinstance(app, Pod):
        return next(container.resources.mem for container in app.containers if container.name == task.container)
    return app.mem


def _classify_crash(task: InstanceTask, status: TaskStatus) -> CrashKind | None:
    """Return the kind of crash that the task's final status reports, or None if it is not a crash."""
    # The task is not to blame if its host was shutting down, or if it could not start because Docker is down.
    if is_host_stopping(status) or docker_down.marks_status(status):
        return None
    if task.condition is Condition.KILLED:
        return CrashKind.UNHEALTHY if status.healthy is False else None
    if task.condition is Condition.ERROR or status.reason in _NOT_LAUNCHED or _is_dropped_by_agent(task, status):
        return CrashKind.NOT_LAUNCHED
    return CrashKind.EXITED if task.condition in (Condition.FAILED, Condition.FINISHED) else None


def _is_dropped_by_agent(task: InstanceTask, status: TaskStatus) -> bool:
    """Return whether the agent dropped the task before the task ran.

    Apache's agent does this if the task's Unix user does not exist. A task that the master drops does not count,
    because that says nothing about the app.
    """
    never_ran = task.condition in (Condition.DROPPED, Condition.GONE) and task.started_at is None
    return never_ran and status.source is TaskStatus.Source.SOURCE_AGENT
