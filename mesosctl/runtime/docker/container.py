"""Runs the Docker container of one task: creates and starts it, copies its output, stops it, and reports its exit.

This code runs in the task's executor, a process that is separate from the Mesos agent. The task therefore survives a
restart of the agent.

With Docker's option live-restore, the container also survives while the Docker engine is down or not responding. Such
an engine is called "away" here (`EngineAway`). If the task must be stopped during that time, the executor waits a while
for the engine. If the engine does not come back, the executor bypasses the engine. The executor then signals the
container's first process directly on the host, and watches for that process to exit.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Collection, Coroutine
from contextlib import suppress
from typing import Any

import msgspec

from mesosctl.runtime.docker.cpu_weight import correct_weight
from mesosctl.runtime.docker.create import ContainerSettings
from mesosctl.runtime.docker.engine import Engine, EngineAway, EngineError
from mesosctl.runtime.docker.first_process import FirstProcess
from mesosctl.runtime.docker.output import OutputCopier
from mesosctl.runtime.docker.shell_stop import freeze_shell, parse_signal, stop_programs
from mesosctl.runtime.docker.wrong_processor import describe_wrong_processor, find_unrunnable_image
from mesosctl.runtime.process.task_process import command_line, with_environment
from mesosctl.runtime.protocol.basics import Label, Labels
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerStatus, NetworkInfo
from mesosctl.runtime.protocol.tasks import TaskStatus

Json = dict[str, Any]

_RETRY_SECONDS = 1.0
_POLL_SECONDS = 0.1
_ANSWER_SECONDS = 10.0
"""If the engine takes longer than this to pass on a signal or to describe a container, it counts as away."""
_SHORT_ANSWER_SECONDS = 1.0
"""The shorter timeout that replaces `_ANSWER_SECONDS` once the engine has failed to answer."""
_ENGINE_WAIT_SECONDS = 30.0
"""How long `stop` waits for the engine to come back.

Waiting is worthwhile, because without the engine the container's last output and its exit status are lost.
"""
_LAST_OUTPUT_SECONDS = 10.0
_SIGKILL_EXIT_CODE = 137
"""The exit code of a container that got SIGKILL."""
_MEMORY_TRIES, _MEMORY_SECONDS = 10, 0.1
"""How many times, and how many seconds apart, the engine is asked whether a container ran out of memory."""
_Protocol = NetworkInfo.Protocol


class StartReport(msgspec.Struct, frozen=True):
    """What the executor reports about a container that has started: its addresses and Docker's details."""

    container_status: ContainerStatus
    data: bytes
    """What `docker inspect` prints: a JSON array."""
    labels: Labels


class ExitReport(msgspec.Struct, frozen=True):
    """How a container ended. `status` is encoded as by waitpid(2), so the exit code N appears as `N << 8`."""

    status: int
    message: str
    reason: TaskStatus.Reason | None = None


_UNKNOWN_EXIT = ExitReport(
    _SIGKILL_EXIT_CODE << 8, "Container ended while Docker's engine was away; its exit status is unknown"
)


