"""The state machine of one task inside its executor, and the delivery of the task's status updates to the agent.

The executor tells `TaskLife` what happens to the task's command, and `TaskLife` decides which signals to send and which
statuses to report. The rules follow Apache Mesos' executors (src/launcher/executor.cpp, default_executor.cpp). A task
is STARTING when it arrives, and RUNNING once its command runs. A kill sends SIGTERM, and then SIGKILL after a grace
period. The task then counts as killed even if its command exits with 0.

`Reports` keeps each status until the agent acknowledges it, and resends the unacknowledged statuses whenever the
executor subscribes. Both classes are synchronous and do no I/O.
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
from mesosctl.runtime.task_labels import KILLED_AFTER, STOPS_PARENTS_FIRST, label_value

if TYPE_CHECKING:
    from mesosctl.runtime.executor.checks.machine import CheckProber, TaskChecks

DEFAULT_KILL_GRACE_SECONDS = 3.0
_REST_SHARE, _MIN_REST_SECONDS = 0.2, 1.0
"""How much of the grace period is left for the processes whose parents have not stopped them."""

Reason = TaskStatus.Reason


class TaskCommand(Protocol):
    """The running command of the task."""

    def signal(self, number: int) -> None:
        """Send a signal to the command's processes."""

    def terminate_rest(self) -> None:
        """Send SIGTERM to the processes that were left to their parents; see `STOPS_PARENTS_FIRST`."""

    def prober(self) -> CheckProber:
        """Return the object that runs the task's checks and health checks."""


