"""The life of one task in its executor: which signals and statuses follow from what happens to its command.

As in Apache Mesos' executors (src/launcher/executor.cpp, default_executor.cpp), it is STARTING when the task arrives
and RUNNING when its command runs. A kill is SIGTERM, then SIGKILL after a grace period, and counts as killed even if
the command exits with 0. `Reports` keeps the statuses until the agent acknowledges them, and repeats the others with
each subscription. Synchronous and without I/O.
"""

from __future__ import annotations

import os
import signal
import uuid
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol

import msgspec
from msgspec.structs import replace

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.protocol.basics import ExecutorID, FrameworkID, Label, Labels
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import ContainerStatus, KillPolicy
from mesosctl.runtime.protocol.executor import Call
from mesosctl.runtime.protocol.tasks import CheckStatusInfo, TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.task_labels import KILLED_AFTER

if TYPE_CHECKING:
    from mesosctl.runtime.executor.checks.machine import CheckProber, TaskChecks

DEFAULT_KILL_GRACE_SECONDS = 3.0

Reason = TaskStatus.Reason


class TaskCommand(Protocol):
    """The running command of the task."""

    def signal(self, number: int) -> None:
        """Send a signal to its processes."""

    def prober(self) -> CheckProber:
        """Return the prober for the task's checks."""