class DockerContainer:
    """The container of one task.

    `run` lasts for the container's whole life. Meanwhile `stop`, `kill` and `execute` may be called concurrently.
    """

    def __init__(self, engine: Engine, place: ContainerSettings) -> None:
        """`place` has the settings that the agent chose for the container, such as its name and CPUs."""
        self._engine = engine
        self._settings = place
        self._stop_signal = "SIGTERM"
        self._has_init = False
        self._first_process: FirstProcess | None = None

        self._stop_requested = asyncio.Event()
        self._is_engine_bypassed = False
        """Whether signals are sent directly from the host, because the engine failed to answer while the container was
        being stopped.
        """
        self._killed = False
        self._programs_stopped = False
        """Whether the programs under the container's shell have exited after the stop signal, without needing `kill`.

        This applies only if the container's command is a shell. See `stop`.
        """
        self.address: str | None = None
        """The container's own IP address. None if it uses the host's network."""

    async def run(
        self, request: Json, started: Callable[[StartReport], None], secrets: Collection[str] = ()
    ) -> ExitReport:
        """Create and start the container, copy its output until it exits, and return how it ended.

        `request` is the body of Docker's create call. Once the container runs, `started` is called with a
        `StartReport`. `secrets` are the names of environment variables to leave out of that report. Raises EngineError.
        """
        name = self._settings.name
        output = OutputCopier(self._engine, name, tty=bool(request.get("Tty")), sandbox=self._settings.sandbox)
        await self._engine.create(name, request)

        attached = asyncio.Event()
        output_task = asyncio.create_task(output.copy_attached(attached.set))
        try:
            # Attach to the output before the start, so that none of it is lost.
            await _wait_until_attached(attached.wait(), output_task)
            await self._engine.start(name)

            details = await self._inspect()
            self._stop_signal = details["Config"].get("StopSignal") or self._stop_signal
            self._has_init = bool(details["HostConfig"].get("Init"))
            self._first_process = FirstProcess(details["State"]["Pid"], details["Id"])

            # The report contains all of `details`, so remove the secret variables first.
            variables = details["Config"].get("Env") or ()
            details["Config"]["Env"] = [variable for variable in variables if variable.partition("=")[0] not in secrets]
            report = _describe_start(details)
            networks = report.container_status.network_infos
            self.address = networks[0].ip_addresses[0].ip_address if networks else None
            started(report)

            # On cgroup v2, the engine may have converted the container's CPU shares to the wrong weight.
            if self._settings.needs_exact_cpu_weight:
                # Errors are ignored, because the container may have ended already.
                with suppress(EngineError, OSError):
                    await correct_weight(self._engine, details, self._settings.cpus_for_weight)
            exit_code = await self._wait_for_exit(output, output_task)
        finally:
            output_task.cancel()
        return await self._determine_outcome(exit_code)

    async def stop(self, delivered: Callable[[], None]) -> None:
        """Ask the running container to stop, with SIGTERM or the stop signal of its image.

        The callback `delivered` is called once the signal has been sent. That takes a while if the engine is away.
        """
        assert self._first_process is not None
        self._stop_requested.set()
        process, number = self._first_process, parse_signal(self._stop_signal)
        self._is_engine_bypassed = not await self._wait_for_engine()

        # If the container's command is a shell, the shell would not pass the signal on to its programs. So
        # `freeze_shell` suspends such a shell, and the programs are signalled directly. When the programs have exited,
        # the shell is killed.
        if freeze_shell(process.pid, process.container_id, number, has_init=self._has_init):
            delivered()
            await stop_programs(process.pid, number)
            self._programs_stopped = not self._killed
            await self._send_signal("SIGKILL")
        else:
            await self._send_signal(self._stop_signal)
            delivered()

    async def kill(self) -> None:
        self._stop_requested.set()
        self._killed = True
        await self._send_signal("SIGKILL")

    async def _wait_for_engine(self) -> bool:
        """Wait a limited time for the engine to answer, and return whether it did.

        The wait is limited because a host that is shutting down will not start the engine again.
        """
        with suppress(TimeoutError):
            async with asyncio.timeout(_ENGINE_WAIT_SECONDS):
                while not await self._engine_answers(_ANSWER_SECONDS):
                    await asyncio.sleep(_RETRY_SECONDS)
                return True
        return False

    async def _engine_answers(self, seconds: float) -> bool:
        try:
            async with asyncio.timeout(seconds):
                await self._engine.inspect(self._settings.name)
        except (EngineError, TimeoutError):
            return False
        return True

    async def _send_signal(self, signal: str) -> None:
        """Send a signal to the container, and retry until that works.

        The signal goes through the engine or, if the engine is away, directly from the host.
        """
        while True:
            if self._is_engine_bypassed and self._first_process and self._first_process.signal(parse_signal(signal)):
                return
            try:
                async with asyncio.timeout(_ANSWER_SECONDS):
                    await self._engine.kill(self._settings.name, signal)
                return
            except (EngineAway, TimeoutError):
                if self._is_engine_bypassed:
                    await asyncio.sleep(_RETRY_SECONDS)
                self._is_engine_bypassed = True

    async def execute(self, command: CommandInfo, running: asyncio.Event) -> int:
        """Run a command inside the container, for example a health check, and return its exit code.

        The event `running` is set while the command runs. Raises EngineAway if the engine is away but the container may
        still be running. Raises OSError if the command cannot run for another reason.
        """
        executable, arguments = command_line(command)
        variables = [f"{name}={value}" for name, value in with_environment({}, command.environment).items()]

        try:
            return await self._engine.run(self._settings.name, [executable, *arguments[1:]], variables, running)
        except EngineError as error:
            running.clear()
            await self._block_if_exited()
            if isinstance(error, EngineAway):
                raise
            raise OSError(str(error)) from None

    async def _block_if_exited(self) -> None:
        """Block forever if the container has exited. Otherwise return at once.

        This is called after a command, usually a health check, could not run. If the container has exited, the task
        should end with the container's exit status, and not because of a failed check. Blocking gives `run` the time to
        report the exit. But if the engine is away, `run` cannot learn of the exit. This method then raises OSError
        instead, so that the health check fails.
        """
        try:
            details = await self._engine.inspect(self._settings.name)
        except EngineError:
            if self._has_ended():
                raise OSError("The container has ended while Docker's engine is away") from None
            return
        if details is None or not details["State"]["Running"]:
            await asyncio.Event().wait()

    def _has_ended(self) -> bool:
        return self._first_process is not None and self._first_process.has_ended

    async def _determine_outcome(self, code: int | None) -> ExitReport:
        """Return how the container ended. `code` is its exit code, or None if the engine could not report it."""
        # Only the frozen shell was killed, after its programs had stopped gracefully. That counts as a clean exit.
        if self._programs_stopped:
            return ExitReport(0, "Container exited after the stop signal")
        if code is None:
            return _UNKNOWN_EXIT

        try:
            # The engine may learn only a moment later that an unexpected SIGKILL was due to a lack of memory.
            for _ in range(_MEMORY_TRIES):
                details = await self._inspect()
                state = details["State"]
                if state["ExitCode"] != _SIGKILL_EXIT_CODE or self._stop_requested.is_set() or state.get("OOMKilled"):
                    break
                await asyncio.sleep(_MEMORY_SECONDS)
        # Without live-restore, an engine that shuts down stops its containers and then exits.
        except EngineAway:
            return ExitReport(code << 8, f"Container exited with status {code} when Docker's engine stopped")

        if image := await find_unrunnable_image(self._engine, details):
            return ExitReport(code << 8, f"Container exited with status {code}: {describe_wrong_processor(image)}")
        return _describe_exit(details)

    async def _inspect(self) -> Json:
        details = await self._engine.inspect(self._settings.name)
        if details is None:
            raise EngineError(f"The container {self._settings.name} is gone")
        return details

    async def _wait_for_exit(self, output: OutputCopier, output_task: asyncio.Task[None]) -> int | None:
        """Wait until the container exits, and return its exit code.

        Returns None if the container was stopped while the engine was away. `output_task` is the asyncio task that
        copies the container's output.
        """
        reported = asyncio.create_task(self._wait_through_engine(output, output_task))
        unreported = asyncio.create_task(self._wait_without_engine())
        try:
            await asyncio.wait({reported, unreported}, return_when=asyncio.FIRST_COMPLETED)
            return reported.result() if reported.done() else None
        finally:
            reported.cancel()
            unreported.cancel()

    async def _wait_through_engine(self, output: OutputCopier, output_task: asyncio.Task[None]) -> int:
        """Wait until the engine reports the exit code and the output has been copied, and return the code.

        The wait continues across any number of restarts of the engine. Raises EngineError if the container is gone.
        """
        was_away = False
        try:
            while True:
                with suppress(EngineAway):
                    code = await self._request_exit_code()
                    break
                if not was_away:
                    output_task = asyncio.create_task(output.resume_after(output_task))
                was_away = True
                await asyncio.sleep(_RETRY_SECONDS)

            with suppress(EngineError, TimeoutError):
                if was_away:
                    output_task.cancel()
                    await asyncio.wait({output_task})
                    await asyncio.wait_for(output.copy_log(follow=False), _LAST_OUTPUT_SECONDS)
                else:
                    await output_task
            return code
        finally:
            output_task.cancel()

    async def _request_exit_code(self) -> int:
        """Ask the engine to wait for the container's exit, and return the exit code.

        Raises EngineAway if the engine stops waiting while the container is still running.
        """
        with suppress(EngineError):
            # A negative number is not a real exit code. In that case, look at the container's state below.
            if (code := await self._engine.wait(self._settings.name)) >= 0:
                return code

        state = (await self._inspect())["State"]
        if state["Running"]:
            raise EngineAway(f"The engine has stopped waiting for {self._settings.name}")
        return int(state["ExitCode"])

    async def _wait_without_engine(self) -> None:
        """Wait for the end of a container that is stopped while the engine is away.

        The method returns when three things are true: a stop was requested, the container has exited, and the engine
        does not answer. If the container exits by itself, the method never returns, and the caller keeps waiting for
        the engine. Only the engine knows the exit status, which is needed to tell a finished job from a failed job.
        """
        await self._stop_requested.wait()
        while not self._has_ended():
            await asyncio.sleep(_POLL_SECONDS)
        # As long as the engine answers, it will report the exit itself, and the caller cancels this method.
        while await self._engine_answers(_SHORT_ANSWER_SECONDS if self._is_engine_bypassed else _ANSWER_SECONDS):
            await asyncio.sleep(_RETRY_SECONDS)