class TaskLife:
    """Tracks one task from its arrival to its final status, including its checks and the steps of a kill."""

    def __init__(
        self,
        task: TaskInfo,
        clock: Clock,
        command: TaskCommand,
        report: Callable[[TaskStatus], None],
        *,
        has_killing_state: bool,
    ) -> None:
        """Report TASK_STARTING for a task that has just arrived.

        The caller then starts the command, and calls `on_started` or `on_start_failed`. `report` is called with every
        status of the task. `has_killing_state` says whether the framework supports TASK_KILLING.
        """
        self.info = task
        self.is_alive = True
        """Whether the command is being started or is running."""
        self.state = TaskState.TASK_STARTING

        self._clock = clock
        self._command = command
        self._report = report
        self._has_killing_state = has_killing_state

        self._is_running = False
        self._container_status: ContainerStatus | None = None

        # When the grace period began, or None if the task has not been asked to stop. `kill` sets this to the current
        # time. If SIGTERM reaches the command only later, the grace period starts again at that moment.
        self._grace_started_at: float | None = None
        self._kill_grace = 0.0
        """The grace period of the latest kill, in seconds."""
        self._is_signal_pending = False
        self._sigkill_timer: Timer | None = None
        """The timer that sends SIGKILL at the end of the grace period."""
        self._rest_timer: Timer | None = None
        """The timer that calls `terminate_rest` shortly before that."""
        self._completion_timer: Timer | None = None
        """The timer that kills the task when its `max_completion_time` is over."""
        self._overdue = False
        """Whether the task is being killed because it exceeded its `max_completion_time`."""

        self._checks: TaskChecks | None = None
        self._last_status: TaskStatus
        """The status that was reported last."""
        self._fatal_health_failure: str | None = None
        """If the task is being killed because its health check failed too often, the message of the last failure."""
        self._exceeded_grace: float | None = None
        """If the command outlived its grace period and got SIGKILL, the length of that period in seconds."""

        self._report_state(TaskState.TASK_STARTING)

    @property
    def is_killed(self) -> bool:
        """Whether the task was asked to stop. Its command may still be running."""
        return self._grace_started_at is not None

    @property
    def grace_seconds(self) -> float:
        """The seconds between SIGTERM and SIGKILL, according to the task's own kill policy."""
        return grace_seconds(self.info.kill_policy)

    def on_started(
        self, container_status: ContainerStatus | None = None, data: bytes | None = None, labels: Labels | None = None
    ) -> None:
        """Report TASK_RUNNING now that the command runs, and start the task's time limit and checks.

        If the task was killed while it was starting, send SIGTERM instead. `container_status` is added to all statuses
        from now on. `data` and `labels` are added only to the TASK_RUNNING status.
        """
        self._is_running = True
        self._container_status = container_status
        if self.is_killed:
            self._command.signal(signal.SIGTERM)  # the command could not be signalled before
            return

        self._report_state(TaskState.TASK_RUNNING, data=data, labels=labels)
        if self.info.max_completion_time:
            seconds = self.info.max_completion_time.nanoseconds / 1e9
            self._completion_timer = self._clock.after(seconds, self._kill_overdue_task)
        if self.info.health_check or self.info.check:
            self._checks = self._start_checks()

    def on_start_failed(self, problem: str, reason: TaskStatus.Reason = Reason.REASON_COMMAND_EXECUTOR_FAILED) -> None:
        """Report the task's final status after its command could not be started."""
        self.on_lost(f"Failed to run the command: {problem}", reason)

    def on_lost(self, message: str, reason: TaskStatus.Reason | None = None) -> None:
        """Report the task's final status if there is no exit status, for example because the command never started."""
        self._mark_ended()
        self._report_state(TaskState.TASK_KILLED if self.is_killed else TaskState.TASK_FAILED, message, reason)

    def on_executor_crashed(self, message: str) -> None:
        """Send SIGKILL and report a final status at once, because the executor cannot continue.

        This does not wait for the command to exit. It does nothing if the task has ended already.
        """
        if self.is_alive:
            # The crash may have come from sending a signal, so sending this signal may fail too.
            with suppress(Exception):
                self._command.signal(signal.SIGKILL)
            self.on_lost(message, Reason.REASON_EXECUTOR_TERMINATED)

    def on_exited(self, status: int, message: str | None = None, limitation: TaskStatus.Reason | None = None) -> None:
        """Report the task's final status after its command has exited.

        `status` is the wait status from waitpid(2). `limitation` names the resource limit that the command exceeded, if
        any.
        """
        self._mark_ended()

        if self._overdue:
            state, reason = TaskState.TASK_FAILED, Reason.REASON_MAX_COMPLETION_TIME_REACHED
        elif limitation:
            state, reason = TaskState.TASK_FAILED, limitation
        elif self.is_killed:
            state, reason = TaskState.TASK_KILLED, None
        elif status:
            state, reason = TaskState.TASK_FAILED, None
        else:
            state, reason = TaskState.TASK_FINISHED, None

        message = self._fatal_health_failure or message or f"Command {describe_wait_status(status)}"
        labels = None
        # Report a SIGKILL in the message, and also in a label, from which programs can read the length of the grace
        # period.
        if self._exceeded_grace:
            message += f"; killed after its grace period of {self._exceeded_grace:g} s"
            labels = Labels((Label(KILLED_AFTER, f"{self._exceeded_grace:g}"),))

        self._report_state(state, message, reason, healthy=False if self._fatal_health_failure else None, labels=labels)

    def kill(self, grace_seconds: float) -> None:
        """Stop the task with SIGTERM, and with SIGKILL `grace_seconds` later.

        SIGTERM is sent only once. A repeated call only replaces the grace period, which moves the time of the SIGKILL.
        """
        if not self.is_alive:
            return

        if self._grace_started_at is None:
            self._grace_started_at = self._clock.monotonic()
            self._stop_checks()
            if self._has_killing_state and not self._overdue:
                self._report_state(TaskState.TASK_KILLING)
            if self._is_running:
                self._command.signal(signal.SIGTERM)

        self._kill_grace = grace_seconds
        self._schedule_sigkill()

    def on_stop_signal_pending(self) -> None:
        """Suspend the grace period until `on_stop_signal_delivered` is called.

        Some executors send SIGTERM through the agent or the Docker engine, which may be unavailable for a while. The
        task should still get its full grace period.
        """
        self._is_signal_pending = True
        self._schedule_sigkill()

    def on_stop_signal_delivered(self) -> None:
        """Start the grace period, now that SIGTERM has reached the command."""
        self._is_signal_pending = False
        self._grace_started_at = self._clock.monotonic()
        self._schedule_sigkill()

    def _schedule_sigkill(self) -> None:
        """Replace the timers of the grace period. While SIGTERM is still waiting to be delivered, only cancel them."""
        for timer in filter(None, (self._sigkill_timer, self._rest_timer)):
            timer.cancel()
        if self.is_alive and self._grace_started_at is not None and not self._is_signal_pending:
            seconds_left = self._grace_started_at + self._kill_grace - self._clock.monotonic()
            if label_value(self.info.labels, STOPS_PARENTS_FIRST):
                rest_seconds = max(_REST_SHARE * self._kill_grace, _MIN_REST_SECONDS)
                self._rest_timer = self._clock.after(
                    max(0.0, seconds_left - rest_seconds), self._command.terminate_rest
                )
            self._sigkill_timer = self._clock.after(max(0.0, seconds_left), self._send_sigkill)

    def _send_sigkill(self) -> None:
        """Send SIGKILL, because the grace period is over."""
        if self._is_running:
            self._exceeded_grace = self._kill_grace
        self._command.signal(signal.SIGKILL)

    def on_agent_lost(self) -> None:
        """Pause the checks while the agent is unreachable.

        Nobody would receive the results of the checks, and some checks need the agent to run.
        """
        self._stop_checks()

    def on_agent_reconnected(self) -> None:
        """Resume the checks after the executor has reconnected to the agent."""
        if self._checks and self._is_running and not self.is_killed:
            self._checks.resume()

    def health_changed(self, healthy: bool | None, cause: str | None, *, must_kill: bool) -> None:
        """Report a result of the health check, and kill the task if the check has failed too often."""
        self._report_check_result(Reason.REASON_TASK_HEALTH_CHECK_STATUS_UPDATED, healthy=healthy, message=cause)
        if must_kill:
            self._fatal_health_failure = cause
            self.kill(self.grace_seconds)

    def check_changed(self, status: CheckStatusInfo) -> None:
        self._report_check_result(Reason.REASON_TASK_CHECK_STATUS_UPDATED, check_status=status)

    def _mark_ended(self) -> None:
        """Record that the command is gone, and stop the checks and timers."""
        self.is_alive = self._is_running = False
        self._stop_checks()
        for timer in (self._sigkill_timer, self._rest_timer, self._completion_timer):
            if timer:
                timer.cancel()

    def _start_checks(self) -> TaskChecks:
        # Most tasks have no checks, so the module is imported only when it is needed.
        from mesosctl.runtime.executor.checks.machine import TaskChecks

        return TaskChecks(self.info, self._clock, self._command.prober(), self)

    def _stop_checks(self) -> None:
        if self._checks:
            self._checks.pause()

    def _kill_overdue_task(self) -> None:
        if not self.is_killed:
            self._overdue = True
            self.kill(0)

    def _report_state(
        self,
        state: TaskState,
        message: str | None = None,
        reason: TaskStatus.Reason | None = None,
        *,
        healthy: bool | None = None,
        data: bytes | None = None,
        labels: Labels | None = None,
    ) -> None:
        """Move the task to `state`, and report a new status for it."""
        check_status = None
        if self.info.check:
            from mesosctl.runtime.executor.checks.machine import make_check_status

            check_status = make_check_status(self.info.check, None)

        self.state = state
        self._last_status = TaskStatus(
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
        self._report(self._last_status)

    def _report_check_result(
        self, reason: TaskStatus.Reason, **changed_fields: bool | str | CheckStatusInfo | None
    ) -> None:
        """Report the new result of a check.

        A task can have both a health check and a general check. The update is a copy of the last status with only
        `changed_fields` replaced, so that it keeps the result of the other check.
        """
        self._last_status = replace(self._last_status, reason=reason, **changed_fields)
        self._report(self._last_status)


def grace_seconds(policy: KillPolicy | None) -> float:
    """Return the seconds between SIGTERM and SIGKILL that a kill policy asks for, or the default."""
    if policy and policy.grace_period:
        return policy.grace_period.nanoseconds / 1e9
    return DEFAULT_KILL_GRACE_SECONDS


def describe_wait_status(status: int) -> str:
    """Describe the end of a process in Mesos' words: "exited with status 3", "terminated with signal Killed"."""
    if os.WIFEXITED(status):
        return f"exited with status {os.WEXITSTATUS(status)}"
    core = " (core dumped)" if os.WCOREDUMP(status) else ""
    return f"terminated with signal {signal.strsignal(os.WTERMSIG(status))}{core}"


SHUTDOWN_MARGIN_SECONDS = 1.0
"""When the agent shuts an executor down, the executor sends its tasks SIGKILL this long before the agent's deadline."""


class Identity(msgspec.Struct, frozen=True):
    """The ids with which an executor identifies itself in every call to the agent."""

    framework_id: FrameworkID
    executor_id: ExecutorID


class Reports:
    """Sends an executor's status updates to the agent, and keeps them until the agent acknowledges them."""

    def __init__(self, identity: Identity, clock: Clock, send: Callable[[Call], None]) -> None:
        self._identity = identity
        self._clock = clock
        self._send = send
        self._unacknowledged: dict[bytes, Call.Update] = {}
        """The updates that the agent has not acknowledged yet, by their UUIDs."""
        self._uuids_in_subscription: frozenset[bytes] = frozenset()
        """The UUIDs of the updates that the latest SUBSCRIBE call contained."""
        self._acknowledged_task_ids: set[str] = set()
        """The ids of the tasks for which the agent has acknowledged at least one status."""

    @property
    def has_unacknowledged(self) -> bool:
        """Whether some statuses are not acknowledged yet."""
        return bool(self._unacknowledged)

    def report(self, status: TaskStatus) -> None:
        """Add the executor's id, the time and a new UUID to a status, and send it."""
        new_uuid = uuid.UUID(bytes=os.urandom(16), version=4).bytes
        executor_id = self._identity.executor_id
        status = replace(status, executor_id=executor_id, timestamp=self._clock.now(), uuid=new_uuid)
        self._unacknowledged[new_uuid] = update = Call.Update(status)
        self._send(self._make_call(Call.Type.UPDATE, update=update))

    def on_acknowledged(self, task_id: str, status_uuid: bytes) -> None:
        self._acknowledged_task_ids.add(task_id)
        self._unacknowledged.pop(status_uuid, None)

    def make_unacknowledged_calls(self) -> list[Call]:
        """Return an UPDATE call for each status that the agent has not acknowledged."""
        return [self._make_call(Call.Type.UPDATE, update=update) for update in self._unacknowledged.values()]

    def make_subscribe_call(self, tasks: Iterable[TaskInfo]) -> Call:
        """Return the SUBSCRIBE call, for the first connection or for a reconnection.

        `tasks` are all tasks that this executor has received. The call lists each task for which the agent has not
        acknowledged any status yet. The call also contains all unacknowledged updates.
        """
        unacknowledged_tasks = tuple(task for task in tasks if task.task_id.value not in self._acknowledged_task_ids)
        self._uuids_in_subscription = frozenset(self._unacknowledged)
        subscribe = Call.Subscribe(unacknowledged_tasks, tuple(self._unacknowledged.values()))
        return self._make_call(Call.Type.SUBSCRIBE, subscribe=subscribe)

    def on_subscribed(self) -> None:
        """Resend the statuses that were reported after the SUBSCRIBE call was built.

        The SUBSCRIBE call did not contain these statuses. They were sent as separate calls, but the agent may have
        dropped those calls because it had not accepted the subscription yet.
        """
        for status_uuid, update in self._unacknowledged.items():
            if status_uuid not in self._uuids_in_subscription:
                self._send(self._make_call(Call.Type.UPDATE, update=update))

    def _make_call(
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
    """Return whether a framework supports TASK_KILLING."""
    killing = FrameworkInfo.Capability.Type.TASK_KILLING_STATE
    return framework is not None and any(capability.type is killing for capability in framework.capabilities)
