"""Creates the events that an agent sends to its executors."""

from __future__ import annotations

from collections.abc import Iterable

from mesosctl.runtime.protocol.basics import ContainerID, TaskID
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.executor import Event
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskGroupInfo, TaskInfo

HEARTBEAT = Event(type=Event.Type.HEARTBEAT)


def make_subscribed_event(
    executor: ExecutorInfo, framework: FrameworkInfo, agent: AgentInfo, container_id: ContainerID
) -> Event:
    return Event(type=Event.Type.SUBSCRIBED, subscribed=Event.Subscribed(executor, framework, agent, container_id))


def make_launch_event(task: TaskInfo) -> Event:
    return Event(type=Event.Type.LAUNCH, launch=Event.Launch(task))


def make_launch_group_event(tasks: Iterable[TaskInfo]) -> Event:
    return Event(type=Event.Type.LAUNCH_GROUP, launch_group=Event.LaunchGroup(TaskGroupInfo(tuple(tasks))))


def make_kill_event(task_id: TaskID, kill_policy: KillPolicy | None) -> Event:
    return Event(type=Event.Type.KILL, kill=Event.Kill(task_id, kill_policy))


def make_acknowledged_event(task_id: TaskID, uuid: bytes) -> Event:
    return Event(type=Event.Type.ACKNOWLEDGED, acknowledged=Event.Acknowledged(task_id, uuid))


def make_message_event(data: bytes) -> Event:
    return Event(type=Event.Type.MESSAGE, message=Event.Message(data))


def make_shutdown_event() -> Event:
    return Event(type=Event.Type.SHUTDOWN)