async def _wait_until_attached(attached: Coroutine[Any, Any, bool], output_task: asyncio.Task[None]) -> None:
    """Wait until `attached` completes, which means that the container's output stream is open.

    `output_task` is the asyncio task that opens the stream and copies the output. If `output_task` finishes first,
    raise its exception, or EngineError if it has no exception.
    """
    waiting = asyncio.create_task(attached)
    await asyncio.wait({waiting, output_task}, return_when=asyncio.FIRST_COMPLETED)
    if not waiting.done():
        waiting.cancel()
        output_task.result()
        raise EngineError("The container's output stream closed before it started")


def _describe_start(details: Json) -> StartReport:
    """Build the report about a running container, with its IP addresses. `details` is from `docker inspect`."""
    settings = details["NetworkSettings"]
    networks = {} if details["HostConfig"]["NetworkMode"] == "host" else settings.get("Networks") or {}
    infos = []
    for name, network in networks.items():
        addresses = [
            NetworkInfo.IPAddress(protocol=protocol, ip_address=network[key])
            for protocol, key in ((_Protocol.IPv4, "IPAddress"), (_Protocol.IPv6, "GlobalIPv6Address"))
            if network.get(key)
        ]
        if addresses:
            infos.append(NetworkInfo(name=name, ip_addresses=tuple(addresses)))

    first_address = infos[0].ip_addresses[0].ip_address if infos else ""
    return StartReport(
        ContainerStatus(network_infos=tuple(infos)),
        json.dumps([details]).encode(),
        Labels((Label("Docker.NetworkSettings.IPAddress", first_address),)),
    )


def _describe_exit(details: Json) -> ExitReport:
    """Build the report about a container that has exited. `details` is from `docker inspect`."""
    state = details["State"]
    code = int(state["ExitCode"])
    if state.get("OOMKilled") and code != 0:
        limit = details["HostConfig"].get("Memory", 0) // 2**20
        message = f"Memory limit exceeded: Requested: {limit}MB; container exited with status {code}"
        return ExitReport(code << 8, message, TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY)
    problem = f": {state['Error']}" if state.get("Error") else ""
    return ExitReport(code << 8, f"Container exited with status {code}{problem}")
