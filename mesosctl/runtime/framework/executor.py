"""A client library for writing a custom Mesos executor.

`Executor` stays subscribed to the agent that started the process, yields the agent's events, and resends each status
update until it is acknowledged:

    async with Executor() as executor:
        async for event in executor:
            match event:
                case Event.Launch(task=task):
                    executor.update(TaskStatus(task_id=task.task_id, state=TaskState.TASK_RUNNING))

If the framework uses checkpointing, the executor survives a restart of the agent. It tries to reconnect until the
agent's `--recovery_timeout` has passed.
"""

from __future__ import annotations

import asyncio
import os
from collections import deque
from collections.abc import Mapping
from typing import Self

import msgspec

from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.executor.agent_link import AgentLink
from mesosctl.runtime.executor.task_life import Reports
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskStatus

ACKNOWLEDGE_SECONDS = 5.0
"""How long an exiting executor waits for its statuses to be acknowledged."""


class Shutdown(msgspec.Struct, frozen=True):
    """The last event, which tells the executor to stop its tasks, report their final statuses and exit.

    This event arrives when the agent asks for a shutdown, or when the agent is gone for good. After `grace_seconds`,
    the agent kills whatever still runs.
    """

    grace_seconds: float


Received = Event.Subscribed | Event.Launch | Event.LaunchGroup | Event.Kill | Event.Message | Shutdown
"""The events that an `Executor` yields."""


class Executor:
    """An executor's connection to its agent. Enter it with `async with`, and iterate over it to get the events."""

    def __init__(self, environment: Mapping[str, str] = os.environ) -> None:
        """Read the agent's address and the executor's ids from the environment.

        Raises KeyError or ValueError if the environment was not set up by an agent.
        """
        self._link = AgentLink(environment)
        """The HTTP connection to the agent. The link reconnects by itself, and calls methods of this `Executor`."""
        self._status_updates = Reports(self._link.identity, LoopClock(), self._link.send)
        """Sends the status updates, and keeps each until the agent has acknowledged it."""
        self._unacknowledged_tasks: dict[str, TaskInfo] = {}
        """The launched tasks, by id, until their first status is acknowledged.

        Every SUBSCRIBE call lists these tasks, as Mesos' executor API requires.
        """
        self._events: deque[Received] = deque()
        self._arrived = asyncio.Event()
        """Set when an event or an acknowledgement has arrived."""
        self._shutdown_queued = False
        """Whether `Shutdown` has been queued. No event follows it."""
        self._link_task: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        self._link_task = asyncio.create_task(self._link.serve(self))
        return self

    async def __aexit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is None:
            await self._wait_for_acknowledgements()
        self._link.stop()
        if self._link_task:
            await self._link_task

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Received:
        while not self._events:
            if self._shutdown_queued:
                raise StopAsyncIteration
            self._arrived.clear()
            await self._arrived.wait()
        return self._events.popleft()

    def update(self, status: TaskStatus) -> None:
        """Send a status to the scheduler. `executor_id`, `source`, `timestamp` and `uuid` are filled in."""
        self._status_updates.report(msgspec.structs.replace(status, source=TaskStatus.Source.SOURCE_EXECUTOR))

    def message(self, data: bytes) -> None:
        """Send bytes to the scheduler. They may get lost."""
        identity = self._link.identity
        self._link.send(
            Call(identity.executor_id, identity.framework_id, Call.Type.MESSAGE, message=Call.Message(data))
        )

    # The following methods are called by the `AgentLink`, not by users of the library.

    def subscription(self) -> Call:
        """Return the SUBSCRIBE call for a new connection to the agent."""
        return self._status_updates.make_subscribe_call(self._unacknowledged_tasks.values())

    def event(self, event: Event) -> None:
        """Handle an event from the agent. Events of the types in `Received` are queued for the user's code."""
        match event.type:
            case Event.Type.LAUNCH if event.launch:
                self._unacknowledged_tasks[event.launch.task.task_id.value] = event.launch.task
                self._queue_event(event.launch)
            case Event.Type.LAUNCH_GROUP if event.launch_group:
                self._unacknowledged_tasks.update(
                    (task.task_id.value, task) for task in event.launch_group.task_group.tasks
                )
                self._queue_event(event.launch_group)
            case Event.Type.ACKNOWLEDGED if event.acknowledged:
                self._unacknowledged_tasks.pop(event.acknowledged.task_id.value, None)
                self._status_updates.on_acknowledged(event.acknowledged.task_id.value, event.acknowledged.uuid)
                self._arrived.set()
            case Event.Type.SHUTDOWN | Event.Type.ERROR:
                self.abandoned()
            case _:
                if event.subscribed:
                    self._status_updates.on_subscribed()
                if payload := event.subscribed or event.kill or event.message:
                    self._queue_event(payload)

    def disconnected(self) -> None:
        """Do nothing when the connection is lost. Tasks keep running, and statuses are sent after the reconnection."""

    def abandoned(self) -> None:
        """Queue the final `Shutdown` event, because the agent has asked for a shutdown or is gone for good."""
        if not self._shutdown_queued:
            self._queue_event(Shutdown(self._link.shutdown_grace_seconds))
            self._shutdown_queued = True

    def _queue_event(self, event: Received) -> None:
        if not self._shutdown_queued:
            self._events.append(event)
            self._arrived.set()

    async def _wait_for_acknowledgements(self) -> None:
        """Wait until the agent has acknowledged all statuses, but at most `ACKNOWLEDGE_SECONDS`."""
        try:
            async with asyncio.timeout(ACKNOWLEDGE_SECONDS):
                while self._status_updates.has_unacknowledged:
                    self._arrived.clear()
                    await self._arrived.wait()
        except TimeoutError:
            pass
