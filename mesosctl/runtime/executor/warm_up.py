"""Warms up the fork server by running a few throwaway executors in it, against a fake agent.

The agent's executors are forked from one process, the fork server. They share its memory pages until they write to
those pages. Python optimizes a function by rewriting its bytecode after a few calls. Without the warm-up, each executor
would rewrite the bytecode itself, and would need a private copy of every page with optimized code.
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress

import msgspec

from mesosctl.runtime.executor.agent_link import AgentEndpoint
from mesosctl.runtime.executor.command import CommandProgram
from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, TaskID
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.codec import decode, encode
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.recordio import frame
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState

EXECUTOR_COUNT = 10
"""How many executors are run. Python 3.11 optimizes a function after eight calls."""
_TIMEOUT_SECONDS = 5.0
_ENVIRONMENT = {
    "MESOS_AGENT_ENDPOINT": "127.0.0.1:0",
    "MESOS_FRAMEWORK_ID": "a",
    "MESOS_EXECUTOR_ID": "a",
    "MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD": "5secs",
    "MESOS_CHECKPOINT": "1",
}
_TASK = TaskInfo(name="a", task_id=TaskID("a"), agent_id=AgentID("a"), command=CommandInfo(value="exit"))
_SUBSCRIBED = Event.Subscribed(
    ExecutorInfo(executor_id=ExecutorID("a")), FrameworkInfo(user="a", name="a"), AgentInfo(hostname="a")
)


def warm_up() -> None:
    """Run the throwaway executors, which takes about 50 ms.

    Errors are ignored: without the warm-up, each forked executor optimizes the code by itself.
    """
    with suppress(Exception):
        for _ in range(EXECUTOR_COUNT):
            asyncio.run(run_one_executor())


async def run_one_executor() -> list[TaskState | None]:
    """Run one executor until its trivial task has exited, and return the states that it reported for the task."""
    # The host and port are never used.
    agent = _FakeAgent("", 0)
    async with asyncio.timeout(_TIMEOUT_SECONDS):
        await CommandProgram(_ENVIRONMENT, agent).run()
    for task in agent.serving:
        task.cancel()
    await asyncio.gather(*agent.serving, return_exceptions=True)
    return agent.states


class _FakeAgent(AgentEndpoint, frozen=True):
    """A fake agent, which the executor reaches through socket pairs instead of TCP.

    It sends the executor one task, and acknowledges the task's statuses.
    """

    serving: list[asyncio.Task[None]] = msgspec.field(default_factory=list)
    """The asyncio tasks that serve the executor's connections."""
    states: list[TaskState | None] = msgspec.field(default_factory=list)
    """The task states that the executor has reported, in order."""
    streams: list[asyncio.StreamWriter] = msgspec.field(default_factory=list)
    """The connections on which the executor has subscribed. Events are sent on the first connection."""

    async def open(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        agent_socket, executor_socket = socket.socketpair()
        reader, writer = await asyncio.open_connection(sock=agent_socket)
        self.serving.append(asyncio.create_task(self._serve(reader, writer)))
        return await asyncio.open_connection(sock=executor_socket)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the HTTP requests on one connection until the executor closes it.

        An UPDATE call is acknowledged. Any other call is taken for SUBSCRIBE, and answered with the events SUBSCRIBED
        and LAUNCH.
        """
        with suppress(asyncio.IncompleteReadError):
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                # The last header is the Content-Length.
                call = decode(Call, await reader.readexactly(int(head.rpartition(b":")[2])))

                if call.update:
                    writer.write(b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n")
                    status = call.update.status
                    self.states.append(status.state)
                    self._send_event(
                        Event(
                            type=Event.Type.ACKNOWLEDGED,
                            acknowledged=Event.Acknowledged(status.task_id, status.uuid or b""),
                        )
                    )
                else:
                    writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
                    self.streams.append(writer)
                    self._send_event(Event(type=Event.Type.SUBSCRIBED, subscribed=_SUBSCRIBED))
                    self._send_event(Event(type=Event.Type.LAUNCH, launch=Event.Launch(_TASK)))

    def _send_event(self, event: Event) -> None:
        """Send an event to the executor, as one chunk of the response to its SUBSCRIBE call."""
        record = frame(encode(event))
        self.streams[0].write(b"%x\r\n%b\r\n" % (len(record), record))
