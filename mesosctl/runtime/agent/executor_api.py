"""Serves the agent's `/api/v1/executor`, the Mesos HTTP API for executors.

An executor POSTs calls, which are validated here and passed to the `Agent`. The response to the SUBSCRIBE call stays
open, and streams the agent's events to the executor. Status codes and messages are the same as in Apache Mesos
(src/slave/http.cpp, src/slave/validation.cpp).
"""

from __future__ import annotations

import asyncio
import uuid
from typing import Protocol

from aiohttp import web

from mesosctl.runtime.agent import events
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.records import ExecutorRecord, ExecutorState, FrameworkRecord
from mesosctl.runtime.background import keep_running
from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.authentication import principal_of
from mesosctl.runtime.http.request_bodies import read_message
from mesosctl.runtime.http.stream import EventStream
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.negotiation import request_media, response_media
from mesosctl.runtime.protocol.tasks import CheckInfo, CheckStatusInfo, TaskState, TaskStatus

HEARTBEAT_SECONDS = 1800.0
"""The interval between heartbeats, as in Mesos. They only keep the network from dropping an idle connection."""


class ExecutorStream(Protocol):
    """The connection to an executor."""

    def tell(self, event: Event) -> None:
        """Send an event."""

    def close(self) -> None:
        """Close the stream once the events so far have been sent. Calling this twice is harmless."""


class ExecutorStreams:
    """The event streams of connected executors, by container."""

    def __init__(self) -> None:
        self._streams: dict[str, ExecutorStream] = {}

    def open(self, container_id: str, stream: ExecutorStream) -> None:
        """Use this stream for the container's executor from now on, and close the executor's previous stream."""
        self.close(container_id)
        self._streams[container_id] = stream

    def send(self, container_id: str, event: Event) -> None:
        """Send an event to the executor of a container. The event is dropped if the executor is not connected."""
        if container_id in self._streams:
            self._streams[container_id].tell(event)

    def close(self, container_id: str) -> None:
        """Close the stream to a container's executor, if there is a stream."""
        if container_id in self._streams:
            self._streams[container_id].close()

    def forget_stream(self, container_id: str, stream: ExecutorStream) -> None:
        """Forget a stream that the executor no longer reads, unless a newer stream has already replaced it."""
        if self._streams.get(container_id) is stream:
            del self._streams[container_id]


class ExecutorApi:
    """The HTTP handler for the calls of executors."""

    def __init__(self, agent: Agent, streams: ExecutorStreams, heartbeat_seconds: float = HEARTBEAT_SECONDS) -> None:
        self._agent = agent
        self._streams = streams
        self._heartbeat_seconds = heartbeat_seconds

    async def handle(self, request: web.Request) -> web.StreamResponse:
        """Validate and authorize a call, and carry it out. Raises Refusal (an HTTP error) if it is not accepted.

        The response to SUBSCRIBE is the executor's event stream. Any other call is answered with 202.
        """
        request_type = request_media(request.headers.get("Content-Type"))
        call = await read_message(request, Call, request_type)
        if problem := find_call_error(call):
            raise Refusal(400, f"Failed to validate executor::Call: {problem}")
        # Only SUBSCRIBE has a response body, so the header Accept does not matter for other calls.
        response_type = (
            response_media(request.headers.get("Accept")) if call.type is Call.Type.SUBSCRIBE else request_type
        )

        framework, executor = self.find_executor(call)
        caller = principal_of(request)
        if caller and caller.container_id != executor.container_id:
            raise Refusal(403, f"The token of {caller.name} does not belong to this executor's container")

        if call.subscribe is not None and call.type is Call.Type.SUBSCRIBE:
            return await self._subscribe(request, framework, executor, call.subscribe, response_type)
        self.perform_call(framework, executor, call)
        return empty_response(202)

    def find_executor(self, call: Call) -> tuple[FrameworkRecord, ExecutorRecord]:
        """Return the records of the framework and the executor that a call names. Raises Refusal (400)."""
        framework = self._agent.registry.frameworks.get(call.framework_id.value)
        if framework is None:
            raise Refusal(400, "Framework cannot be found")
        executor = framework.executors.get(call.executor_id.value)
        if executor is None:
            raise Refusal(400, "Executor cannot be found")
        return framework, executor

    def perform_call(self, framework: FrameworkRecord, executor: ExecutorRecord, call: Call) -> None:
        """Handle a valid call other than SUBSCRIBE. Raises Refusal (403)."""
        if executor.state is ExecutorState.REGISTERING:
            raise Refusal(403, "Executor is not subscribed")
        if call.type is Call.Type.UPDATE and call.update:
            self._agent.handle_status_update(framework, executor, call.update.status)
        elif call.type is Call.Type.MESSAGE and call.message:
            self._agent.forward_executor_message(framework, executor, call.message.data)

    async def _subscribe(
        self,
        request: web.Request,
        framework: FrameworkRecord,
        executor: ExecutorRecord,
        subscribe: Call.Subscribe,
        media_type: MediaType,
    ) -> web.StreamResponse:
        """Subscribe an executor, and stream events to it until the connection ends."""
        stream = EventStream(media_type)
        self._streams.open(executor.container_id, stream)
        self._agent.on_executor_subscribed(framework, executor, subscribe)

        heartbeat = keep_running(lambda: self._send_heartbeats(stream))
        try:
            return await stream.records.run(request, {"Content-Type": media_type.value})
        finally:
            heartbeat.cancel()
            self._streams.forget_stream(executor.container_id, stream)

    async def _send_heartbeats(self, stream: EventStream) -> None:
        while True:
            await asyncio.sleep(self._heartbeat_seconds)
            stream.tell(events.HEARTBEAT)


def find_call_error(call: Call) -> str | None:
    """Return what is wrong with a call, or None."""
    match call.type:
        case Call.Type.SUBSCRIBE:
            return None if call.subscribe else "Expecting 'subscribe' to be present"
        case Call.Type.UPDATE:
            return _find_status_error(call, call.update.status) if call.update else "Expecting 'update' to be present"
        case Call.Type.MESSAGE:
            return None if call.message else "Expecting 'message' to be present"
        case Call.Type.HEARTBEAT:
            return None
        case _:
            return "Expecting 'type' to be present"


def _find_status_error(call: Call, status: TaskStatus) -> str | None:
    """Return what is wrong with the task status in an UPDATE call, or None."""
    sender = f"executor {call.executor_id.value} of framework {call.framework_id.value}"
    if status.uuid is None:
        return "Expecting 'uuid' to be present"
    try:
        uuid.UUID(bytes=status.uuid)
    except ValueError:
        return "Not a valid UUID"

    if status.executor_id and status.executor_id != call.executor_id:
        return (
            f"ExecutorID in Call: {call.executor_id.value} does not match "
            f"ExecutorID in TaskStatus: {status.executor_id.value}"
        )
    if status.source is not TaskStatus.Source.SOURCE_EXECUTOR:
        return f"Received Call from {sender} with invalid source, expecting 'SOURCE_EXECUTOR'"
    if status.state is TaskState.TASK_STAGING:
        return f"Received TASK_STAGING from {sender} which is not allowed"
    return _find_check_status_error(status.check_status) if status.check_status else None


def _find_check_status_error(status: CheckStatusInfo) -> str | None:
    if status.type in (None, CheckInfo.Type.UNKNOWN):
        return "CheckStatusInfo must specify 'type'"
    # The result of a check is in the field that is named after its type: `command`, `http` or `tcp`.
    name = status.type.value.lower()
    return f"Expecting '{name}' to be set for {status.type} check's status" if getattr(status, name) is None else None
