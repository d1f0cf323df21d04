"""Sends SIGTERM to a task's processes, parents first, so that a server can stop its own workers.

Celery and rq, for example, finish their jobs after SIGTERM, but lose them if the process of a job gets the signal too.
A shell forwards no signal by itself, so its children get SIGTERM together with it. Any other process gets it when its
parent has exited, or shortly before SIGKILL.

A background job of a shell with a trap is such another process. The trap usually forwards the signal, and a second one
would make a worker drop its job. A trap cannot forward to the foreground, because it runs only after that command.

What a process starts after its own SIGTERM gets no signal, because that is how a shell's trap cleans up.
"""

from __future__ import annotations

import asyncio
import os
import stat
from collections.abc import Iterable
from pathlib import Path
from signal import Signals
from typing import NamedTuple

from mesosctl.runtime.process.processes import find_descendants, signal_all

PARENTS_FIRST_VARIABLE = "MESOSCTL_STOP_PARENTS_FIRST"
"""Set by a pod's executor for each container that the agent is to stop in this order."""
CONTINUE_SIGNAL = Signals.SIGCONT
"""What a pod's executor sends such a container to have the agent call `OrderedStop.terminate_rest`.

Only the executor knows the grace period.
"""
_SHELLS = (b"sh", b"ash", b"bash", b"dash", b"ksh", b"zsh")
_POLL_SECONDS = 0.1


class ProcessStatus(NamedTuple):
    """What /proc reports about a running process."""

    parent: int
    is_shell: bool
    caught: int
    """The bit mask of the signals for which the process has a handler. Signal N is bit N - 1."""
    ignored: int
    """The bit mask of the signals that the process ignores."""

    def handles(self, number: int) -> bool:
        """Return whether the process has its own handler for a signal."""
        if self.is_shell and number == Signals.SIGINT:
            # Every shell has a handler for SIGINT, so that handler does not show whether the script has a `trap`.
            # Assume that a script that traps SIGINT also traps SIGTERM, and test SIGTERM instead.
            number = Signals.SIGTERM
        return bool(self.caught >> (number - 1) & 1)


def read_status(pid: int) -> ProcessStatus | None:
    """Read a process's parent and signal masks from /proc. Return None if it has exited."""
    try:
        lines = Path(f"/proc/{pid}/status").read_bytes().splitlines()
        program = Path(f"/proc/{pid}/cmdline").read_bytes().partition(b"\0")[0]
    except OSError:
        return None

    status = {name: value.strip() for name, _, value in (line.partition(b":") for line in lines)}
    # A zombie (Z) or dead (X) process still counts as running while it has other threads.
    if status[b"State"].startswith((b"Z", b"X")) and int(status[b"Threads"]) <= 1:
        return None
    return ProcessStatus(
        parent=int(status[b"PPid"]),
        is_shell=os.path.basename(program) in _SHELLS,
        caught=int(status[b"SigCgt"], 16),
        ignored=int(status[b"SigIgn"], 16),
    )


class OrderedStop:
    """The stop of one task. It needs a running event loop."""

    def __init__(self) -> None:
        self._waiting: dict[int, ProcessStatus] = {}
        """The processes that have yet to get SIGTERM, by pid."""
        self.has_begun = False

    def begin(self, group: int | None, pids: Iterable[int]) -> None:
        """Signal the topmost of these processes, and those below shells. `group` is the first process's group."""
        if self.has_begun:
            return
        self.has_begun = True
        self._waiting = _read_statuses(pids)
        due = self._take_with_shell_children(
            pid for pid, one in self._waiting.items() if one.parent not in self._waiting
        )
        # A signal to the group also reaches a child that a shell is just starting.
        signal_all(None if self._waiting else group, due, Signals.SIGTERM)
        self._terminate_orphans()

    def terminate_rest(self) -> None:
        """Signal all processes that are still waiting, because little of the grace period remains."""
        rest, self._waiting = self._read_waiting(), {}
        signal_all(None, rest, Signals.SIGTERM)

    def _terminate_orphans(self) -> None:
        """Signal the processes whose parent has exited, and repeat that for as long as any process is waiting."""
        before, self._waiting = self._waiting, self._read_waiting()
        orphans = (pid for pid, one in self._waiting.items() if one.parent != before.get(pid, one).parent)
        signal_all(None, self._take_with_shell_children(orphans), Signals.SIGTERM)
        if self._waiting:
            asyncio.get_running_loop().call_later(_POLL_SECONDS, self._terminate_orphans)

    def _read_waiting(self) -> dict[int, ProcessStatus]:
        """Return the waiting processes that still run, and those that they have started since."""
        return _read_statuses({*self._waiting, *find_descendants(*self._waiting)})

    def _take_with_shell_children(self, pids: Iterable[int]) -> list[int]:
        """Remove these processes from the waiting ones, and so on downwards through shells. Return parents first."""
        taken = list(pids)
        for pid in taken:
            if (status := self._waiting.pop(pid)).is_shell:
                children = (child for child, one in self._waiting.items() if one.parent == pid and child not in taken)
                may_forward = status.handles(Signals.SIGTERM) and not _has_background_input(pid)
                taken += [child for child in children if not (may_forward and _has_background_input(child))]
        return taken


def _has_background_input(pid: int) -> bool:
    """Return whether a process reads from a read-only /dev/null, which a shell gives to each background job.

    A task's own standard input is a /dev/null that is also writable. The link's mode shows how a file was opened.
    A foreground command with `</dev/null` looks the same. Only dash gives it away, by redirecting its own input too.
    """
    link = f"/proc/{pid}/fd/0"
    try:
        return os.readlink(link) == os.devnull and not os.lstat(link).st_mode & stat.S_IWUSR
    except OSError:
        return False


def _read_statuses(pids: Iterable[int]) -> dict[int, ProcessStatus]:
    return {pid: status for pid in pids if (status := read_status(pid))}