class TaskLife:
    def __init__(
        self,
        task: TaskInfo,
        clock: Clock,
        command: TaskCommand,
        report: Callable[[TaskStatus], None],
        *,
        has_killing_state: bool,
    ) -> None:
        """Begin with a task that has arrived. It is STARTING; the caller starts its command and then calls `started` or
        `failed`.

        `report` is called with every status. `has_killing_state` says whether the framework supports TASK_KILLING.
        """
        self.info = task
        self.is_alive = True
        """The command is being started or runs."""
        self.state = TaskState.TASK_STARTING
        self._clock = clock
        self._command = command
        self._report = report
        self._has_killing_state = has_killing_state
        self._running = False
        self._container_status: ContainerStatus | None = None
        self._killed_at: float | None = None
        self._kill_grace = 0.0
        """The grace period of the latest kill, in seconds."""
        self._is_signal_pending = False
        self._escalation: Timer | None = None
        self._completion: Timer | None = None
        self._overdue = False
        self._checks: TaskChecks | None = None
        self._last: TaskStatus
        self._fatal_result: str | None = None
        """The last result of its health check, if it is being killed because that failed too often."""
        self._exceeded_grace: float | None = None
        """The grace period in seconds, once it has run out."""
        self._update(TaskState.TASK_STARTING)

    @property
    def is_killed(self) -> bool:
        """Whether it was asked to end."""
        return self._killed_at is not None

    @property
    def grace_seconds(self) -> float:
        """Seconds from SIGTERM to SIGKILL, as the task requests it."""
        return grace_seconds(self.info.kill_policy)

    def started(
        self, container_status: ContainerStatus | None = None, data: bytes | None = None, labels: Labels | None = None
    ) -> None:
        """The command runs. `container_status` is added to all statuses from now on, the other arguments only to
        this one."""
        self._running = True
        self._container_status = container_status
        if self.is_killed:
            self._command.signal(signal.SIGTERM)  # the command could not be signalled before
            return
        self._update(TaskState.TASK_RUNNING, data=data, labels=labels)
        if self.info.max_completion_time:
            seconds = self.info.max_completion_time.nanoseconds / 1e9
            self._completion = self._clock.after(seconds, self._time_is_up)
        if self.info.health_check or self.info.check:
            self._checks = self._start_checks()

    def failed(self, problem: str, reason: TaskStatus.Reason = Reason.REASON_COMMAND_EXECUTOR_FAILED) -> None:
        """The command could not be started."""
        self.lost(f"Failed to run the command: {problem}", reason)

    def lost(self, message: str, reason: TaskStatus.Reason | None = None) -> None:
        """The command does not run, and its exit status is unknown."""
        self._ended()
        self._update(TaskState.TASK_KILLED if self.is_killed else TaskState.TASK_FAILED, message, reason)

    def crashed(self, message: str) -> None:
        """The executor cannot continue: kill the command, if there is one, without waiting for its end."""
        if self.is_alive:
            with suppress(Exception):  # signalling may be what has failed
                self._command.signal(signal.SIGKILL)
            self.lost(message, Reason.REASON_EXECUTOR_TERMINATED)

    def exited(self, status: int, message: str | None = None, limitation: TaskStatus.Reason | None = None) -> None:
        """The command has ended. `status` is that of waitpid(2); `limitation` is the limit that it exceeded, if any."""
        self._ended()
        if self._overdue:
            state, reason = TaskState.TASK_FAILED, Reason.REASON_MAX_COMPLETION_TIME_REACHED
        elif limitation:
            state, reason = TaskState.TASK_FAILED, limitation
        elif self.is_killed:
            state, reason = TaskState.TASK_KILLED, None
        else:
            state, reason = TaskState.TASK_FAILED if status else TaskState.TASK_FINISHED, None
        message = self._fatal_result or message or f"Command {describe(status)}"
        labels = None
        if self._exceeded_grace:
            message += f"; killed after its grace period of {self._exceeded_grace:g} s"
            labels = Labels((Label(KILLED_AFTER, f"{self._exceeded_grace:g}"),))
        self._update(state, message, reason, healthy=False if self._fatal_result else None, labels=labels)

    def kill(self, grace_seconds: float) -> None:
        """Send SIGTERM once. Every further kill only changes the time of the SIGKILL."""
        if not self.is_alive:
            return
        if self._killed_at is None:
            self._killed_at = self._clock.monotonic()
            self._stop_checks()
            if self._has_killing_state and not self._overdue:
                self._update(TaskState.TASK_KILLING)
            if self._running:
                self._command.signal(signal.SIGTERM)
        self._kill_grace = grace_seconds
        self._schedule_escalation()

    def stop_signal_pending(self) -> None:
        """The SIGTERM goes through the agent or Docker's engine, which may be away. The grace period waits for it."""
        self._is_signal_pending = True
        self._schedule_escalation()

    def stop_signal_delivered(self) -> None:
        """The grace period begins."""
        self._is_signal_pending = False
        self._killed_at = self._clock.monotonic()
        self._schedule_escalation()

    def _schedule_escalation(self) -> None:
        if self._escalation:
            self._escalation.cancel()
        if self.is_alive and self._killed_at is not None and not self._is_signal_pending:
            left = self._killed_at + self._kill_grace - self._clock.monotonic()
            self._escalation = self._clock.after(max(0.0, left), self._escalate)

    def _escalate(self) -> None:
        if self._running:
            self._exceeded_grace = self._kill_grace
        self._command.signal(signal.SIGKILL)

    def agent_lost(self) -> None:
        """Pause the checks: nobody receives their results, and some need the agent."""
        self._stop_checks()

    def agent_found(self) -> None:
        if self._checks and self._running and not self.is_killed:
            self._checks.resume()

    def health_changed(self, healthy: bool | None, cause: str | None, *, must_kill: bool) -> None:
        self._observe(Reason.REASON_TASK_HEALTH_CHECK_STATUS_UPDATED, healthy=healthy, message=cause)
        if must_kill:
            self._fatal_result = cause
            self.kill(self.grace_seconds)

    def check_changed(self, status: CheckStatusInfo) -> None:
        self._observe(Reason.REASON_TASK_CHECK_STATUS_UPDATED, check_status=status)

    def _ended(self) -> None:
        self.is_alive = self._running = False
        self._stop_checks()
        for timer in (self._escalation, self._completion):
            if timer:
                timer.cancel()

    def _start_checks(self) -> TaskChecks:
        from mesosctl.runtime.executor.checks.machine import (
            TaskChecks,
        )  # most tasks have none, so they are imported late

        return TaskChecks(self.info, self._clock, self._command.prober(), self)

    def _stop_checks(self) -> None:
        if self._checks:
            self._checks.pause()

    def _time_is_up(self) -> None:
        if not self.is_killed:
            self._overdue = True
            self.kill(0)

    def _update(
        self,
        state: TaskState,
        message: str | None = None,
        reason: TaskStatus.Reason | None = None,
        *,
        healthy: bool | None = None,
        data: bytes | None = None,
        labels: Labels | None = None,
    ) -> None:
        check_status = None
        if self.info.check:
            from mesosctl.runtime.executor.checks.machine import empty_status

            check_status = empty_status(self.info.check)
        self.state = state
        self._last = TaskStatus(
            task_id=self.info.task_id,
            state=state,
            message=message,
            reason=reason,
            source=TaskStatus.Source.SOURCE_EXECUTOR,
            healthy=healthy,
            check_status=check_status,
            container_status=self._container_status,
            data=data,
            labels=labels,
        )
        self._report(self._last)

    def _observe(self, reason: TaskStatus.Reason, **seen: bool | str | CheckStatusInfo | None) -> None:
        """Report the result of a check, together with all earlier ones."""
        self._last = replace(self._last, reason=reason, **seen)
        self._report(self._last)


