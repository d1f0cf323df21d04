"""A session in a Docker container: a command that the engine runs there, with the container's user and limits.

The engine cannot signal such a command, and leaves it running when its client disconnects. So the agent does that.
"""

from __future__ import annotations

import asyncio
import logging
import os
import signal
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.agent.nested.switchboard import END_OF_INPUT, Audience
from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.docker.engine import STDERR, Engine, EngineError, frames
from mesosctl.runtime.process.processes import members
from mesosctl.runtime.process.task_process import SHELL, command_line, with_environment
from mesosctl.runtime.protocol.agent import ProcessIO
from mesosctl.runtime.protocol.containers import CommandInfo, TTYInfo

log = logging.getLogger(__name__)

_CHUNK_BYTES = 64 * 1024
_POLL_SECONDS = 0.05
_START_TRIES = 600
_Type = ProcessIO.Data.Type


class DockerSession(Audience):
    """`ended` gets the command's status as of waitpid(2), or None if the engine does not tell it."""

    def __init__(self, engine: Engine, container: str, tty: TTYInfo | None) -> None:
        super().__init__(is_terminal=tty is not None)
        self._engine = engine
        self._container = container
        self._tty = tty
        self._id = ""
        self._working: set[asyncio.Task[None]] = set()
        self._resizing = asyncio.Lock()
        self.ended: asyncio.Future[int | None] = asyncio.get_running_loop().create_future()

    async def start(self, command: CommandInfo) -> None:
        """Raises EngineError and ValueError."""
        executable, arguments = command_line(command)
        variables = [f"{name}={value}" for name, value in with_environment({}, command.environment).items()]
        size = self._tty.window_size if self._tty else None
        self._id = await self._engine.create_exec(
            self._container,
            [executable, *arguments[1:]],
            variables,
            tty=self.is_terminal,
            size=(size.rows, size.columns) if size else None,
        )
        reader, self._writer = await self._engine.start_exec(self._id, tty=self.is_terminal)
        if self._tty:
            await self._resize(self._tty)  # engines before 23.0 ignore the first size
        self._spawn(lambda: self._pump(reader))

    def resize(self, tty: TTYInfo) -> None:
        self._spawn(lambda: self._resize(tty))

    async def _resize(self, tty: TTYInfo) -> None:
        async with self._resizing:
            if self.is_terminal and tty.window_size:
                with suppress(EngineError):  # the command has ended
                    await self._engine.resize_exec(self._id, tty.window_size.rows, tty.window_size.columns)

    async def write(self, data: bytes) -> None:
        if not self._writer.is_closing():
            with suppress(OSError, RuntimeError):  # the command has ended, or its input has
                self._writer.write(data)
                await self._writer.drain()

    def close_input(self) -> None:
        with suppress(OSError):
            if self.is_terminal:
                self._writer.write(END_OF_INPUT)
            else:
                self._writer.write_eof()

    def kill(self, number: int) -> None:
        """Send a signal to the command and all that it has started."""
        if not self.ended.done():
            self._spawn(lambda: self._signal(number))

    async def close(self) -> None:
        """Kill the command, and stop using the engine. Raises EngineError."""
        try:
            await self._signal(signal.SIGKILL)
        finally:
            for task in self._working:
                task.cancel()

    async def _signal(self, number: int) -> None:
        for _ in range(_START_TRIES):
            about = await self._engine.inspect_exec(self._id)
            if about is None or about["ExitCode"] is not None:
                return
            if about["Pid"]:
                break
            await asyncio.sleep(_POLL_SECONDS)
        else:
            return
        # If the agent has other process ids than the engine, the number is that of a stranger.
        pids = [pid for pid in members(about["Pid"]) if about["ContainerID"] in _about_process(pid, "cgroup")]
        denied = []
        for pid in sorted(pids, key=about["Pid"].__ne__):
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                continue
            except PermissionError:
                denied += _about_process(pid, "status").partition("NSpid:")[2].partition("\n")[0].split()[-1:]
        if denied:  # an agent that is not root
            await self._engine.run(self._container, [SHELL, "-c", f"kill -{int(number)} {' '.join(denied)}"], [])

    async def _pump(self, reader: asyncio.StreamReader) -> None:
        status = None
        try:
            with suppress(OSError):
                if self.is_terminal:
                    while data := await reader.read(_CHUNK_BYTES):
                        await self._send(_Type.STDOUT, data)
                else:
                    async for stream, data in frames(reader):
                        await self._send(_Type.STDERR if stream == STDERR else _Type.STDOUT, data)
            while (about := await self._engine.inspect_exec(self._id)) and about["ExitCode"] is None:
                await asyncio.sleep(_POLL_SECONDS)
            status = about["ExitCode"] << 8 if about else signal.SIGKILL.value  # it ended with its container
        finally:
            self._writer.close()
            self.ended.set_result(status)
            await self._end()

    def _spawn(self, work: Callable[[], Awaitable[None]]) -> None:
        async def logged() -> None:
            try:
                await work()
            except EngineError as error:
                log.warning("Session in %s: %s", self._container, error)

        task = start_one_off(logged())
        self._working.add(task)
        task.add_done_callback(self._working.discard)


def _about_process(pid: int, name: str) -> str:
    try:
        return Path(f"/proc/{pid}/{name}").read_text(errors="replace")
    except OSError:
        return ""
