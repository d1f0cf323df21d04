"""The logic of the command executor, which runs exactly one task.

`CommandExecutor` is told about the agent's events, and about the start and exit of the task's command. It responds with
status updates and signals. It is synchronous and does no I/O itself, but acts through `CommandEffects`. The module
`command` implements those effects for a process, and the module `docker` implements them for a container.
"""

from __future__ import annotations

from typing import Protocol

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.executor.task_life import (
    SHUTDOWN_MARGIN_SECONDS,
    Identity,
    Reports,
    TaskCommand,
    TaskLife,
    grace_seconds,
    has_killing_state,
)
from mesosctl.runtime.protocol.basics import Labels
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import ContainerStatus
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskStatus


class CommandEffects(TaskCommand, Protocol):
    """The I/O that the executor needs from the program around it."""

    def send(self, call: Call) -> None: ...

    def start(self, task: TaskInfo) -> None:
        """Start the task's command, and then call the executor's `on_started` or `on_failed`, at once or later.

        Raises OSError, ValueError or LookupError if the command cannot be started.
        """

    def stop(self) -> None:
        """Make the executor exit."""


class CommandExecutor:
    """The state machine of the command executor."""

    def __init__(
        self, identity: Identity, shutdown_grace_seconds: float, clock: Clock, effects: CommandEffects
    ) -> None:
        self._shutdown_grace_seconds = shutdown_grace_seconds
        self._clock = clock
        self._effects = effects
        self._reports = Reports(identity, clock, effects.send)
        self._framework: FrameworkInfo | None = None
        # None until the agent has sent the task.
        self._task: TaskLife | None = None
        self._is_abandoned = False
        """Whether the agent is gone for good. The executor then exits without waiting for acknowledgements."""

    def subscription(self) -> Call:
        return self._reports.make_subscribe_call([self._task.info] if self._task else [])

    def event(self, event: Event) -> None:
        match event.type:
            case Event.Type.SUBSCRIBED if event.subscribed:
                self._framework = event.subscribed.framework_info
                self._reports.on_subscribed()
                if self._task:
                    self._task.on_agent_reconnected()
            case Event.Type.LAUNCH if event.launch and self._task is None:
                self._launch(event.launch.task)
            case Event.Type.KILL if event.kill and self._task and event.kill.task_id == self._task.info.task_id:
                self._task.kill(grace_seconds(event.kill.kill_policy or self._task.info.kill_policy))
            case Event.Type.ACKNOWLEDGED if event.acknowledged:
                self._reports.on_acknowledged(event.acknowledged.task_id.value, event.acknowledged.uuid)
                # Exit once the task has ended and no status is waiting for its acknowledgement.
                if self._task and not self._task.is_alive and not self._reports.has_unacknowledged:
                    self._effects.stop()
            case Event.Type.SHUTDOWN | Event.Type.ERROR:
                self._shut_down()

    def disconnected(self) -> None:
        if self._task:
            self._task.on_agent_lost()

    def abandoned(self) -> None:
        """Kill the task and exit, because the agent is gone for good or does not know this executor."""
        self._is_abandoned = True
        self._shut_down()

    def on_crashed(self, message: str) -> list[Call]:
        """Fail the task after an unexpected exception, and return the calls to send before exiting."""
        if self._task:
            self._task.on_executor_crashed(message)
        return self._reports.make_unacknowledged_calls()

    def on_started(
        self, container_status: ContainerStatus | None = None, data: bytes | None = None, labels: Labels | None = None
    ) -> None:
        """Report that the command is running. The arguments go into the status update."""
        assert self._task is not None
        self._task.on_started(container_status, data, labels)

    def on_failed(self, problem: str, *, may_have_started: bool = False) -> None:
        """Fail the task because its command could not be started.

        The status update normally has the reason REASON_COMMAND_EXECUTOR_FAILED. Marathon concludes from that reason
        that the task never ran, and so has not changed its persistent volume. Pass `may_have_started` if the command
        may have run after all. The update then has the reason REASON_EXECUTOR_TERMINATED instead.
        """
        assert self._task is not None
        if may_have_started:
            self._task.on_start_failed(problem, TaskStatus.Reason.REASON_EXECUTOR_TERMINATED)
        else:
            self._task.on_start_failed(problem)
        self._stop_if_abandoned()

    def on_stop_signal_pending(self) -> None:
        """Suspend the countdown to SIGKILL (the grace period), because SIGTERM has not reached the command yet."""
        assert self._task is not None
        self._task.on_stop_signal_pending()

    def on_stop_signal_delivered(self) -> None:
        """Start the task's grace period, now that SIGTERM has reached the command."""
        assert self._task is not None
        self._task.on_stop_signal_delivered()

    def on_exited(self, status: int, message: str | None = None, limitation: TaskStatus.Reason | None = None) -> None:
        """Report that the command has exited. `status` is encoded as by waitpid(2).

        If the command was killed for exceeding a resource limit, `limitation` says which limit.
        """
        assert self._task is not None
        self._task.on_exited(status, message, limitation)
        self._stop_if_abandoned()

    def _launch(self, task: TaskInfo) -> None:
        supports_killing_state = has_killing_state(self._framework)
        self._task = TaskLife(
            task, self._clock, self._effects, self._reports.report, has_killing_state=supports_killing_state
        )
        try:
            self._effects.start(task)
        except (OSError, ValueError, LookupError) as error:
            self.on_failed(str(error))

    def _shut_down(self) -> None:
        """Kill the task before the executor's shutdown grace period ends.

        If no task is alive, exit at once, unless a status update still waits for an acknowledgement that can arrive.
        """
        if self._task and self._task.is_alive:
            # The agent kills this executor when the shutdown grace period ends. Leave a margin to kill the task before
            # that.
            max_grace_seconds = max(0.0, self._shutdown_grace_seconds - SHUTDOWN_MARGIN_SECONDS)
            self._task.kill(min(self._task.grace_seconds, max_grace_seconds))
        elif self._is_abandoned or not self._reports.has_unacknowledged:
            self._effects.stop()

    def _stop_if_abandoned(self) -> None:
        if self._is_abandoned:
            self._effects.stop()
