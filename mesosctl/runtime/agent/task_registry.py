"""Keeps the records of an agent's frameworks, executors and tasks, and applies every change of a task's state.

The `Agent` in `core.py` decides which changes to make. Each change is checkpointed (stored on disk), counted for the
metrics, and sent to the scheduler as a status update. `updates.py` resends an update until the scheduler acknowledges
it.

To "retire" a record is to move it to a history of completed records. An executor is retired once its container is gone
and all updates of its tasks have been acknowledged. A framework is retired once it has no executors left.
"""

from __future__ import annotations

import logging
import uuid
from collections import Counter, deque
from collections.abc import Iterator, Set
from itertools import islice

from msgspec.structs import replace

from mesosctl.runtime import agent_protocol, probe_names
from mesosctl.runtime.agent.checkpoint import CheckpointWriter
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, ExecutorState, FrameworkRecord, TaskRecord, app_of
from mesosctl.runtime.agent.updates import Forward, StatusUpdates
from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.image_requests import with_image_label
from mesosctl.runtime.protocol.basics import AgentID, ContainerID, ExecutorID, FrameworkID, Label, Labels, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import ContainerStatus, NetworkInfo
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.task_labels import HOST_SHUTDOWN

log = logging.getLogger(__name__)

MAX_COMPLETED_FRAMEWORKS = 50
MAX_TASKS_PER_HISTORY_MESSAGE = 100
"""The largest number of tasks in one message from `TaskRegistry.make_history_messages`."""
_KILL_COUNT_SECONDS = 86400
"""How long an app's memory kills are remembered after the last one, even if the app has left this agent."""


