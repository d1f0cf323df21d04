"""The default executor, which runs task groups (Marathon's pods) with each task in a nested container.

The class `DefaultExecutor` in `default_core` makes the decisions, and this module supplies the I/O. The executor starts
no processes itself. It asks the agent's operator API to launch, wait for and signal the containers, and to run checks
inside them.
"""

from __future__ import annotations

import asyncio
import os
import uuid
from collections.abc import AsyncIterator, Mapping
from contextlib import aclosing, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from signal import SIGTERM

from msgspec.structs import replace

from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.executor.agent_link import AgentEndpoint, AgentLink, read_chunks
from mesosctl.runtime.executor.checks.probes import IndirectProber
from mesosctl.runtime.executor.checks.targets import NotTried
from mesosctl.runtime.executor.default_core import DefaultExecutor
from mesosctl.runtime.executor.log import log
from mesosctl.runtime.process.stop_order import PARENTS_FIRST_VARIABLE
from mesosctl.runtime.process.task_process import role_environment
from mesosctl.runtime.protocol.agent import Call, Response
from mesosctl.runtime.protocol.basics import ContainerID
from mesosctl.runtime.protocol.codec import decode, encode
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo, Environment
from mesosctl.runtime.protocol.resources import Resource, Volume
from mesosctl.runtime.protocol.tasks import TaskInfo
from mesosctl.runtime.raw_http import read_head
from mesosctl.runtime.sandbox_files import directory_in_sandbox
from mesosctl.runtime.task_labels import STOPS_PARENTS_FIRST, label_value


class AgentCallError(Exception):
    """The agent refused a call. The message says why."""


class AgentApi:
    """A client for the agent's operator API.

    Each call has its own connection, because a wait for a container may be answered only after days.
    """

    def __init__(self, agent: AgentEndpoint) -> None:
        self._agent = agent

    async def call(self, call: Call) -> Response | None:
        """Send a call, and return the response, or None if it is empty.

        Raises OSError, EOFError, ValueError and AgentCallError.
        """
        async with self._open_response(call, "Accept: application/json\r\n") as (reader, headers):
            body = await reader.readexactly(int(headers.get("content-length", "0")))
            return decode(Response, body) if body else None

    async def run_session(self, call: Call, running: asyncio.Event) -> None:
        """Send a call that launches a session (a command inside a container), and wait until the command exits.

        The command's output is discarded. The event `running` is set while the command runs. Cancelling this coroutine
        closes the connection, and the agent then kills the command. Raises the same errors as the method `call`.
        """
        accept = "Accept: application/recordio\r\nMessage-Accept: application/json\r\n"
        async with self._open_response(call, accept) as (reader, _), aclosing(read_chunks(reader)) as records:
            running.set()
            async for _ in records:
                pass
        running.clear()

    @asynccontextmanager
    async def _open_response(
        self, call: Call, accept: str
    ) -> AsyncIterator[tuple[asyncio.StreamReader, dict[str, str]]]:
        """Send a call on a new connection, and yield a reader for the response's body and the response's headers.

        `accept` has the request's Accept header lines, each ending in CRLF.
        """
        reader, writer = await self._agent.open()
        try:
            body = encode(call)
            writer.write(self._agent.format_request_head("/api/v1", body, f"{accept}Connection: close\r\n") + body)
            status, headers = await read_head(reader)
            if status != 200:
                text = await reader.readexactly(int(headers.get("content-length", "0")))
                if status == 503:
                    raise ConnectionError("The agent is not ready")
                raise AgentCallError(text.decode(errors="replace") or f"status {status}")
            yield reader, headers
        finally:
            writer.close()


CONTAINERS = "containers"
"""The subfolder of the executor's sandbox that holds the sandboxes of the nested containers."""
TASKS = "tasks"
"""The subfolder of the executor's sandbox with a link for each task, which points to the task's own sandbox."""
_RETRY_SECONDS = 1.0
_CALL_ERRORS = (OSError, EOFError, ValueError, AgentCallError)
_SandboxPath = Volume.Source.SandboxPath


