"""The container of a docker task, from its creation to its end, and the reports about it.

The executor runs it, not the agent, so that the task continues while the agent is away.
"""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Callable, Collection, Coroutine
from contextlib import suppress
from signal import Signals
from typing import Any

import msgspec

from mesosctl.runtime.docker.cpu_weight import correct_weight
from mesosctl.runtime.docker.create import ContainerPlace
from mesosctl.runtime.docker.engine import Engine, EngineError
from mesosctl.runtime.docker.shell_stop import freeze_shell, signal_number, stop_programs
from mesosctl.runtime.process.task_process import SHELL, with_environment
from mesosctl.runtime.protocol.basics import Label, Labels
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerStatus, NetworkInfo
from mesosctl.runtime.protocol.tasks import TaskStatus

Json = dict[str, Any]

_RETRY_SECONDS = 1.0
_KILLED = 137
_MEMORY_TRIES, _MEMORY_SECONDS = 10, 0.1
_Protocol = NetworkInfo.Protocol


class Started(msgspec.Struct, frozen=True):
    """A running container, as the engine reports it."""

    container_status: ContainerStatus
    data: bytes
    """What `docker inspect` prints: a JSON array."""
    labels: Labels


class Ended(msgspec.Struct, frozen=True):
    status: int
    message: str
    reason: TaskStatus.Reason | None = None


class DockerContainer:
    """A container, from its creation to its end."""

    def __init__(self, engine: Engine, place: ContainerPlace) -> None:
        self._engine = engine
        self._place = place
        self._stop_signal = "SIGTERM"
        self._signalled = False
        self._killed = False
        self._programs_stopped = False
        """They have ended in time, and only their frozen shell was killed."""
        self.address: str | None = None
        """The container's own address, if it does not use the host's."""

    async def run(self, request: Json, started: Callable[[Started], None], secrets: Collection[str] = ()) -> Ended:
        """Create and start the container, and pass on its output until it has ended.

        `secrets`: the variables that are left out of the reports. Raises EngineError.
        """
        name = self._place.name
        tty = bool(request.get("Tty"))
        await self._engine.create(name, request)
        attached = asyncio.Event()
        output = asyncio.create_task(self._copy_output(attached, tty=tty))
        try:
            await _first(attached.wait(), output)
            await self._engine.start(name)
            details = await self._inspect()
            self._stop_signal = details["Config"].get("StopSignal") or self._stop_signal
            variables = details["Config"].get("Env") or ()
            details["Config"]["Env"] = [variable for variable in variables if variable.partition("=")[0] not in secrets]
            about = _started(details)
            networks = about.container_status.network_infos
            self.address = networks[0].ip_addresses[0].ip_address if networks else None
            started(about)
            if self._place.has_cpu_weight:
                with suppress(EngineError, OSError):  # it may have ended already
                    await correct_weight(self._engine, details, self._place.weighed_cpus)
            await self._wait()
            with suppress(EngineError):
                await output
        finally:
            output.cancel()
        return await self._end()

    async def signal(self, number: int) -> None:
        """Ask the container to stop (with SIGTERM, or the signal that its image names), or kill it (SIGKILL)."""
        self._signalled = True
        if number == Signals.SIGTERM:
            await self._stop()
        else:
            self._killed = True
            await self._engine.kill(self._place.name, Signals(number).name)

    async def _stop(self) -> None:
        details = await self._inspect()
        pid, number = details["State"]["Pid"], signal_number(self._stop_signal)
        if freeze_shell(pid, details["Id"], number, has_init=bool(details["HostConfig"].get("Init"))):
            await stop_programs(pid, number)
            self._programs_stopped = not self._killed
            await self._engine.kill(self._place.name, "SIGKILL")
        else:
            await self._engine.kill(self._place.name, self._stop_signal)

    async def execute(self, command: CommandInfo) -> int:
        """Run a command inside and return its exit code. Raises OSError if that cannot be done."""
        if command.value is None:
            raise ValueError("The command has no value")
        arguments = [SHELL, "-c", command.value] if command.shell else [command.value, *command.arguments[1:]]
        variables = with_environment({}, command.environment)
        try:
            return await self._engine.run(
                self._place.name, arguments, [f"{name}={value}" for name, value in variables.items()]
            )
        except EngineError as error:
            with suppress(EngineError):
                details = await self._engine.inspect(self._place.name)
                if details is None or not details["State"]["Running"]:
                    await (
                        asyncio.Event().wait()
                    )  # its end is about to be reported; no check result may come before that
            raise OSError(str(error)) from None

    async def _end(self) -> Ended:
        """Return the exit of the container. The engine may learn a moment later that it ran out of memory."""
        if self._programs_stopped:
            return Ended(0, "Container exited after the stop signal")
        for _ in range(_MEMORY_TRIES):
            details = await self._inspect()
            if details["State"]["ExitCode"] != _KILLED or self._signalled or details["State"].get("OOMKilled"):
                break
            await asyncio.sleep(_MEMORY_SECONDS)
        return _ended(details)

    async def _inspect(self) -> Json:
        details = await self._engine.inspect(self._place.name)
        if details is None:
            raise EngineError(f"The container {self._place.name} is gone")
        return details

    async def _wait(self) -> None:
        """Wait until the container has ended, even if the engine is away for a while."""
        while True:
            try:
                await self._engine.wait(self._place.name)
                return
            except EngineError as error:
                if error.status:
                    return  # it was removed, as `inspect` will show
                await asyncio.sleep(_RETRY_SECONDS)

    async def _copy_output(self, attached: asyncio.Event, *, tty: bool) -> None:
        async for stream, chunk in self._engine.output(self._place.name, tty=tty, ready=attached.set):
            written = 0
            with suppress(OSError):  # a full disk must not stop the task
                while written < len(chunk):
                    written += os.write(stream, chunk[written:])


async def _first(ready: Coroutine[Any, Any, bool], output: asyncio.Task[None]) -> None:
    """Wait until `ready` is set. Raises the error that ended the output before."""
    waiting = asyncio.create_task(ready)
    await asyncio.wait({waiting, output}, return_when=asyncio.FIRST_COMPLETED)
    if not waiting.done():
        waiting.cancel()
        output.result()
        raise EngineError("The container's output stream closed before it started")


def _started(found: Json) -> Started:
    settings = found["NetworkSettings"]
    networks = {} if found["HostConfig"]["NetworkMode"] == "host" else settings.get("Networks") or {}
    infos = []
    for name, network in networks.items():
        addresses = [
            NetworkInfo.IPAddress(protocol=protocol, ip_address=network[key])
            for protocol, key in ((_Protocol.IPv4, "IPAddress"), (_Protocol.IPv6, "GlobalIPv6Address"))
            if network.get(key)
        ]
        if addresses:
            infos.append(NetworkInfo(name=name, ip_addresses=tuple(addresses)))
    first = infos[0].ip_addresses[0].ip_address if infos else ""
    return Started(
        ContainerStatus(network_infos=tuple(infos)),
        json.dumps([found]).encode(),
        Labels((Label("Docker.NetworkSettings.IPAddress", first),)),
    )


def _ended(found: Json) -> Ended:
    state = found["State"]
    code = int(state["ExitCode"])
    if state.get("OOMKilled") and code != 0:
        limit = found["HostConfig"].get("Memory", 0) // 2**20
        message = f"Memory limit exceeded: Requested: {limit}MB; container exited with status {code}"
        return Ended(code << 8, message, TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY)
    problem = f": {state['Error']}" if state.get("Error") else ""
    return Ended(code << 8, f"Container exited with status {code}{problem}")
