"""Processes of this machine. Any of them can end at any moment, so tests signal and read them only through this."""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from pathlib import Path

from tests.helpers.waiting import eventually

_WAIT_SECONDS = 60.0


def kill(*pids: int, number: int = signal.SIGKILL) -> None:
    """Send a signal to those of the processes that still exist."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def read(pid: int, name: str) -> str:
    """A file in the process's directory in /proc; "" if the process is gone or the file cannot be read."""
    try:
        return Path(f"/proc/{pid}/{name}").read_text(errors="replace")
    except OSError:
        return ""


def working_directory(pid: int) -> str:
    try:
        return os.readlink(f"/proc/{pid}/cwd")
    except OSError:
        return ""


def command_line(pid: int) -> str:
    """It is empty for a zombie, and for a moment during exec."""
    return read(pid, "cmdline").replace("\0", " ").strip()


def is_alive(pid: int) -> bool:
    """A zombie is not: an orphan stays one until init gets round to it."""
    return read(pid, "stat").rpartition(") ")[2][:1] not in ("", "Z", "X")


def all_pids() -> list[int]:
    """All processes except this one."""
    return [int(name) for name in os.listdir("/proc") if name.isdigit() and int(name) != os.getpid()]


def children(pid: int) -> list[int]:
    """The children of a process's main thread."""
    return [int(child) for child in read(pid, f"task/{pid}/children").split()]


def descendants(pid: int) -> list[int]:
    """Parents come before their children."""
    return [each for child in children(pid) for each in (child, *descendants(child))]


def processes_of(text: str) -> list[int]:
    """The processes whose command line contains a text. That includes the shell that is about to start a command."""
    return [pid for pid in all_pids() if text in command_line(pid)]


def running(command: str) -> list[int]:
    """The processes that have exactly this command line."""
    return [pid for pid in all_pids() if command_line(pid) == command]


def wait_for_processes(command: str, count: int = 1) -> list[int]:
    """Wait until `count` processes have exactly this command line. A task is RUNNING before its shell gets there."""
    pids: list[int] = []

    def has_count() -> bool:
        pids[:] = running(command)
        return len(pids) == count

    eventually(has_count, _WAIT_SECONDS, explain=lambda: f"`{command}` runs {len(pids)} times instead of {count}")
    return sorted(pids)