class DefaultProgram(AgentLink):
    """Connects a `DefaultExecutor` to the agent.

    The `DefaultExecutor` calls the methods of this class to act on its decisions (see the protocol `DefaultEffects`).
    """

    def __init__(self, environment: Mapping[str, str]) -> None:
        super().__init__(environment)
        self._sandbox = Path(environment["MESOS_SANDBOX"])
        self._api = AgentApi(self.endpoint)
        self._executor = DefaultExecutor(self.identity, self.shutdown_grace_seconds, LoopClock(), self)

    def launch(self, container_id: ContainerID, task: TaskInfo) -> None:
        self.spawn(self._launch(container_id, task))

    def wait(self, container_id: ContainerID) -> None:
        self.spawn(self._wait(container_id))

    def signal(self, container_id: ContainerID, number: int) -> None:
        self.spawn(self._signal(container_id, number))

    def prober(self, container_id: ContainerID) -> IndirectProber:
        """Return the object that carries out a task's checks.

        The checks run through the agent. While the agent is unreachable, a check counts as not tried, instead of as
        failed.
        """
        return IndirectProber(partial(self._run_check_command, container_id), NotTried.NO_AGENT)

    async def run(self) -> None:
        await self.serve_or_fail(self._executor, self._executor.on_crashed)

    async def _launch(self, container_id: ContainerID, task: TaskInfo) -> None:
        try:
            await self._api.call(build_launch_call(container_id, task))
        except _CALL_ERRORS as error:
            self._executor.on_launch_failed(container_id, str(error))
            return

        # Create the symlink tasks/TASK_ID to the task's sandbox. The symlink only helps people to find that sandbox, so
        # a failure is ignored.
        with suppress(OSError), directory_in_sandbox(str(self._sandbox), TASKS, create=True) as tasks:
            (tasks / task.task_id.value).symlink_to(self._sandbox / CONTAINERS / container_id.value)
        self._executor.on_launched(container_id)

    async def _wait(self, container_id: ContainerID) -> None:
        try:
            status = await self._wait_for_exit(container_id)
        except (ValueError, AgentCallError) as error:
            log(f"Cannot wait for container {container_id.value}: {error}")
            status = None
        if status is None:
            self._executor.on_lost(container_id)
        else:
            self._executor.on_exited(container_id, status)

    async def _wait_for_exit(self, container_id: ContainerID) -> int | None:
        """Wait until a container exits, and return its wait status, or None if the agent does not know the status.

        Retries while the agent is unreachable. Raises ValueError and AgentCallError.
        """
        wait = Call.WaitNestedContainer(container_id)
        while True:
            try:
                answer = await self._api.call(Call(type=Call.Type.WAIT_NESTED_CONTAINER, wait_nested_container=wait))
            except (OSError, EOFError):
                await asyncio.sleep(_RETRY_SECONDS)
                continue
            result = answer.wait_nested_container if answer else None
            return result.exit_status if result else None

    async def _run_check_command(
        self, parent: ContainerID, command: CommandInfo, running: asyncio.Event
    ) -> int | NotTried:
        """Run a check's command inside the container `parent`, and return its exit code.

        The event `running` is set while the command runs. Return `NotTried.NO_AGENT` if the agent is unreachable.
        Raises ValueError if the agent refuses the command or does not know the command's exit status.
        """
        container_id = ContainerID(str(uuid.uuid4()), parent)
        launch = Call.LaunchNestedContainerSession(container_id, command)
        remove = Call.RemoveNestedContainer(container_id)

        try:
            await self._api.run_session(
                Call(type=Call.Type.LAUNCH_NESTED_CONTAINER_SESSION, launch_nested_container_session=launch), running
            )
            status = await self._wait_for_exit(container_id)
        except (OSError, EOFError) as error:
            self.log_once(f"Cannot run a check without the agent: {error}")
            return NotTried.NO_AGENT
        except AgentCallError as error:
            raise ValueError(str(error)) from None

        await self._try_call(Call(type=Call.Type.REMOVE_NESTED_CONTAINER, remove_nested_container=remove))
        if status is None:
            raise ValueError("The command's status is unknown")
        code = os.waitstatus_to_exitcode(status)
        # A code of -N means that signal N killed the command. A shell reports that as 128 + N.
        return code if code >= 0 else 128 - code

    async def _signal(self, container_id: ContainerID, number: int) -> None:
        """Have the agent send a signal to a container, and retry while the agent is unreachable.

        A task that is being killed gets a grace period between SIGTERM and SIGKILL. That period must not run out while
        SIGTERM is still undelivered. So this method tells the `DefaultExecutor` when the delivery begins and when it
        ends.
        """
        kill = Call.KillNestedContainer(container_id, number)
        call = Call(type=Call.Type.KILL_NESTED_CONTAINER, kill_nested_container=kill)
        if number == SIGTERM:
            self._executor.on_stop_signal_pending(container_id)
        while not await self._try_call(call):
            await asyncio.sleep(_RETRY_SECONDS)
        if number == SIGTERM:
            self._executor.on_stop_signal_delivered(container_id)

    async def _try_call(self, call: Call) -> bool:
        """Send a call, and log any failure. Return whether the agent answered, even if the answer was a refusal."""
        try:
            await self._api.call(call)
        except (OSError, EOFError) as error:
            self.log_once(f"{call.type} failed: {error}")
            return False
        except (ValueError, AgentCallError) as error:
            log(f"{call.type} failed: {error}")
        return True


