"""Handles the calls of the agent's operator API that launch, wait for, kill, remove and attach to containers.

The handlers check the caller's permissions, and leave the actual work to the package `agent/nested/`. If a handler
returns a number, the answer has that HTTP status and no body. The tables at the end of the file map call types to
handlers.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
from collections.abc import Mapping
from typing import TYPE_CHECKING

from aiohttp import hdrs, web

from mesosctl.runtime.agent.authorized_view import check_access_to_task, check_container_action, check_launch
from mesosctl.runtime.agent.containerizer.base import AllocatedResources, compute_nested_resources
from mesosctl.runtime.agent.nested.containers import NestedContainers, NotFoundError, name_of, root_of
from mesosctl.runtime.agent.nested.switchboard import AttachableIO
from mesosctl.runtime.agent.operator.context import (
    AgentContext,
    Answer,
    CallHandler,
    StreamingCallHandler,
    StreamingRequest,
)
from mesosctl.runtime.agent.records import LaunchError, app_of
from mesosctl.runtime.background import keep_running
from mesosctl.runtime.container_info import runs_in_docker
from mesosctl.runtime.http.answers import empty_response
from mesosctl.runtime.http.audit import amend_audit_entry, log_now
from mesosctl.runtime.protocol.agent import Call, ProcessIO, Response
from mesosctl.runtime.protocol.basics import ContainerID, DurationInfo
from mesosctl.runtime.protocol.codec import MediaType, encode
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.errors import DecodeError, Refusal
from mesosctl.runtime.protocol.recordio import frame
from mesosctl.runtime.resources import Resources, ResourcesError
from mesosctl.shared.durations import parse_mesos_duration

if TYPE_CHECKING:
    from mesosctl.runtime.agent.nested.docker_sessions import DockerSessions

LaunchCall = Call.LaunchNestedContainer | Call.LaunchContainer | Call.LaunchNestedContainerSession


async def _handle_launch(context: AgentContext, call: Call) -> Answer:
    """Start a container. As in Mesos, the answer is 202 if the container already exists."""
    is_new = await _start_container(context, call.launch_nested_container or call.launch_container)
    return 200 if is_new else 202


async def _start_container(context: AgentContext, launch: LaunchCall | None, *, session: bool = False) -> bool:
    """Check the caller's permissions and start a container. Return False if it already exists. Raises Refusal."""
    assert launch is not None
    # `action` names the entry of Mesos' access control lists (ACLs) that must allow the launch.
    action = "launch_nested_container_sessions" if session else "launch_nested_containers"
    check_launch(context.agent, context.permit, context.caller, launch.container_id, launch.command, action)

    command, container = launch.command or CommandInfo(), launch.container
    # A caller who is not an administrator (`is_limited`) may run commands only in certain tasks, and only as the task's
    # own user.
    if context.permit.is_limited:
        user = context.nested.user_in(launch.container_id)
        check_access_to_task(context.agent, context.permit, launch.container_id, user)
        if command.user not in (None, user):
            raise context.permit.make_refusal(f"run commands as a user other than the task's, '{user}'")

    try:
        if session and (docker := _find_docker_sessions(context, launch.container_id)):
            return await docker.launch(launch.container_id, command, container)
        return await context.nested.launch(
            launch.container_id, command, container, session=session, own_limits=_get_own_limits(launch)
        )
    except (LaunchError, ResourcesError) as error:
        raise Refusal(400, f"Failed to launch container: {error}") from None


def _find_docker_sessions(context: AgentContext, container_id: ContainerID) -> DockerSessions | None:
    """Return the agent's `DockerSessions` if a session with this id belongs in a Docker container. Otherwise None.

    Raises LaunchError if the session belongs in a Docker container, but the agent has no Docker containerizer.
    """
    framework_and_executor = context.agent.registry.find_container(root_of(container_id).value)
    if container_id.parent is None or framework_and_executor is None:
        return None
    _, executor = framework_and_executor
    if not runs_in_docker(executor.info.container):
        return None

    if context.docker_sessions is None:
        raise LaunchError("This agent has no docker containerizer")
    return context.docker_sessions


def _find_manager(context: AgentContext, container_id: ContainerID) -> NestedContainers | DockerSessions:
    """Return the object that manages a container.

    That is `DockerSessions` for a session in a Docker container, and `NestedContainers` for any other container.
    """
    docker = context.docker_sessions
    return docker if docker and docker.has(container_id) else context.nested


def _get_own_limits(launch: LaunchCall) -> AllocatedResources | None:
    """Return the resource limits for a new container, or None if it shares the limits of its parent.

    Raises ResourcesError.
    """
    linux = launch.container.linux_info if launch.container else None
    if not isinstance(launch, Call.LaunchContainer) or linux is None or linux.share_cgroups:
        return None
    return compute_nested_resources(Resources.from_messages(launch.resources), launch.limits)


