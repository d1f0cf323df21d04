"""The logic of the default executor, which runs task groups (Marathon's pods) with each task in a nested container.

As in Apache Mesos (src/launcher/default_executor.cpp), a group is launched completely or not at all. When a task fails
or is killed, the rest of its group is killed, while other groups continue. The executor exits when no task is left.

This module is synchronous and does no I/O. It acts through `DefaultEffects`, which the module `default` implements.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Protocol

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.executor.checks.machine import CheckProber
from mesosctl.runtime.executor.task_life import (
    SHUTDOWN_MARGIN_SECONDS,
    Identity,
    Reports,
    TaskLife,
    grace_seconds,
    has_killing_state,
)
from mesosctl.runtime.process.stop_order import CONTINUE_SIGNAL
from mesosctl.runtime.protocol.basics import ContainerID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import ContainerStatus, KillPolicy
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus

Reason = TaskStatus.Reason
_FAILURES = (TaskState.TASK_FAILED, TaskState.TASK_KILLED)


class DefaultEffects(Protocol):
    """The I/O that the executor needs from the program around it."""

    def send(self, call: Call) -> None: ...

    def launch(self, container_id: ContainerID, task: TaskInfo) -> None:
        """Launch a nested container, and later call the executor's `on_launched` or `on_launch_failed`."""

    def wait(self, container_id: ContainerID) -> None:
        """Wait for a container to exit, and then call the executor's `on_exited` or `on_lost`."""

    def signal(self, container_id: ContainerID, number: int) -> None: ...

    def prober(self, container_id: ContainerID) -> CheckProber:
        """Return the object that carries out a task's checks. It runs check commands inside this container."""

    def stop(self) -> None:
        """Make the executor exit."""


@dataclass(eq=False)
class _Group:
    """The tasks of one task group."""

    members: list[_Member] = field(default_factory=list)
    is_ending: bool = False
    """Whether the group's remaining tasks are already being killed."""


@dataclass
class _Member:
    """One task of a group, and its nested container."""

    container_id: ContainerID
    group: _Group
    effects: DefaultEffects
    life: TaskLife = field(init=False)
    """The task's state machine, which reports its statuses and carries out a kill."""
    is_launched: bool = False
    problem: str | None = None
    """Why the launch failed, or None if it has not failed."""

    @property
    def has_finished_launching(self) -> bool:
        """Whether the launch has finished, successfully or not."""
        return self.is_launched or self.problem is not None

    def signal(self, number: int) -> None:
        self.effects.signal(self.container_id, number)

    def terminate_rest(self) -> None:
        self.signal(CONTINUE_SIGNAL)

    def prober(self) -> CheckProber:
        return self.effects.prober(self.container_id)


