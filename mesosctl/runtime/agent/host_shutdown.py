"""Stops all tasks because the host shuts down. Synchronous and without I/O, like `core`.

    at once                  schedulers hear TASK_KILLING, so that load balancers stop sending requests
    after NOTICE_SECONDS     each task gets the kill that a scheduler would send, with its own grace period
    after LIMIT_SECONDS      of that grace period, SIGKILL
    a little later           what has ignored even that, such as a framework's own executor, is destroyed

The agent keeps its id, its reservations and its volumes. Updates that no scheduler has acknowledged by the end are
checkpointed, and sent after the boot.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial

from mesosctl.runtime.agent import events
from mesosctl.runtime.agent.effects import AgentEffects
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, ExecutorState, FrameworkRecord, TaskRecord
from mesosctl.runtime.agent.task_registry import TaskRegistry
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.executor.task_life import grace_seconds
from mesosctl.runtime.protocol.basics import DurationInfo
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus

log = logging.getLogger(__name__)

NOTICE_SECONDS = 2.0
"""As long as Marathon gives the ingress and the VIPs before it kills a task."""
LIMIT_SECONDS = 300.0
"""The longest grace period. The manual states it, and mesos-tasks.service waits a little longer."""
KILL_SECONDS = 10.0
"""How long executors get to report a SIGKILL at the limit, and then the kernel to end what the agent destroys."""
LONGEST_SECONDS = NOTICE_SECONDS + LIMIT_SECONDS + 2 * KILL_SECONDS

_LIMITED = KillPolicy(DurationInfo(int(LIMIT_SECONDS * 1e9)))
_ANNOUNCED = Ending(TaskStatus.Reason.REASON_AGENT_DRAINING, "")
_UNREPORTED = Ending(
    TaskStatus.Reason.REASON_AGENT_DRAINING,
    "the task was told to stop, but its executor cannot report to an agent whose certificate is out of date",
)
NOT_STARTED = Ending(TaskStatus.Reason.REASON_AGENT_DRAINING, "the task was not started")


class HostShutdown:
    """`shut_down` asks an executor to exit, and destroys it if it does not."""

    def __init__(
        self,
        registry: TaskRegistry,
        clock: Clock,
        effects: AgentEffects,
        shut_down: Callable[[ExecutorRecord], None],
        is_certificate_out_of_date: Callable[[], bool],
    ) -> None:
        self._registry = registry
        self._clock = clock
        self._effects = effects
        self._shut_down = shut_down
        self._is_certificate_out_of_date = is_certificate_out_of_date
        self._is_notice_over = False

    @property
    def has_begun(self) -> bool:
        return self._registry.is_host_stopping

    @property
    def are_tasks_stopped(self) -> bool:
        return not self._living()

    @property
    def is_reported(self) -> bool:
        """Whether the schedulers have acknowledged the end of every task."""
        return next(self._registry.executors(), None) is None

    def begin(self) -> None:
        if self.has_begun:
            return
        self._registry.is_host_stopping = True
        log.info("This host is shutting down: stopping %d containers", len(self._living()))

        for framework, executor in self._living():
            self._cancel_queued(framework, executor)
            self._announce(framework, executor)

        self._clock.after(NOTICE_SECONDS, self._end_notice)
        self._clock.after(NOTICE_SECONDS + LIMIT_SECONDS + KILL_SECONDS, self._destroy_the_rest)

    def subscribed(self, executor: ExecutorRecord) -> None:
        """An executor that was away, as after a restart of the agent, has missed its kills."""
        if self._is_notice_over:
            self._stop(executor)

    def task_ended(self, executor: ExecutorRecord) -> None:
        """A framework's own executor may stay without tasks."""
        if self._is_notice_over and not executor.launched and not executor.is_built_in:
            self._shut_down(executor)

    def _cancel_queued(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        """End the tasks that have not reached their executor, such as those whose image is still being pulled."""
        for task_id in list(executor.queued):
            for task in executor.unqueue(task_id):
                self._registry.end_task(framework, executor, task, framework.dropped_state, NOT_STARTED)

        if executor.state is ExecutorState.REGISTERING and not executor.launched:
            self._shut_down(executor)

    def _announce(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        if framework.knows_killing and not framework.terminating:
            for task in executor.launched.values():
                if task.state is TaskState.TASK_RUNNING:
                    self._registry.end_task(framework, executor, task, TaskState.TASK_KILLING, _ANNOUNCED)

    def _end_notice(self) -> None:
        self._is_notice_over = True
        for _, executor in self._living():
            if executor.state is ExecutorState.RUNNING:
                self._stop(executor)

    def _stop(self, executor: ExecutorRecord) -> None:
        for task in executor.launched.values():
            self._effects.to_executor(executor.container_id, events.kill(task.info.task_id, _kill_policy(task)))
        if not executor.launched:
            self._shut_down(executor)
        elif executor.is_built_in and self._is_certificate_out_of_date():
            # It gets the kills over its old connection, but refuses the new one that it needs to report their result.
            grace = max(grace_seconds(task.info.kill_policy) for task in executor.launched.values())
            self._clock.after(min(grace, LIMIT_SECONDS) + KILL_SECONDS, partial(self._destroy_unheard, executor))

    def _destroy_unheard(self, executor: ExecutorRecord) -> None:
        if executor.state is not ExecutorState.TERMINATED:
            executor.ending = _UNREPORTED
            self._effects.destroy(executor)

    def _destroy_the_rest(self) -> None:
        for _, executor in self._living():
            message = f"the task did not stop within {LIMIT_SECONDS:g} s, and was killed"
            executor.ending = Ending(TaskStatus.Reason.REASON_AGENT_DRAINING, message)
            self._effects.destroy(executor)

    def _living(self) -> list[tuple[FrameworkRecord, ExecutorRecord]]:
        return [
            (framework, executor)
            for framework, executor in self._registry.executors()
            if executor.state is not ExecutorState.TERMINATED
        ]


def _kill_policy(task: TaskRecord) -> KillPolicy | None:
    """None leaves the task its own."""
    grace = task.info.kill_policy.grace_period if task.info.kill_policy else None
    return _LIMITED if grace and grace.nanoseconds > LIMIT_SECONDS * 1e9 else None