class TaskRegistry:
    """The current and the recently completed records of one agent. `forward` sends a status update to the master."""

    def __init__(
        self, clock: Clock, forward: Forward, ip: str, max_completed_executors: int, checkpoint: CheckpointWriter
    ) -> None:
        self.agent_id: AgentID | None = None
        """Set at the first registration, before any task arrives."""
        self.frameworks: dict[str, FrameworkRecord] = {}
        self.completed_frameworks: dict[str, FrameworkRecord] = {}
        self.counters: Counter[str] = Counter()
        """Counts since the agent started, by the name that follows `slave/` in `/metrics/snapshot`."""
        self.updates = StatusUpdates(clock, forward)
        self.is_host_stopping = False
        """Set when the host begins to shut down. From then on, statuses pass through `_adjust_for_host_shutdown`."""
        self._memory_kills: dict[str, tuple[int, float]] = {}
        """The number of each app's memory kills, and the time of the last one."""
        self._clock = clock
        self._networks = (NetworkInfo(ip_addresses=(NetworkInfo.IPAddress(ip_address=ip),)),)
        self._max_completed_executors = max_completed_executors
        self._checkpoint = checkpoint
        self._by_container: dict[str, tuple[FrameworkRecord, ExecutorRecord]] = {}

    # Records

    def add_or_update_framework(self, info: FrameworkInfo) -> FrameworkRecord:
        """Return the record of a framework, after creating it or updating its info.

        A framework that is being shut down is not updated. If a retired framework returns, its new record keeps the
        history of its executors.
        """
        assert info.id is not None
        framework = self.frameworks.get(info.id.value)
        if framework is None:
            retired = self.completed_frameworks.pop(info.id.value, None)
            framework = FrameworkRecord(
                info, retired.completed if retired else deque(maxlen=self._max_completed_executors)
            )
            self.frameworks[framework.id] = framework
            self._checkpoint.write_framework(info)

        if not framework.terminating and framework.info != info:
            framework.info = info
            self._checkpoint.write_framework(info)
        return framework

    def add_executor(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        self._checkpoint.write_executor(framework, executor)
        self.restore_executor(framework, executor)

    def restore_executor(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        """Add an executor without checkpointing it, because it is in the checkpoint already."""
        framework.executors[executor.id] = executor
        self._by_container[executor.container_id] = (framework, executor)

    def find(self, framework_id: FrameworkID, executor_id: ExecutorID) -> tuple[FrameworkRecord, ExecutorRecord] | None:
        framework = self.frameworks.get(framework_id.value)
        executor = framework.executors.get(executor_id.value) if framework else None
        return (framework, executor) if framework and executor else None

    def find_task(self, framework_id: FrameworkID, task_id: TaskID) -> tuple[FrameworkRecord, ExecutorRecord] | None:
        """Return the framework and the executor of a task.

        Returns None if the task is unknown, or if its terminal status has been acknowledged.
        """
        framework = self.frameworks.get(framework_id.value)
        if framework is None:
            return None

        command_executor = framework.executors.get(task_id.value)  # a command executor has the id of its task
        if command_executor and command_executor.find(task_id.value):
            return framework, command_executor
        for executor in framework.executors.values():
            if executor.find(task_id.value):
                return framework, executor
        return None

    def find_container(self, container_id: str) -> tuple[FrameworkRecord, ExecutorRecord] | None:
        return self._by_container.get(container_id)

    def executors(self) -> Iterator[tuple[FrameworkRecord, ExecutorRecord]]:
        """Iterate over the executors that are not completed."""
        for framework in self.frameworks.values():
            for executor in framework.executors.values():
                yield framework, executor

    def list_live_executors(self) -> list[tuple[FrameworkRecord, ExecutorRecord]]:
        """Return the executors whose container has not exited."""
        return [
            (framework, executor)
            for framework, executor in self.executors()
            if executor.state is not ExecutorState.TERMINATED
        ]

    def list_sandboxes(self) -> list[str]:
        """Return the sandboxes of the executors that are not completed."""
        return [executor.directory for _, executor in self.executors()]

    def make_history_messages(self) -> Iterator[agent_protocol.History]:
        """Yield the messages that tell a new master about the frameworks and tasks that have ended on this agent."""
        shut_down = tuple(completed.info for completed in self.completed_frameworks.values() if completed.terminating)
        if shut_down:
            yield agent_protocol.History(over=shut_down)

        ended = self._list_completed_tasks()
        while tasks := tuple(islice(ended, MAX_TASKS_PER_HISTORY_MESSAGE)):
            yield agent_protocol.History(tasks)

    def _list_completed_tasks(self) -> Iterator[agent_protocol.RunningTask]:
        for framework in [*self.completed_frameworks.values(), *self.frameworks.values()]:
            for executor in [*framework.completed, *framework.executors.values()]:
                for task in executor.completed:
                    if task.state in TERMINAL:
                        yield agent_protocol.RunningTask(
                            framework_id=framework.info_id,
                            executor_id=None if executor.is_command else executor.info.executor_id,
                            task=task.info,
                            status=replace(task.status(), data=None),
                        )

    # Changes of tasks

    def record_status(
        self, framework: FrameworkRecord, executor: ExecutorRecord, task: TaskRecord, status: TaskStatus
    ) -> None:
        """Record the new status of a task: checkpoint it, queue it for the scheduler, and update the task's record.

        Fields that the sender left out are filled in. The status is ignored if it is a duplicate, or if the task
        already has a terminal status.
        """
        status = replace(
            status,
            agent_id=self.agent_id,
            executor_id=executor.info.executor_id,
            timestamp=self._clock.now() if status.timestamp is None else status.timestamp,
            container_status=self._complete_container_status(executor, status.container_status),
        )
        if not self.updates.is_new(framework.info_id, status):
            return

        if executor.used_image and status.state is TaskState.TASK_RUNNING:
            status = replace(status, labels=with_image_label(status.labels, executor.used_image))
        if self.is_host_stopping:
            status = _adjust_for_host_shutdown(status, framework)
        reason = f" ({status.message})" if status.message else ""
        log.info("Task %s of framework %s: %s%s", task.id, framework.id, status.state, reason)

        self._checkpoint.append_update(framework, executor, status)
        self.updates.add(framework.info_id, status)
        task.add(status)
        if status.state in TERMINAL:
            executor.queued.pop(task.id, None)
            executor.launched.pop(task.id, None)
            executor.terminated[task.id] = task
            self.counters[status.state.lower().replace("task_", "tasks_")] += 1  # such as `tasks_failed`
            if status.reason is TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY:
                self.note_memory_kills(executor, total=1)

    def note_memory_kills(self, executor: ExecutorRecord, total: int) -> None:
        """Count those of a container's kills that are new. Its cgroup and each of its tasks may report the same one."""
        if total > executor.counted_memory_kills and (app := app_of(executor)):
            count = self.count_memory_kills().get(app, 0) + total - executor.counted_memory_kills
            executor.counted_memory_kills = total
            self._memory_kills[app] = (count, self._clock.monotonic())

    def count_memory_kills(self) -> dict[str, int]:
        """Return how many processes of each app were killed for their memory, and forget apps without recent kills."""
        oldest = self._clock.monotonic() - _KILL_COUNT_SECONDS
        self._memory_kills = {app: (count, last) for app, (count, last) in self._memory_kills.items() if last > oldest}
        return {app: count for app, (count, _) in self._memory_kills.items()}

    def end_task(
        self, framework: FrameworkRecord, executor: ExecutorRecord, task: TaskRecord, state: TaskState, ending: Ending
    ) -> None:
        """Record a status that comes from the agent itself, and not from the task's executor.

        `state` is terminal, with one exception: the agent reports TASK_KILLING when the host shuts down.
        """
        self.record_status(framework, executor, task, self._make_agent_status(task.info, state, ending))

    def drop_undelivered_tasks(
        self, framework: FrameworkRecord, executor: ExecutorRecord, received_ids: Set[str], message: str
    ) -> bool:
        """End the tasks that were sent to an executor but never reached it. Returns whether there were any.

        `received_ids` are the ids of the tasks that the executor says it has received. A task counts as undelivered if
        it has no status yet and is not among those ids.
        """
        lost = [task for task in executor.launched.values() if not task.statuses and task.id not in received_ids]
        ending = Ending(TaskStatus.Reason.REASON_AGENT_RESTARTED, message)
        for task in lost:
            self.end_task(framework, executor, task, framework.dropped_state, ending)
        return bool(lost)

    def report_rejected(
        self, framework: FrameworkRecord, task: TaskInfo, executor: ExecutorInfo, state: TaskState, ending: Ending
    ) -> None:
        """Send the terminal status of a task that was rejected before it got an executor. The task gets no record."""
        status = self._make_agent_status(task, state, ending)
        executor_id = executor.executor_id
        status = replace(status, agent_id=self.agent_id, executor_id=executor_id, timestamp=self._clock.now())
        if self.is_host_stopping:
            status = _adjust_for_host_shutdown(status, framework)
        self.updates.add(framework.info_id, status)
        self.counters[state.lower().replace("task_", "tasks_")] += 1

    def acknowledge(self, framework_id: FrameworkID, task_id: TaskID, status_uuid: bytes) -> None:
        """Handle a scheduler's acknowledgement of the status update with the id `status_uuid`.

        If that update was the task's terminal status, the task is completed, and its executor may be retired.
        """
        framework_and_executor = self.find_task(framework_id, task_id)
        if framework_and_executor and self.updates.is_awaiting_acknowledgement(framework_id, task_id, status_uuid):
            self._checkpoint.append_acknowledgement(*framework_and_executor, task_id.value, status_uuid)
        status = self.updates.acknowledge(framework_id, task_id, status_uuid)
        if status is None or status.state not in TERMINAL or framework_and_executor is None:
            return

        framework, executor = framework_and_executor
        executor.completed.append(executor.terminated.pop(task_id.value))
        self.retire_if_done(framework, executor)

    def retire_if_done(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        """Retire an executor if its container is gone and all updates of its tasks have been acknowledged."""
        if executor.state is not ExecutorState.TERMINATED:
            return
        if framework.terminating:
            self._complete_tasks_silently(framework, executor)
        if executor.terminated:
            return

        del framework.executors[executor.id]
        del self._by_container[executor.container_id]
        self._checkpoint.mark_run_completed(framework, executor)
        framework.completed.append(executor)
        self.retire_framework_if_idle(framework)

    def retire_framework_if_idle(self, framework: FrameworkRecord) -> None:
        """Retire a framework if it has no executors.

        `mesosctl doctor` and `verify` run test tasks under a framework of their own. That framework is simply
        forgotten, and not kept in the history.
        """
        if not framework.executors and framework.id in self.frameworks:
            del self.frameworks[framework.id]
            if framework.info.name == probe_names.FRAMEWORK:
                return
            self.completed_frameworks[framework.id] = framework
            if len(self.completed_frameworks) > MAX_COMPLETED_FRAMEWORKS:
                oldest_id = next(iter(self.completed_frameworks))
                del self.completed_frameworks[oldest_id]

    def _complete_tasks_silently(self, framework: FrameworkRecord, executor: ExecutorRecord) -> None:
        """Complete the tasks of a framework that was shut down, without sending status updates.

        Nobody would receive the updates.
        """
        ending = Ending(TaskStatus.Reason.REASON_FRAMEWORK_REMOVED, f"Framework {framework.id} removed")
        for task in executor.tasks():
            status = self._make_agent_status(task.info, TaskState.TASK_KILLED, ending)
            task.add(replace(status, agent_id=self.agent_id, timestamp=self._clock.now()))
        executor.completed += (*executor.terminated.values(), *executor.tasks())
        for tasks in (executor.terminated, executor.launched, executor.queued):
            tasks.clear()

    def _make_agent_status(self, task: TaskInfo, state: TaskState, ending: Ending) -> TaskStatus:
        return TaskStatus(
            task_id=task.task_id,
            state=state,
            message=ending.message,
            source=TaskStatus.Source.SOURCE_AGENT,
            reason=ending.reason,
            limitation=ending.limitation,
            labels=ending.labels,
            uuid=uuid.uuid4().bytes,
        )

    def _complete_container_status(self, executor: ExecutorRecord, reported: ContainerStatus | None) -> ContainerStatus:
        """Return the container status that an executor has reported, with the missing fields filled in."""
        status = reported or ContainerStatus()
        return ContainerStatus(
            container_id=status.container_id or ContainerID(executor.container_id),
            network_infos=status.network_infos or self._networks,
            cgroup_info=status.cgroup_info,
            executor_pid=status.executor_pid or executor.pid,
        )


def _adjust_for_host_shutdown(status: TaskStatus, framework: FrameworkRecord) -> TaskStatus:
    """Return a status as schedulers should get it while the host shuts down.

    The status gets the label `HOST_SHUTDOWN`. A failed task is reported as killed, and a running task as being killed.
    If the task is being stopped, the message says that the host is shutting down.
    """
    state = status.state
    if state is TaskState.TASK_FAILED:
        # The task has most likely failed because a service that it needs was stopped a moment earlier.
        state = TaskState.TASK_KILLED
    elif state is TaskState.TASK_RUNNING and framework.knows_killing:
        # A late result of a health check must not make load balancers send requests to the task again.
        state = TaskState.TASK_KILLING

    labels = (*(status.labels.labels if status.labels else ()), Label(HOST_SHUTDOWN, "true"))
    status = replace(status, state=state, labels=Labels(labels))
    if state not in (TaskState.TASK_KILLING, TaskState.TASK_KILLED, framework.dropped_state):
        return status

    message = f"The host is shutting down: {status.message}" if status.message else "The host is shutting down"
    # Keep an existing reason, because Marathon relies on it. For example, the reason "launch failed" tells Marathon
    # that the task has not touched its volume.
    return replace(status, message=message, reason=status.reason or TaskStatus.Reason.REASON_AGENT_DRAINING)
