"""The records that an agent keeps in memory about its frameworks, executors and tasks.

A `FrameworkRecord` holds `ExecutorRecord`s, which hold `TaskRecord`s. They belong to the `TaskRegistry` in
`task_registry.py`. A task moves through four collections of its executor: `queued`, `launched`, `terminated` and
`completed`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cached_property
from itertools import chain

import msgspec

from mesosctl.runtime.clock import Timer
from mesosctl.runtime.image_requests import UsedImage
from mesosctl.runtime.protocol.basics import FrameworkID, Labels
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskResourceLimitation, TaskState, TaskStatus
from mesosctl.runtime.resources import Resources

_Capability = FrameworkInfo.Capability.Type


@dataclass
class TaskRecord:
    """A task with its statuses, oldest first. A task without any status is in the state TASK_STAGING."""

    info: TaskInfo
    statuses: list[TaskStatus] = field(default_factory=list)

    @property
    def id(self) -> str:
        return self.info.task_id.value

    @cached_property
    def resources(self) -> Resources:
        return Resources.from_messages(self.info.resources)

    @property
    def state(self) -> TaskState:
        return self.statuses[-1].state if self.statuses else TaskState.TASK_STAGING

    def add(self, status: TaskStatus) -> None:
        """Add a status. As in Apache Mesos, it replaces the previous status if both have the same state."""
        if self.statuses and self.statuses[-1].state is status.state:
            self.statuses.pop()
        self.statuses.append(status)

    def status(self) -> TaskStatus:
        if self.statuses:
            return self.statuses[-1]
        return TaskStatus(task_id=self.info.task_id, state=TaskState.TASK_STAGING, agent_id=self.info.agent_id)


class ExecutorAddress(msgspec.Struct, frozen=True):
    """Where the agent can reach an executor that uses libmesos' driver. The agent stores this on disk."""

    pid: str = msgspec.field(name="pid")
    """A libprocess id such as `executor(1)@10.0.0.5:40123`, not the id of a Unix process."""
    secure: bool = msgspec.field(name="secure")
    """Whether the executor uses TLS."""


class ExecutorState(Enum):
    REGISTERING = auto()
    """Launched, but not subscribed yet."""
    RUNNING = auto()
    TERMINATING = auto()
    """Asked to shut down, or being destroyed."""
    TERMINATED = auto()
    """Its container is gone. The record is kept until the status updates of its tasks have been acknowledged."""


class LaunchError(Exception):
    """A container could not be started."""


class EngineDown(LaunchError):
    """A container could not be started because the Docker engine does not answer."""


@dataclass(frozen=True)
class Ending:
    """The reason why the agent ends a task or an executor. It is copied into the terminal status of each task."""

    reason: TaskStatus.Reason
    message: str
    resources: tuple[Resource, ...] = ()
    """If a limit was exceeded: how much of that resource was in use."""
    labels: Labels | None = None

    @property
    def limitation(self) -> TaskResourceLimitation | None:
        return TaskResourceLimitation(self.resources) if self.resources else None


@dataclass(frozen=True)
class UnusableVolume:
    """A persistent volume that the agent cannot provide."""

    volume: Resource
    reason: str


