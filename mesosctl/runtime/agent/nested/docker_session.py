"""Runs one command inside a running Docker container, like `docker exec`, and relays its input and output.

Mesos calls such a command a "session", and `mesos task exec` starts sessions. The Docker engine runs the command with
the container's user and limits. The engine has no API for signalling the command, and leaves the command running when
the client disconnects. So the agent signals the processes itself.
"""

from __future__ import annotations

import asyncio
import logging
import os
import signal
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.agent.nested.switchboard import END_OF_INPUT, AttachableIO
from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.docker.engine import STDERR, Engine, EngineError, read_frames
from mesosctl.runtime.process.processes import find_members
from mesosctl.runtime.process.task_process import SHELL, command_line, with_environment
from mesosctl.runtime.protocol.agent import ProcessIO
from mesosctl.runtime.protocol.containers import CommandInfo, TTYInfo

log = logging.getLogger(__name__)

_CHUNK_BYTES = 64 * 1024
_POLL_SECONDS = 0.05
_START_TRIES = 600
"""How many times to ask the engine for the pid of a command that is still starting."""
_Type = ProcessIO.Data.Type


class DockerSession(AttachableIO):
    """A command that runs in a Docker container, and the clients that are attached to it.

    The base class distributes the command's output to the clients (`_send`). The future `ended` resolves to the
    command's status, encoded as by waitpid(2), or to None if the engine reports no status.
    """

    def __init__(self, engine: Engine, container: str, tty: TTYInfo | None) -> None:
        super().__init__(is_terminal=tty is not None)
        self._engine = engine
        self._container = container
        self._tty = tty
        self._exec_id = ""
        self._background_tasks: set[asyncio.Task[None]] = set()
        self._resizing = asyncio.Lock()
        self.ended: asyncio.Future[int | None] = asyncio.get_running_loop().create_future()

    async def start(self, command: CommandInfo) -> None:
        """Have the engine start the command, and begin to relay its output. Raises EngineError and ValueError."""
        executable, arguments = command_line(command)
        variables = [f"{name}={value}" for name, value in with_environment({}, command.environment).items()]
        size = self._tty.window_size if self._tty else None
        self._exec_id = await self._engine.create_exec(
            self._container,
            [executable, *arguments[1:]],
            variables,
            tty=self.is_terminal,
            size=(size.rows, size.columns) if size else None,
        )

        reader, self._writer = await self._engine.start_exec(self._exec_id, tty=self.is_terminal)
        if self._tty:
            # Set the size again, because Docker engines before 23.0 ignore the initial size.
            await self._resize(self._tty)
        self._run_in_background(lambda: self._relay_output(reader))

    def resize(self, tty: TTYInfo) -> None:
        self._run_in_background(lambda: self._resize(tty))

    async def _resize(self, tty: TTYInfo) -> None:
        async with self._resizing:
            if self.is_terminal and tty.window_size:
                with suppress(EngineError):  # the command has ended
                    await self._engine.resize_exec(self._exec_id, tty.window_size.rows, tty.window_size.columns)

    async def write(self, data: bytes) -> None:
        if not self._writer.is_closing():
            with suppress(OSError, RuntimeError):  # the command has exited, or its input is closed
                self._writer.write(data)
                await self._writer.drain()

    def close_input(self) -> None:
        with suppress(OSError):
            if self.is_terminal:
                self._writer.write(END_OF_INPUT)
            else:
                self._writer.write_eof()

    def kill(self, number: int) -> None:
        """Send the signal `number` to the command and all its descendants, in the background."""
        if not self.ended.done():
            self._run_in_background(lambda: self._send_signal(number))

    async def close(self) -> None:
        """Kill the command, and stop using the engine. Raises EngineError."""
        try:
            await self._send_signal(signal.SIGKILL)
        finally:
            for task in self._background_tasks:
                task.cancel()

    async def _send_signal(self, number: int) -> None:
        """Send the signal `number` to the command and its descendants. Do nothing if the command has exited."""
        # Wait until the engine reports the command's pid.
        for _ in range(_START_TRIES):
            exec_info = await self._engine.inspect_exec(self._exec_id)
            if exec_info is None or exec_info["ExitCode"] is not None:
                return
            if exec_info["Pid"]:
                break
            await asyncio.sleep(_POLL_SECONDS)
        else:
            return

        # `find_members` returns the processes in the command's Unix session, and their descendants. Keep only the
        # processes that are in the container's control group. Without this filter, unrelated processes could be
        # signalled if the agent and the engine run in different PID namespaces.
        pids = [
            pid for pid in find_members(exec_info["Pid"]) if exec_info["ContainerID"] in _read_proc_file(pid, "cgroup")
        ]

        denied_pids = []
        # Signal the command's own process first. The sort key is "is not the command's pid", and False sorts before
        # True.
        for pid in sorted(pids, key=exec_info["Pid"].__ne__):
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                continue
            except PermissionError:
                # Remember the pid that the process has inside the container, which is the last number on the NSpid
                # line. If the process has exited meanwhile, there is no such line and nothing is added.
                nspid_line = _read_proc_file(pid, "status").partition("NSpid:")[2].partition("\n")[0]
                denied_pids += nspid_line.split()[-1:]

        # An agent that is not root may not be allowed to signal the processes. In that case, run `kill` inside the
        # container.
        if denied_pids:
            await self._engine.run(self._container, [SHELL, "-c", f"kill -{int(number)} {' '.join(denied_pids)}"], [])

    async def _relay_output(self, reader: asyncio.StreamReader) -> None:
        """Forward all of the command's output to the attached clients, and then set `ended` to the exit status."""
        status = None
        try:
            with suppress(OSError):
                if self.is_terminal:
                    while data := await reader.read(_CHUNK_BYTES):
                        await self._send(_Type.STDOUT, data)
                else:
                    async for stream, data in read_frames(reader):
                        await self._send(_Type.STDERR if stream == STDERR else _Type.STDOUT, data)

            while (exec_info := await self._engine.inspect_exec(self._exec_id)) and exec_info["ExitCode"] is None:
                await asyncio.sleep(_POLL_SECONDS)
            # Encode the status as waitpid(2) does: an exit code in the second byte, a signal in the first. If the
            # engine no longer knows the command, the command was killed together with its container.
            status = exec_info["ExitCode"] << 8 if exec_info else signal.SIGKILL.value
        finally:
            self._writer.close()
            self.ended.set_result(status)
            await self._end_output()

    def _run_in_background(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run `work` as a task that `close` cancels. Errors of the engine are logged."""

        async def run_and_log_errors() -> None:
            try:
                await work()
            except EngineError as error:
                log.warning("Session in %s: %s", self._container, error)

        task = start_one_off(run_and_log_errors())
        self._background_tasks.add(task)
        task.add_done_callback(self._background_tasks.discard)


def _read_proc_file(pid: int, name: str) -> str:
    """Return the content of /proc/PID/NAME, or "" if it cannot be read."""
    try:
        return Path(f"/proc/{pid}/{name}").read_text(errors="replace")
    except OSError:
        return ""