def build_launch_call(container_id: ContainerID, task: TaskInfo) -> Call:
    """Return the call that launches a task's container.

    A task that does not share the executor's control groups has resource limits of its own. Such a task needs the call
    LAUNCH_CONTAINER, because LAUNCH_NESTED_CONTAINER cannot set limits.
    """
    command, container = build_task_command(task), build_task_container(task)
    if container and container.linux_info and not container.linux_info.share_cgroups:
        launch_with_limits = Call.LaunchContainer(container_id, command, task.resources, container, task.limits)
        return Call(type=Call.Type.LAUNCH_CONTAINER, launch_container=launch_with_limits)
    launch = Call.LaunchNestedContainer(container_id, command, container)
    return Call(type=Call.Type.LAUNCH_NESTED_CONTAINER, launch_nested_container=launch)


def build_task_command(task: TaskInfo) -> CommandInfo:
    """Return the command of a task's container, with variables for its role and for the order in which it stops."""
    command = task.command or CommandInfo()
    task_variables = command.environment.variables if command.environment else ()
    order = {PARENTS_FIRST_VARIABLE: "true"} if label_value(task.labels, STOPS_PARENTS_FIRST) else {}
    added = (Environment.Variable(name=name, value=value) for name, value in (role_environment(task) | order).items())
    return replace(command, environment=Environment((*added, *task_variables)))


def build_task_container(task: TaskInfo) -> ContainerInfo | None:
    """Return a task's ContainerInfo, with an entry in `volumes` for each persistent volume in the task's resources."""
    volumes = tuple(
        _make_parent_volume(resource) for resource in task.resources if resource.disk and resource.disk.volume
    )
    if not volumes:
        return task.container
    container = task.container or ContainerInfo(type=ContainerInfo.Type.MESOS)
    return replace(container, volumes=(*container.volumes, *volumes))


def _make_parent_volume(resource: Resource) -> Volume:
    """Return the `Volume` that makes a persistent volume available in a nested container.

    The agent puts persistent volumes into the sandbox of the executor, which is the nested container's parent.
    """
    assert resource.disk is not None
    assert resource.disk.volume is not None
    volume = resource.disk.volume
    parent = _SandboxPath(volume.container_path, _SandboxPath.Type.PARENT)
    source = Volume.Source(type=Volume.Source.Type.SANDBOX_PATH, sandbox_path=parent)
    return Volume(mode=volume.mode, container_path=volume.container_path, source=source)


def main() -> None:
    """Run task groups until none is left, then exit with status 0."""
    asyncio.run(DefaultProgram(dict(os.environ)).run())