@dataclass
class ExecutorRecord:
    """One run of an executor, in one container, with its tasks. `directory` is the executor's sandbox."""

    info: ExecutorInfo
    container_id: str
    directory: str
    user: str | None
    """The user that the executor runs as, or None for the agent's own user."""
    is_command: bool
    """Whether this is the command executor, which the agent creates to run a single task.

    The APIs show no `executor_id` for such a task.
    """
    launched_at: float
    recovery_timeout: float | None = None
    """How many seconds the executor waits for an absent agent. None if an earlier agent process launched it."""
    state: ExecutorState = ExecutorState.REGISTERING
    pid: int | None = None
    started: int | None = None
    """The start time of the executor's process. It distinguishes the process from a later process with the same pid.

    This field is set only if an earlier agent process launched the executor.
    """
    address: ExecutorAddress | None = None
    """Set if the executor uses libmesos' driver."""
    queued: dict[str, TaskRecord] = field(default_factory=dict)
    """Tasks that are not delivered to the executor yet."""
    batches: list[tuple[tuple[str, ...], bool]] = field(default_factory=list)
    """The queued tasks, in the batches in which they will be delivered.

    Each batch is a pair: the ids of its tasks, and whether they form a task group.
    """
    launched: dict[str, TaskRecord] = field(default_factory=dict)
    """Tasks that are delivered and not terminal."""
    terminated: dict[str, TaskRecord] = field(default_factory=dict)
    """Terminal tasks with updates that are not acknowledged yet."""
    completed: deque[TaskRecord] = field(default_factory=lambda: deque(maxlen=200))
    """The most recent terminal tasks whose updates have all been acknowledged."""
    timer: Timer | None = None
    """The registration timeout, or the grace period of a shutdown."""
    download: str | None = None
    """What is being downloaded for the container before it can start, such as `image nginx:1.28`."""
    used_image: UsedImage | None = None
    """The image that was chosen for a moving tag. It is reported in the statuses of the running task."""
    ending: Ending | None = None
    """Why the container is being destroyed, if that is known."""
    counted_memory_kills: int = 0

    @property
    def id(self) -> str:
        return self.info.executor_id.value

    @property
    def is_built_in(self) -> bool:
        """Whether this is one of mesosctl's executors (the command or the default executor), and not a custom
        executor.
        """
        return self.is_command or self.info.type is ExecutorInfo.Type.DEFAULT

    def tasks(self) -> Iterator[TaskRecord]:
        """Iterate over the tasks that are not terminal."""
        yield from self.queued.values()
        yield from self.launched.values()

    def resources(self) -> Iterator[Resource]:
        """Iterate over the resources of the executor and of its tasks."""
        if self.state is not ExecutorState.TERMINATED:
            yield from self.info.resources
            for task in self.tasks():
                yield from task.info.resources

    def sum_resources(self) -> Resources:
        """Return the total resources of the executor and its active tasks. A terminated executor has none."""
        if self.state is ExecutorState.TERMINATED:
            return Resources()
        return Resources.total([self.own_resources, *(task.resources for task in self.tasks())])

    @cached_property
    def own_resources(self) -> Resources:
        """The resources of the executor itself, without its tasks' resources."""
        return Resources.from_messages(self.info.resources)

    def user_of(self, task: TaskRecord) -> str | None:
        """Return the user that a task runs as, or None for the agent's own user."""
        # A task can choose its own user only if the agent switches users at all. The command executor already runs as
        # the user of its task.
        if task.info.command and self.user and not self.is_command:
            return task.info.command.user or self.user
        return self.user

    def enqueue(self, tasks: tuple[TaskInfo, ...], *, group: bool) -> None:
        self.queued |= {task.task_id.value: TaskRecord(task) for task in tasks}
        self.batches.append((tuple(task.task_id.value for task in tasks), group))

    def dequeue(self) -> Iterator[tuple[list[TaskRecord], bool]]:
        """Move the queued tasks to `launched`. Yields each batch to deliver, and whether it is a task group."""
        batches, self.batches = self.batches, []
        for task_ids, is_group in batches:
            tasks = [self.queued.pop(task_id) for task_id in task_ids]
            self.launched |= {task.id: task for task in tasks}
            yield tasks, is_group

    def cancel_queued(self, task_id: str) -> list[TaskRecord]:
        """Remove a queued task and the rest of its task group from the queue, and return the removed tasks.

        The list is empty if the task is not queued.
        """
        for batch in self.batches:
            task_ids, _ = batch
            if task_id in task_ids:
                self.batches.remove(batch)
                return [self.queued.pop(queued_id) for queued_id in task_ids]
        return []

    def find(self, task_id: str) -> TaskRecord | None:
        return self.queued.get(task_id) or self.launched.get(task_id) or self.terminated.get(task_id)

    def stop_timer(self) -> None:
        if self.timer:
            self.timer.cancel()
            self.timer = None


@dataclass
class FrameworkRecord:
    """A framework with its current executors, by id, and its most recently completed executors."""

    info: FrameworkInfo
    completed: deque[ExecutorRecord]
    executors: dict[str, ExecutorRecord] = field(default_factory=dict)
    terminating: bool = False
    """Whether the master has shut the framework down. If so, its executors are stopped, and no updates are sent."""

    @property
    def info_id(self) -> FrameworkID:
        assert self.info.id is not None
        return self.info.id

    @property
    def id(self) -> str:
        return self.info_id.value

    @property
    def dropped_state(self) -> TaskState:
        """The state to report for a task that never reached its executor."""
        return TaskState.TASK_DROPPED if self._has_capability(_Capability.PARTITION_AWARE) else TaskState.TASK_LOST

    @property
    def gone_state(self) -> TaskState:
        """The state to report for a task that has ended together with its host."""
        return TaskState.TASK_GONE if self._has_capability(_Capability.PARTITION_AWARE) else TaskState.TASK_LOST

    @property
    def knows_killing(self) -> bool:
        """Whether the framework understands the state TASK_KILLING."""
        return self._has_capability(_Capability.TASK_KILLING_STATE)

    def _has_capability(self, capability_type: FrameworkInfo.Capability.Type) -> bool:
        return any(capability.type is capability_type for capability in self.info.capabilities)


def app_of(executor: ExecutorRecord) -> str | None:
    """Return the id of the Marathon app or pod that runs in an executor's container, or None.

    The id is taken from the variable MARATHON_APP_ID. Another framework may pass that variable on to its tasks by
    accident. So the variable is trusted only if it matches the task's id. For the app `/shop/web`, the task's id must
    begin with `shop_web.`.
    """
    task = next(chain(executor.tasks(), executor.terminated.values(), executor.completed), None)
    if task is None:
        return None
    command = task.info.command or executor.info.command
    if not command or command.environment is None:
        return None

    app_id = next(
        (variable.value for variable in command.environment.variables if variable.name == "MARATHON_APP_ID"), None
    )
    return app_id if app_id and task.id.startswith(app_id.strip("/").replace("/", "_") + ".") else None
