"""Stops the programs of a container whose first process is a shell.

The engine signals only the first process, and a shell passes nothing on. Ending the shell is no better: the kernel
would kill the rest of the container with it. So the shell is frozen, which keeps the container alive but starts no
further command, and its programs are signalled from the host.

A process gets the signal once, and only when its parent is the frozen shell or has ended. A server thus stops its own
workers: those of Celery abandon their jobs if they are signalled directly.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from signal import Signals
from typing import NamedTuple

from mesosctl.runtime.process.processes import descendants

_SHELLS = (b"sh", b"ash", b"bash", b"dash", b"ksh", b"zsh")
_POLL_SECONDS = 0.1


class _Process(NamedTuple):
    parent: int
    is_shell: bool
    caught: int
    """A mask of signals, like `ignored`."""
    ignored: int

    def handles(self, number: int) -> bool:
        if self.is_shell and number == Signals.SIGINT:
            number = Signals.SIGTERM  # every shell catches SIGINT, so that does not reveal a trap
        return bool(self.caught >> (number - 1) & 1)


def freeze_shell(pid: int, container_id: str, stop_signal: int, *, has_init: bool) -> bool:
    """Freeze a container's first process if its programs would miss the stop signal. Returns whether it did.

    A shell with a trap stops its programs itself. With `has_init`, the command is a child of the engine's init.
    """
    try:
        if container_id not in Path(f"/proc/{pid}/cgroup").read_text():
            return False  # the engine runs in a virtual machine, and here that pid is somebody else's
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        command = _read(int(children[0]) if has_init and children else pid)
        if command is None or not command.is_shell or _has_trap(command, stop_signal):
            return False
        os.kill(pid, Signals.SIGSTOP)
    except OSError:  # it has ended, or this agent is not root
        return False
    return True


async def stop_programs(frozen: int, stop_signal: int) -> None:
    """Signal the programs below a frozen process, and return when all have ended."""
    signalled: set[int] = set()
    living: dict[int, _Process] = {}
    listed: set[int] | None = None
    while True:
        # Known processes are kept, because in the host's pid namespace orphans leave the tree.
        before, listed = listed, {*living, *descendants(frozen, *living)}
        living = {pid: process for pid in listed if (process := _read(pid))}
        if not living and listed == before:  # a single listing can miss the children of a process that is just ending
            return
        for pid, process in living.items():
            if process.parent not in living and pid not in signalled:
                signalled.add(pid)
                with suppress(OSError):
                    # The image's signal is meant for its own server. SIGQUIT makes other programs dump core.
                    os.kill(pid, stop_signal if process.handles(stop_signal) else Signals.SIGTERM)
        await asyncio.sleep(_POLL_SECONDS)


def signal_number(name: str) -> int:
    """Return the number of an image's STOPSIGNAL, such as `SIGQUIT`, `quit` or `3`; SIGTERM if it is unknown."""
    if name.isdecimal():
        return int(name) or Signals.SIGTERM
    return Signals.__members__.get(f"SIG{name.upper().removeprefix('SIG')}", Signals.SIGTERM)


def _has_trap(shell: _Process, stop_signal: int) -> bool:
    return shell.handles(stop_signal) or bool(shell.ignored >> (Signals.SIGTERM - 1) & 1)


def _read(pid: int) -> _Process | None:
    """Return None for a process that has ended."""
    try:
        lines = Path(f"/proc/{pid}/status").read_bytes().splitlines()
        program = Path(f"/proc/{pid}/cmdline").read_bytes().partition(b"\0")[0]
    except OSError:
        return None
    status = {name: value.strip() for name, _, value in (line.partition(b":") for line in lines)}
    if status[b"State"].startswith((b"Z", b"X")) and int(status[b"Threads"]) <= 1:
        return None
    return _Process(
        parent=int(status[b"PPid"]),
        is_shell=os.path.basename(program) in _SHELLS,
        caught=int(status[b"SigCgt"], 16),
        ignored=int(status[b"SigIgn"], 16),
    )