class DefaultExecutor:
    """The state machine of the default executor."""

    def __init__(
        self, identity: Identity, shutdown_grace_seconds: float, clock: Clock, effects: DefaultEffects
    ) -> None:
        self._shutdown_grace_seconds = shutdown_grace_seconds
        self._clock = clock
        self._effects = effects
        self._reports = Reports(identity, clock, effects.send)
        self._framework: FrameworkInfo | None = None
        self._container_id: ContainerID | None = None
        """The executor's own container, which is the parent of all task containers."""
        self._members: dict[str, _Member] = {}
        """The tasks of all groups, by task id."""
        self._members_by_container: dict[str, _Member] = {}
        self._shutting_down = False

    def subscription(self) -> Call:
        return self._reports.make_subscribe_call(member.life.info for member in self._members.values())

    def event(self, event: Event) -> None:
        match event.type:
            case Event.Type.SUBSCRIBED if event.subscribed:
                self._framework = event.subscribed.framework_info
                self._container_id = event.subscribed.container_id
                self._reports.on_subscribed()
                for member in self._members.values():
                    member.life.on_agent_reconnected()
            case Event.Type.LAUNCH_GROUP if event.launch_group:
                self._launch(event.launch_group.task_group.tasks)
            case Event.Type.KILL if event.kill:
                self._kill(event.kill.task_id.value, event.kill.kill_policy)
            case Event.Type.ACKNOWLEDGED if event.acknowledged:
                self._reports.on_acknowledged(event.acknowledged.task_id.value, event.acknowledged.uuid)
                self._stop_if_done()
            # LAUNCH is treated as an error, because this executor only runs task groups.
            case Event.Type.SHUTDOWN | Event.Type.ERROR | Event.Type.LAUNCH:
                self._shut_down()

    def disconnected(self) -> None:
        for member in self._members.values():
            member.life.on_agent_lost()

    def abandoned(self) -> None:
        """Exit, because the agent is gone for good or does not know this executor.

        The tasks are not killed first, since only the agent can signal their containers.
        """
        self._effects.stop()

    def on_crashed(self, message: str) -> list[Call]:
        """Fail all tasks after an unexpected exception, and return the calls to send before exiting."""
        for member in self._members.values():
            member.life.on_executor_crashed(message)
        return self._reports.make_unacknowledged_calls()

    def on_launched(self, container_id: ContainerID) -> None:
        member = self._members_by_container[container_id.value]
        member.is_launched = True
        self._finish_group_launch(member.group)

    def on_launch_failed(self, container_id: ContainerID, problem: str) -> None:
        member = self._members_by_container[container_id.value]
        member.problem = problem
        self._finish_group_launch(member.group)

    def on_stop_signal_pending(self, container_id: ContainerID) -> None:
        """Suspend a task's countdown to SIGKILL (its grace period), because SIGTERM has not reached the container
        yet.
        """
        self._members_by_container[container_id.value].life.on_stop_signal_pending()

    def on_stop_signal_delivered(self, container_id: ContainerID) -> None:
        """Start a task's grace period, now that SIGTERM has reached the task's container."""
        self._members_by_container[container_id.value].life.on_stop_signal_delivered()

    def on_exited(self, container_id: ContainerID, status: int) -> None:
        """Report that a task's container has exited. `status` is encoded as by waitpid(2)."""
        member = self._members_by_container[container_id.value]
        member.life.on_exited(status)
        self._on_member_ended(member)

    def on_lost(self, container_id: ContainerID) -> None:
        """Report that a task's container has exited with an unknown status, as can happen after an agent restart."""
        member = self._members_by_container[container_id.value]
        member.life.on_lost("Command terminated with unknown status")
        self._on_member_ended(member)

    def _launch(self, tasks: Iterable[TaskInfo]) -> None:
        """Launch a container for each task of a new group."""
        group = _Group()
        supports_killing_state = has_killing_state(self._framework)
        for task in tasks:
            container_id = ContainerID(str(uuid.uuid4()), self._container_id)
            member = _Member(container_id, group, self._effects)
            member.life = TaskLife(
                task, self._clock, member, self._reports.report, has_killing_state=supports_killing_state
            )
            group.members.append(member)
            self._members[task.task_id.value] = member
            self._members_by_container[container_id.value] = member

        for member in group.members:
            self._effects.launch(member.container_id, member.life.info)

    def _finish_group_launch(self, group: _Group) -> None:
        """Once every launch in a group has finished, report the tasks as started.

        If any launch failed, kill the group's other tasks instead.
        """
        if not all(member.has_finished_launching for member in group.members):
            return

        failed = [member for member in group.members if member.problem is not None]
        group.is_ending = bool(failed)
        for member in group.members:
            if member.problem is not None:
                member.life.on_start_failed(member.problem, Reason.REASON_CONTAINER_LAUNCH_FAILED)
                continue
            # If another launch has failed, this task must never be reported as running. So `kill` is called first. Once
            # a kill has been requested, `on_started` sends SIGTERM instead of reporting TASK_RUNNING.
            if failed:
                member.life.kill(member.life.grace_seconds)
            member.life.on_started(ContainerStatus(container_id=member.container_id))
            self._effects.wait(member.container_id)
        self._stop_if_done()

    def _on_member_ended(self, member: _Member) -> None:
        """Kill the rest of a task's group if the task failed or was killed, and exit if nothing is left."""
        group = member.group
        if member.life.state in _FAILURES and not group.is_ending:
            group.is_ending = True
            for sibling in group.members:
                sibling.life.kill(sibling.life.grace_seconds)
        self._stop_if_done()

    def _kill(self, task_id: str, policy: KillPolicy | None) -> None:
        if member := self._members.get(task_id):
            member.life.kill(grace_seconds(policy) if policy else member.life.grace_seconds)

    def _shut_down(self) -> None:
        """Kill all tasks, and exit once they have ended and their updates are acknowledged."""
        self._shutting_down = True
        # The agent kills this executor when the shutdown grace period ends. Leave a margin to kill the tasks before
        # that.
        max_grace_seconds = max(0.0, self._shutdown_grace_seconds - SHUTDOWN_MARGIN_SECONDS)
        for member in self._members.values():
            member.group.is_ending = True
            member.life.kill(min(member.life.grace_seconds, max_grace_seconds))
        self._stop_if_done()

    def _stop_if_done(self) -> None:
        """Exit if all tasks have ended and their updates are acknowledged."""
        if any(member.life.is_alive for member in self._members.values()) or self._reports.has_unacknowledged:
            return
        # An executor that has not had any task yet keeps waiting, unless it was told to shut down.
        if self._members or self._shutting_down:
            self._effects.stop()
