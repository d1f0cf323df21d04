"""The command executor's decisions about its one task: which calls to the agent and signals to the command follow
from the agent's events and the end of the command. Synchronous and without I/O.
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
    """The effects through which the executor acts."""

    def send(self, call: Call) -> None: ...

    def start(self, task: TaskInfo) -> None:
        """Start the command: `started` or `failed` follows, at once or later.

        Raises OSError, ValueError or LookupError if it cannot start.
        """

    def stop(self) -> None:
        """Exit: everything is done."""


class CommandExecutor:
    def __init__(
        self, identity: Identity, shutdown_grace_seconds: float, clock: Clock, effects: CommandEffects
    ) -> None:
        self._shutdown_grace_seconds = shutdown_grace_seconds
        self._clock = clock
        self._effects = effects
        self._reports = Reports(identity, clock, effects.send)
        self._framework: FrameworkInfo | None = None
        self._life: TaskLife | None = None
        self._orphaned = False
        """The agent is gone: stop without waiting for acknowledgements."""

    def subscription(self) -> Call:
        """Return the call to subscribe with, for the first time or again."""
        return self._reports.subscription([self._life.info] if self._life else [])

    def event(self, event: Event) -> None:
        """Handle an event of the agent."""
        match event.type:
            case Event.Type.SUBSCRIBED if event.subscribed:
                self._framework = event.subscribed.framework_info
                self._reports.subscribed()
                if self._life:
                    self._life.agent_found()
            case Event.Type.LAUNCH if event.launch and self._life is None:
                self._launch(event.launch.task)
            case Event.Type.KILL if event.kill and self._life and event.kill.task_id == self._life.info.task_id:
                policy = event.kill.kill_policy
                self._life.kill(grace_seconds(policy) if policy else self._life.grace_seconds)
            case Event.Type.ACKNOWLEDGED if event.acknowledged:
                self._reports.acknowledged(event.acknowledged.task_id.value, event.acknowledged.uuid)
                if self._life and not self._life.is_alive and not self._reports.waiting:
                    self._effects.stop()
            case Event.Type.SHUTDOWN | Event.Type.ERROR:
                self._shut_down()
            case _:
                pass

    def disconnected(self) -> None:
        """The connection to the agent was lost, for a while or for good."""
        if self._life:
            self._life.agent_lost()

    def abandoned(self) -> None:
        """The agent is gone for good, or does not know this executor: end the task and stop."""
        self._orphaned = True
        self._shut_down()

    def crashed(self, message: str) -> list[Call]:
        """Fail the task after an unexpected exception. Returns the calls to make before exiting."""
        if self._life:
            self._life.crashed(message)
        return self._reports.unacknowledged()

    def started(
        self, container_status: ContainerStatus | None = None, data: bytes | None = None, labels: Labels | None = None
    ) -> None:
        """See TaskLife."""
        assert self._life is not None
        self._life.started(container_status, data, labels)

    def failed(self, problem: str, *, may_have_started: bool = False) -> None:
        """See TaskLife. Marathon concludes from the reason whether a volume is untouched."""
        assert self._life is not None
        if may_have_started:
            self._life.failed(problem, TaskStatus.Reason.REASON_EXECUTOR_TERMINATED)
        else:
            self._life.failed(problem)
        self._stop_if_orphaned()

    def stop_signal_pending(self) -> None:
        """See TaskLife."""
        assert self._life is not None
        self._life.stop_signal_pending()

    def stop_signal_delivered(self) -> None:
        """See TaskLife."""
        assert self._life is not None
        self._life.stop_signal_delivered()

    def exited(self, status: int, message: str | None = None, limitation: TaskStatus.Reason | None = None) -> None:
        """See TaskLife."""
        assert self._life is not None
        self._life.exited(status, message, limitation)
        self._stop_if_orphaned()

    def _launch(self, task: TaskInfo) -> None:
        report, knows_killing = self._reports.report, has_killing_state(self._framework)
        self._life = TaskLife(task, self._clock, self._effects, report, has_killing_state=knows_killing)
        try:
            self._effects.start(task)
        except (OSError, ValueError, LookupError) as error:
            self.failed(str(error))

    def _shut_down(self) -> None:
        if self._life and self._life.is_alive:
            latest = max(0.0, self._shutdown_grace_seconds - SHUTDOWN_MARGIN_SECONDS)
            self._life.kill(min(self._life.grace_seconds, latest))
        elif self._orphaned or not self._reports.waiting:
            self._effects.stop()

    def _stop_if_orphaned(self) -> None:
        if self._orphaned:
            self._effects.stop()