async def _handle_wait(context: AgentContext, call: Call) -> Answer:
    """Wait until a container has exited, and respond with its exit status."""
    wait = call.wait_nested_container or call.wait_container
    assert wait is not None
    _authorize(context, wait.container_id, "wait_nested_containers", "wait_standalone_containers")

    status = await _find_manager(context, wait.container_id).wait(wait.container_id)

    if call.wait_nested_container:
        nested = Response.WaitNestedContainer(exit_status=status)
        return Response(type=Response.Type.WAIT_NESTED_CONTAINER, wait_nested_container=nested)
    return Response(type=Response.Type.WAIT_CONTAINER, wait_container=Response.WaitContainer(exit_status=status))


def _handle_kill(context: AgentContext, call: Call) -> Answer:
    kill = call.kill_nested_container or call.kill_container
    assert kill is not None
    _authorize(context, kill.container_id, "kill_nested_containers", "kill_standalone_containers")
    _find_manager(context, kill.container_id).kill(kill.container_id, kill.signal or signal.SIGKILL)
    return 200


def _handle_remove(context: AgentContext, call: Call) -> Answer:
    remove = call.remove_nested_container or call.remove_container
    assert remove is not None
    _authorize(context, remove.container_id, "remove_nested_containers", "remove_standalone_containers")
    _find_manager(context, remove.container_id).remove(remove.container_id)
    return 200


async def _handle_session(context: AgentContext, call: Call, exchange: StreamingRequest) -> web.StreamResponse:
    """Start a session, and stream its output to the client. The session is killed when the client disconnects."""
    launch = call.launch_nested_container_session
    assert launch is not None
    # Record the app and the container in the request's audit entry.
    if framework_and_executor := context.agent.registry.find_container(root_of(launch.container_id).value):
        _, executor = framework_and_executor
        amend_audit_entry(exchange.request, target=f"{app_of(executor) or executor.id} {name_of(launch.container_id)}")

    if not await _start_container(context, launch, session=True):
        return empty_response(202)
    try:
        return await _send_output(context, launch.container_id, exchange)
    finally:
        with contextlib.suppress(NotFoundError):
            _find_manager(context, launch.container_id).kill(launch.container_id)


async def _handle_attach_output(context: AgentContext, call: Call, exchange: StreamingRequest) -> web.StreamResponse:
    assert call.attach_container_output is not None
    _authorize(context, call.attach_container_output.container_id, "attach_containers_output")
    return await _send_output(context, call.attach_container_output.container_id, exchange)


async def _handle_attach_input(context: AgentContext, call: Call, exchange: StreamingRequest) -> web.StreamResponse:
    """Copy the client's stream to a container's input, until the stream ends or the container exits.

    The request's body is a stream of `Call` messages. The first message, `call`, identifies the container. The later
    messages carry the input. Only one client may be attached to the input at a time.
    """
    attach = call.attach_container_input
    assert attach is not None
    if exchange.media.content is not MediaType.RECORDIO:
        raise Refusal(415, "Expecting 'Content-Type' to be application/recordio for ATTACH_CONTAINER_INPUT call")
    if attach.type is not Call.AttachContainerInput.Type.CONTAINER_ID or attach.container_id is None:
        raise Refusal(400, "Expecting 'attach_container_input.container_id' to be present")

    _authorize(context, attach.container_id, "attach_containers_input")
    switchboard, ended = _find_attachable(context, attach.container_id)
    if switchboard.has_input_client:
        raise Refusal(409, "Multiple input connections are not allowed")
    switchboard.has_input_client = True
    # The audit entry is normally written when the request ends. Write it now, because the stream may stay open for a
    # long time.
    log_now(exchange.request)

    reading = asyncio.create_task(_read_input(switchboard, exchange))
    try:
        ended.add_done_callback(lambda _: reading.cancel())
        await asyncio.wait([reading])
        # A ConnectionError only means that the client has disconnected. Other errors of the reader are raised.
        with contextlib.suppress(ConnectionError):
            if not reading.cancelled():
                reading.result()
    finally:
        switchboard.has_input_client = False
        reading.cancel()
        with contextlib.suppress(asyncio.CancelledError, ConnectionError, DecodeError, Refusal):
            await reading
    return empty_response(200)


