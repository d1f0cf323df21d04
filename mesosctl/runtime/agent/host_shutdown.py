"""Stops all tasks of an agent gracefully when its host shuts down.

The shutdown has four steps. Each delay is counted from the previous step:

    at once                  schedulers get TASK_KILLING, so that load balancers stop sending requests (the "notice")
    after NOTICE_SECONDS     each task is killed in the normal way, with its own grace period
    after LIMIT_SECONDS      a task that is still in its grace period gets SIGKILL
    after KILL_SECONDS       any container that is left is destroyed, for example if a custom executor ignores kills

The agent keeps its id, its reservations and its volumes. Status updates that are still unacknowledged at the end are
stored on disk, and sent after the host has booted again. This module is synchronous and does no I/O.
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
"""How long load balancers get to stop using a task."""
LIMIT_SECONDS = 300.0
"""The longest grace period that a task gets.

If you change this limit, also change the user manual and the systemd unit mesos-tasks.service. That unit delays the
host's shutdown, and must wait a little longer than this limit.
"""
KILL_SECONDS = 10.0
"""The time for executors to report that they have sent SIGKILL.

The same time is allowed once more at the end, for the processes of the destroyed containers to exit.
"""
LONGEST_SECONDS = NOTICE_SECONDS + LIMIT_SECONDS + 2 * KILL_SECONDS
"""The longest time that the whole shutdown can take."""

_LIMITED_KILL_POLICY = KillPolicy(DurationInfo(int(LIMIT_SECONDS * 1e9)))
_ANNOUNCED = Ending(TaskStatus.Reason.REASON_AGENT_DRAINING, "")
_UNREPORTED = Ending(
    TaskStatus.Reason.REASON_AGENT_DRAINING,
    "the task was told to stop, but its executor cannot report to an agent whose certificate is out of date",
)
NOT_STARTED = Ending(TaskStatus.Reason.REASON_AGENT_DRAINING, "the task was not started")


class HostShutdown:
    """Runs the steps of the shutdown on timers, once `begin` has been called.

    The callback `shut_down` asks an executor to exit, and destroys the container if the executor does not exit in time.
    """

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
        return not self._registry.list_live_executors()

    @property
    def are_statuses_acknowledged(self) -> bool:
        """Whether the schedulers have acknowledged the terminal status of every task.

        The registry keeps an executor until its tasks' statuses are acknowledged. So this is true once the registry has
        no executor left.
        """
        return next(self._registry.executors(), None) is None

    def begin(self) -> None:
        """Cancel the tasks that have not started, report TASK_KILLING for the others, and schedule the later steps."""
        if self.has_begun:
            return
        self._registry.is_host_stopping = True
        log.info("This host is shutting down: stopping %d containers", len(self._registry.list_live_executors()))

        for framework, executor in self._registry.list_live_executors():
            self._cancel_queued(framework, executor)
            self._announce_killing(framework, executor)

        self._clock.after(NOTICE_SECONDS, self._end_notice)
        self._clock.after(NOTICE_SECONDS + LIMIT_SECONDS + KILL_SECONDS, self._destroy_the_rest)

    def on_executor_subscribed(self, executor: ExecutorRecord) -> None:
        """Kill the tasks of an executor that was disconnected when the agent sent the requests to kill them.

        That happens, for example, if the agent is restarted during the shutdown.
        """
        if self._is_notice_over:
            self._kill_tasks(executor)

    def on_task_ended(self, executor: ExecutorRecord) -> None:
        """Shut down a custom executor after its last task, because it might otherwise keep running without tasks."""
        if self._is_notice_over and not executor.launched and not executor.is_built_in:
            self._shut_down(executor)

    def _cancel_queued(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        """End the tasks that have not reached their executor, for example because their image is still being pulled."""
        for task_id in list(executor.queued):
            for task in executor.cancel_queued(task_id):
                self._registry.end_task(framework, executor, task, framework.dropped_state, NOT_STARTED)

        if executor.state is ExecutorState.REGISTERING and not executor.launched:
            self._shut_down(executor)

    def _announce_killing(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        """Report TASK_KILLING for an executor's running tasks, if their framework understands that state."""
        if framework.knows_killing and not framework.terminating:
            for task in executor.launched.values():
                if task.state is TaskState.TASK_RUNNING:
                    # Despite its name, `end_task` only records a status here. The task keeps running.
                    self._registry.end_task(framework, executor, task, TaskState.TASK_KILLING, _ANNOUNCED)

    def _end_notice(self) -> None:
        """End the notice period, and tell the running executors to kill their tasks."""
        self._is_notice_over = True
        for _, executor in self._registry.list_live_executors():
            if executor.state is ExecutorState.RUNNING:
                self._kill_tasks(executor)

    def _kill_tasks(self, executor: ExecutorRecord) -> None:
        """Tell an executor to kill its tasks, or shut it down if it has none."""
        for task in executor.launched.values():
            self._effects.send_to_executor(
                executor.container_id, events.make_kill_event(task.info.task_id, _limit_kill_policy(task))
            )
        if not executor.launched:
            self._shut_down(executor)
        elif executor.is_built_in and self._is_certificate_out_of_date():
            # The executor receives the requests to kill over its existing connection. But it needs a new connection to
            # report the result, and will refuse the agent's out-of-date certificate. So do not wait for a report.
            # Destroy the container once the tasks have had time to stop.
            grace = max(grace_seconds(task.info.kill_policy) for task in executor.launched.values())
            self._clock.after(min(grace, LIMIT_SECONDS) + KILL_SECONDS, partial(self._destroy_unreported, executor))

    def _destroy_unreported(self, executor: ExecutorRecord) -> None:
        """Destroy the container of an executor that could not report that its tasks have stopped."""
        if executor.state is not ExecutorState.TERMINATED:
            executor.ending = _UNREPORTED
            self._effects.destroy(executor)

    def _destroy_the_rest(self) -> None:
        for _, executor in self._registry.list_live_executors():
            message = f"the task did not stop within {LIMIT_SECONDS:g} s, and was killed"
            executor.ending = Ending(TaskStatus.Reason.REASON_AGENT_DRAINING, message)
            self._effects.destroy(executor)


def _limit_kill_policy(task: TaskRecord) -> KillPolicy | None:
    """Return a kill policy that caps a task's grace period at `LIMIT_SECONDS`.

    Returns None if the task's own grace period is short enough.
    """
    grace = task.info.kill_policy.grace_period if task.info.kill_policy else None
    return _LIMITED_KILL_POLICY if grace and grace.nanoseconds > LIMIT_SECONDS * 1e9 else None