def grace_seconds(policy: KillPolicy | None) -> float:
    if policy and policy.grace_period:
        return policy.grace_period.nanoseconds / 1e9
    return DEFAULT_KILL_GRACE_SECONDS


def describe(status: int) -> str:
    """Describe the end of a process in Mesos' words: "exited with status 3", "terminated with signal Killed"."""
    if os.WIFEXITED(status):
        return f"exited with status {os.WEXITSTATUS(status)}"
    core = " (core dumped)" if os.WCOREDUMP(status) else ""
    return f"terminated with signal {signal.strsignal(os.WTERMSIG(status))}{core}"


SHUTDOWN_MARGIN_SECONDS = 1.0
"""An executor kills its tasks this much earlier than the agent would kill the executor."""


class Identity(msgspec.Struct, frozen=True):
    framework_id: FrameworkID
    executor_id: ExecutorID


class Reports:
    def __init__(self, identity: Identity, clock: Clock, send: Callable[[Call], None]) -> None:
        self._identity = identity
        self._clock = clock
        self._send = send
        self._unacknowledged: dict[bytes, Call.Update] = {}
        self._repeated: frozenset[bytes] = frozenset()
        """Those in the latest call to subscribe."""
        self._known: set[str] = set()
        """The tasks with at least one acknowledged status."""

    @property
    def waiting(self) -> bool:
        """Whether some statuses are not acknowledged yet."""
        return bool(self._unacknowledged)

    def report(self, status: TaskStatus) -> None:
        new_uuid = uuid.UUID(bytes=os.urandom(16), version=4).bytes
        executor_id = self._identity.executor_id
        status = replace(status, executor_id=executor_id, timestamp=self._clock.now(), uuid=new_uuid)
        self._unacknowledged[new_uuid] = update = Call.Update(status)
        self._send(self._call(Call.Type.UPDATE, update=update))

    def acknowledged(self, task_id: str, acknowledged: bytes) -> None:
        self._known.add(task_id)
        self._unacknowledged.pop(acknowledged, None)

    def unacknowledged(self) -> list[Call]:
        """Return the calls that repeat all unacknowledged statuses."""
        return [self._call(Call.Type.UPDATE, update=update) for update in self._unacknowledged.values()]

    def subscription(self, tasks: Iterable[TaskInfo]) -> Call:
        """Return the call to subscribe with, for the first time or again. `tasks`: all tasks that this executor
        received."""
        unknown = tuple(task for task in tasks if task.task_id.value not in self._known)
        self._repeated = frozenset(self._unacknowledged)
        subscribe = Call.Subscribe(unknown, tuple(self._unacknowledged.values()))
        return self._call(Call.Type.SUBSCRIBE, subscribe=subscribe)

    def subscribed(self) -> None:
        """The agent has subscribed this executor. Statuses that were sent during the call may have come too early,
        and are repeated."""
        for known, update in self._unacknowledged.items():
            if known not in self._repeated:
                self._send(self._call(Call.Type.UPDATE, update=update))

    def _call(
        self, type_: Call.Type, subscribe: Call.Subscribe | None = None, update: Call.Update | None = None
    ) -> Call:
        return Call(
            executor_id=self._identity.executor_id,
            framework_id=self._identity.framework_id,
            type=type_,
            subscribe=subscribe,
            update=update,
        )


def has_killing_state(framework: FrameworkInfo | None) -> bool:
    """Check whether a framework supports TASK_KILLING."""
    killing = FrameworkInfo.Capability.Type.TASK_KILLING_STATE
    return framework is not None and any(capability.type is killing for capability in framework.capabilities)