async def _read_input(switchboard: AttachableIO, exchange: StreamingRequest) -> None:
    """Pass each remaining message of the request to the container: input data, end of input, or a terminal size."""
    async for call in exchange.rest:
        attach = call.attach_container_input
        message = attach.process_io if attach and attach.type is Call.AttachContainerInput.Type.PROCESS_IO else None
        if message is None:
            raise Refusal(400, "Expecting 'attach_container_input.process_io' to be present")

        if message.type is ProcessIO.Type.DATA and message.data and message.data.type is ProcessIO.Data.Type.STDIN:
            if message.data.data:
                await switchboard.write(message.data.data)
            else:
                switchboard.close_input()
        elif message.control and message.control.tty_info:
            switchboard.resize(message.control.tty_info)


def _authorize(
    context: AgentContext, container_id: ContainerID, action: str, standalone_action: str | None = None
) -> None:
    """Raise Refusal (403) unless the access control lists allow the caller to perform `action` on a container.

    For a standalone container, the action `standalone_action` is checked instead, unless that argument is None.
    """
    check_container_action(context.agent, context.permit, context.caller, container_id, action, standalone_action)
    # A caller who is not an administrator must also be allowed to run commands in the container's task.
    if context.permit.is_limited:
        check_access_to_task(context.agent, context.permit, container_id, context.nested.user_in(container_id))


def _find_attachable(
    context: AgentContext, container_id: ContainerID
) -> tuple[AttachableIO, asyncio.Future[int | None]]:
    """Return a container's switchboard, and a future that resolves when the container exits.

    Raises Refusal if the container does not exist, or if clients cannot attach to it.
    """
    if (docker := context.docker_sessions) and docker.has(container_id):
        session = docker.find(container_id)
        return session, session.ended

    container = context.nested.find(container_id)
    if container.switchboard is None:
        raise Refusal(400, "The container has neither a terminal nor a session: nothing can be attached to it")
    return container.switchboard, container.ended


async def _send_output(
    context: AgentContext, container_id: ContainerID, exchange: StreamingRequest
) -> web.StreamResponse:
    """Stream a container's output to the client, until the container exits or the client disconnects.

    The response consists of RecordIO records, with heartbeats in between.
    """
    switchboard, _ = _find_attachable(context, container_id)
    # The audit entry is normally written when the request ends. Write it now, because the stream may stay open for a
    # long time.
    log_now(exchange.request)

    media = exchange.media
    message_media = media.message_accept or media.accept
    headers: dict[str, str] = {hdrs.CONTENT_TYPE: media.accept.value}
    if media.message_accept:
        headers["Message-Content-Type"] = media.message_accept.value
    response = web.StreamResponse(headers=headers)
    response.enable_chunked_encoding()

    with contextlib.suppress(ConnectionError):
        await response.prepare(exchange.request)
        interval = parse_mesos_duration(context.flags["http_heartbeat_interval"])
        heartbeats = keep_running(lambda: _send_heartbeats(response, message_media, interval))
        try:
            async with contextlib.aclosing(switchboard.output()) as records:
                async for record in records:
                    await response.write(frame(encode(record, message_media)))
        finally:
            heartbeats.cancel()
        await response.write_eof()
    return response


async def _send_heartbeats(response: web.StreamResponse, media: MediaType, interval: float) -> None:
    """Send heartbeats, `interval` seconds apart."""
    control = ProcessIO.Control(
        type=ProcessIO.Control.Type.HEARTBEAT,
        heartbeat=ProcessIO.Control.Heartbeat(DurationInfo(round(interval * 1e9))),
    )
    record = frame(encode(ProcessIO(type=ProcessIO.Type.CONTROL, control=control), media))
    with contextlib.suppress(ConnectionError):
        while True:
            await asyncio.sleep(interval)
            await response.write(record)


HANDLERS: Mapping[Call.Type, CallHandler] = {
    Call.Type.LAUNCH_NESTED_CONTAINER: _handle_launch,
    Call.Type.LAUNCH_CONTAINER: _handle_launch,
    Call.Type.WAIT_NESTED_CONTAINER: _handle_wait,
    Call.Type.WAIT_CONTAINER: _handle_wait,
    Call.Type.KILL_NESTED_CONTAINER: _handle_kill,
    Call.Type.KILL_CONTAINER: _handle_kill,
    Call.Type.REMOVE_NESTED_CONTAINER: _handle_remove,
    Call.Type.REMOVE_CONTAINER: _handle_remove,
}
STREAMING_HANDLERS: Mapping[Call.Type, StreamingCallHandler] = {
    Call.Type.LAUNCH_NESTED_CONTAINER_SESSION: _handle_session,
    Call.Type.ATTACH_CONTAINER_INPUT: _handle_attach_input,
    Call.Type.ATTACH_CONTAINER_OUTPUT: _handle_attach_output,
}
"""The handlers of calls whose request or response is a stream. No other call may be streamed."""
