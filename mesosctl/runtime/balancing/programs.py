"""Describes the programs that carry a controller's traffic, such as HAProxy, and runs them as child processes.

Child processes are for a controller that was started by hand. On a cluster's hosts, `units` has systemd run them.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple


class ProgramSpec(NamedTuple):
    name: str
    """The last part of the unit's name, such as `haproxy` in `mesos-ingress-haproxy`."""
    command: tuple[str, ...]
    stop_signal: signal.Signals = signal.SIGTERM
    stop_seconds: int | None = 5
    """How long the program may run on after `stop_signal`. With None, it is left to exit by itself."""
    listen_at: tuple[str, int] | None = None
    """The address of a UDP and a TCP socket to open for the program. Their descriptors become its last arguments."""
    watchdog_seconds: int = 0
    """If set, the program uses sd_notify(3), and systemd replaces it after a silence of this length."""


class TrafficProgram(ABC):
    """A controller's handle on one program."""

    def __init__(self, spec: ProgramSpec) -> None:
        self.spec = spec
        self.pid: int | None = None
        """The process that was last started or attached to."""

    @property
    def is_running(self) -> bool:
        return self.pid is not None and os.path.exists(f"/proc/{self.pid}")

    @property
    def has_exited(self) -> bool:
        return self.pid is not None and not self.is_running

    async def attach(self) -> bool:
        """Return whether the program runs, even if this controller has not started it. If so, `pid` is its process."""
        return self.is_running

    @abstractmethod
    async def start(self, *arguments: str) -> None:
        """Start the program, with further arguments for this one start. Raises OSError."""

    @abstractmethod
    async def stop(self) -> None: ...

    def send_signal(self, number: signal.Signals) -> None:
        if self.pid and self.is_running:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    async def kill(self) -> None:
        if self.pid:
            await _kill_and_wait(self.pid)

    async def kill_orphans(self) -> None:
        """Kill the copies of the program that a killed controller has left behind as its children."""
        arguments = self.spec.command[1:]
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):  # the process may have exited
                has_same_arguments = read_command(int(process.name))[1 : 1 + len(arguments)] == arguments
                # In a container, the same arguments name other files.
                if has_same_arguments and (process / "root").samefile("/"):
                    await _kill_and_wait(int(process.name))


class ChildProgram(TrafficProgram):
    _process: asyncio.subprocess.Process | None = None

    async def start(self, *arguments: str) -> None:
        with contextlib.ExitStack() as stack:
            descriptors = _open_sockets(self.spec.listen_at, stack) if self.spec.listen_at else ()
            command = (*self.spec.command, *arguments, *map(str, descriptors))
            self._process = await asyncio.create_subprocess_exec(*command, pass_fds=descriptors)
        self.pid = self._process.pid

    async def stop(self) -> None:
        self.send_signal(self.spec.stop_signal)
        if not self._process or self.spec.stop_seconds is None:
            return
        try:
            await asyncio.wait_for(self._process.wait(), self.spec.stop_seconds)
        except TimeoutError:
            self.send_signal(signal.SIGKILL)
            await self._process.wait()


class Supervisor:
    """Decides how a controller's programs run. This base class makes them child processes."""

    def add(self, spec: ProgramSpec) -> TrafficProgram:
        return ChildProgram(spec)

    async def install(self) -> None:
        """Prepare the start of all programs that have been added. Raises OSError."""

    async def is_final_stop(self) -> bool:
        """Return whether the exiting controller has no successor, so that its programs must stop too."""
        return True


def read_command(pid: int) -> tuple[str, ...]:
    """Return the command line of a process, or () if it has exited."""
    try:
        return tuple(Path(f"/proc/{pid}/cmdline").read_text(errors="replace").split("\0")[:-1])
    except OSError:
        return ()


def notify_systemd(path: str, state: bytes) -> None:
    """Send a message of sd_notify(3). `path` is the value of NOTIFY_SOCKET, or "" without systemd."""
    if path:
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as connection:
            # A leading "@" stands for the null byte that begins the name of an abstract socket.
            connection.sendto(state, path.replace("@", "\0", 1) if path[0] == "@" else path)


async def _kill_and_wait(pid: int) -> None:
    """Kill a process, and wait up to a second until it is gone and its ports are free."""
    with contextlib.suppress(ProcessLookupError):
        for _ in range(50):
            os.kill(pid, signal.SIGKILL)
            await asyncio.sleep(0.02)


def _open_sockets(address: tuple[str, int], stack: contextlib.ExitStack) -> Sequence[int]:
    """Return the descriptors of a UDP socket and a listening TCP socket, which `stack` closes."""
    try:
        listener = stack.enter_context(socket.create_server(address))
        datagrams = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        datagrams.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        datagrams.bind(address)
    except OSError as error:
        raise OSError(f"cannot listen at port {address[1]} of {address[0]}: {error}") from None
    return datagrams.fileno(), listener.fileno()
