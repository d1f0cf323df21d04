"""Finds, measures and kills the processes of a task's container, by reading /proc.

A container's first process is the leader of a Unix session. The container's "members" are the processes in that
session, together with their descendants in other sessions. The agent and the executors use these functions.
"""

from __future__ import annotations

import ctypes
import os
import signal
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

_OWN_CHILDREN = "/proc/thread-self/children"
_PR_SET_CHILD_SUBREAPER = 36
_PR_SET_NO_NEW_PRIVS = 38
_prctl = ctypes.CDLL(None, use_errno=True).prctl
"""libc's prctl(2).

The function is looked up at import time to make executors start faster. Executors are forked from a process that has
already imported this module, so they do not have to repeat the lookup.
"""
_SANDBOX_VARIABLE = b"MESOS_DIRECTORY="
_KILL_PASSES = 20
"""The most times that a session's processes are listed and killed.

One pass may not suffice, because a process can fork while the others are being killed.
"""
_ZOMBIE_STATES = (b"Z", b"X")


@dataclass(frozen=True)
class Process:
    """One process, as /proc/PID/stat describes it."""

    pid: int
    parent: int
    session: int
    is_zombie: bool
    user_ticks: int
    """The CPU time in user mode, in clock ticks. Both this and `system_ticks` include the time of exited children."""
    system_ticks: int
    resident_pages: int


def read_processes() -> Iterator[Process]:
    """Read all processes of the host from /proc (see proc(5))."""
    for name in os.listdir("/proc"):
        if name.isdigit():
            with suppress(OSError), open(f"/proc/{name}/stat", "rb") as file:
                # The fields after the command's name, which is in parentheses. Index 0 is field 3 in proc(5).
                fields = file.read().rpartition(b")")[2].split()
                yield Process(
                    pid=int(name),
                    parent=int(fields[1]),
                    session=int(fields[3]),
                    is_zombie=fields[0] in _ZOMBIE_STATES,
                    user_ticks=int(fields[11]) + int(fields[13]),  # utime + cutime
                    system_ticks=int(fields[12]) + int(fields[14]),  # stime + cstime
                    resident_pages=int(fields[21]),
                )


def find_members(*leaders: int) -> set[int]:
    """Return the pids of the live processes in the sessions of `leaders`, and of all their descendants.

    To save time, /proc is listed only once for all the sessions. The files in /proc/PID are read only for the processes
    that turn out to be members.
    """
    sessions = frozenset(leaders)
    session_members = {*leaders}
    for pid in (int(name) for name in os.listdir("/proc") if name.isdecimal()):
        with suppress(OSError):
            if os.getsid(pid) in sessions:
                session_members.add(pid)
    return {pid for pid in session_members | find_descendants(*session_members) if is_alive(pid)}


def is_alive(pid: int) -> bool:
    """Return whether a process exists and is not a zombie."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            state = file.read().rpartition(b")")[2].split()[0]
            return state not in _ZOMBIE_STATES
    except OSError:
        return False


def find_descendants(*pids: int) -> set[int]:
    """Return the pids of all descendants of `pids`, without reading every process of the host.

    A descendant whose parent has exited is not found.
    """
    known: set[int] = set()
    waiting = [*pids]
    while waiting:
        parent = waiting.pop()
        with suppress(OSError):
            for thread in os.listdir(f"/proc/{parent}/task"):
                with open(f"/proc/{parent}/task/{thread}/children", "rb") as file:
                    new = {int(child) for child in file.read().split()} - known
                known |= new
                waiting += new
    return known


def read_members_by_leader(leaders: Iterable[int]) -> dict[int, list[Process]]:
    """Return the live members of each leader's session. The host's processes are read only once for all of them."""
    sessions: defaultdict[int, list[Process]] = defaultdict(list)
    children: defaultdict[int, list[Process]] = defaultdict(list)
    all_processes: dict[int, Process] = {}
    for process in read_processes():
        all_processes[process.pid] = process
        sessions[process.session].append(process)
        children[process.parent].append(process)

    members_by_leader = {}
    for leader in leaders:
        waiting = list(sessions.get(leader, ()))
        if leader in all_processes:
            waiting.append(all_processes[leader])

        by_pid: dict[int, Process] = {}
        while waiting:
            process = waiting.pop()
            if process.pid not in by_pid:
                by_pid[process.pid] = process
                waiting += children.get(process.pid, ())
        members_by_leader[leader] = [process for process in by_pid.values() if not process.is_zombie]
    return members_by_leader


def adopt_orphans() -> None:
    """Make this process a subreaper, which inherits its orphaned descendants (see prctl(2)). Raises OSError."""
    if _prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "prctl")


def forgo_new_privileges() -> None:
    """Prevent this process and its descendants from gaining privileges (PR_SET_NO_NEW_PRIVS). Raises OSError.

    As a side effect, they cannot use `crontab` and `at`, because these programs are setuid or setgid.
    """
    if _prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "prctl")


def children_of_self() -> set[int]:
    """Return the pids of this process's children, including zombies. The process must have only one thread."""
    try:
        with open(_OWN_CHILDREN, "rb") as file:
            return {int(pid) for pid in file.read().split()}
    except FileNotFoundError:  # The kernel was built without CONFIG_PROC_CHILDREN.
        return {process.pid for process in read_processes() if process.parent == os.getpid()}


def read_sandbox_of(pid: int) -> str | None:
    """Return a process's sandbox directory from its variable MESOS_DIRECTORY, or None if that is unset.

    Raises OSError.
    """
    with open(f"/proc/{pid}/environ", "rb") as file:
        for variable in file.read().split(b"\0"):
            if variable.startswith(_SANDBOX_VARIABLE):
                return os.fsdecode(variable.removeprefix(_SANDBOX_VARIABLE))
    return None


def signal_all(group: int | None, pids: Iterable[int], signal_number: int) -> None:
    """Send a signal to the process group `group`, if given, and to `pids`.

    A process that is both in the group and in `pids` gets the signal only once.
    """
    pids_outside_group = []
    for pid in pids:
        with suppress(ProcessLookupError):
            if os.getpgid(pid) != group:
                pids_outside_group.append(pid)

    # For kill(2), a negative number stands for a process group.
    targets = pids_outside_group if group is None else [-group, *pids_outside_group]
    for target in targets:
        # A process may have exited, or switched to another user.
        with suppress(ProcessLookupError, PermissionError):
            os.kill(target, signal_number)


def kill_tree(pid: int) -> None:
    """Send SIGKILL to a process and its descendants, without listing all processes of the host.

    This misses descendants whose parent has already exited. To kill those too, call `kill_all` once the process has
    exited.
    """
    # Kill the top process first, so that it cannot notice the death of its descendants and report that as a failure.
    _kill((pid, *find_descendants(pid)))


def kill_all(*leaders: int) -> None:
    """Send SIGKILL to all members of the sessions of `leaders`, including those that are forked meanwhile."""
    for _ in range(_KILL_PASSES):
        alive = find_members(*leaders)
        if not alive:
            return
        _kill(alive)


def _kill(pids: Iterable[int]) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def start_time(pid: int) -> int | None:
    """Return when a process started, in clock ticks since boot, or None if it does not exist.

    Together with the pid, this identifies a process even if pids are reused.
    """
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b")")[2].split()
            return int(fields[19])  # `starttime` in proc(5)
    except (FileNotFoundError, ProcessLookupError):
        return None
