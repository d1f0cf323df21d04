"""The messages between an agent and its fork server, each a datagram of JSON, and the preparation of a container's
first process.

That process joins cgroups, sets resource limits, and moves into its own namespaces, before it becomes the executor.
"""

from __future__ import annotations

import ctypes
import os
import resource
import signal
import sys
from collections.abc import Callable
from contextlib import suppress

import msgspec

from mesosctl.runtime.process.processes import forgo_new_privileges

MAX_MESSAGE_BYTES = 1 << 20

# Variables of an executor's environment
DOCKER_PLACE = "MESOSCTL_DOCKER_PLACE"
"""The place of a docker container (`mesosctl.runtime.docker.create.ContainerPlace`), as JSON."""
CUSTOM_EXECUTOR = "MESOSCTL_DOCKER_EXECUTOR"
"""The ExecutorInfo of a framework's own executor in a docker container, as JSON."""
KIND = "MESOSCTL_EXECUTOR"
"""Is "default" for the default executor. Without it, the process becomes the command executor."""
TASK_USER = "MESOSCTL_TASK_USER"
"""The user that the agent wants the command to run as. The executor itself runs as the agent does."""


class Mount(msgspec.Struct, frozen=True):
    """A bind mount. Both paths exist, and both are of the same kind."""

    source: str
    target: str
    read_only: bool = False


class Preparation(msgspec.Struct, frozen=True):
    cgroups: tuple[str, ...] = ()
    """Directories of the groups to join."""
    rlimits: tuple[tuple[int, int, int], ...] = ()
    """As setrlimit(2) takes them: which, soft, hard; -1 means unlimited."""
    mounts: tuple[Mount, ...] = ()
    """They are mounted in a new mount namespace."""
    pid_namespace: bool = False
    """Whether the container has its own process ids, and a /proc that shows them."""
    no_new_privileges: bool = False
    runs_first: bool = False
    """Whether it has priority over the processes that it starts. Only for a process with a CPU group of its own."""


class SpawnRequest(msgspec.Struct, frozen=True):
    """Requests an executor. Its output goes to the files stdout and stderr in its directory."""

    container_id: str
    directory: str
    environment: dict[str, str]
    preparation: Preparation = Preparation()
    command: tuple[str, list[str]] | None = None
    """Program and arguments of a framework's executor; None: a built-in one."""
    user: str | None = None
    """The user that runs the command."""


class Spawned(msgspec.Struct, frozen=True, tag=True):
    container_id: str
    pid: int


class Exited(msgspec.Struct, frozen=True, tag=True):
    """The executor has ended, and everything that it started. `status` is that of waitpid(2)."""

    container_id: str
    status: int


_CLONE_NEWNS = 0x00020000
_CLONE_NEWPID = 0x20000000
_MS_RDONLY, _MS_REMOUNT, _MS_BIND, _MS_REC = 1, 32, 4096, 16384
_MS_NOSUID, _MS_NODEV, _MS_NOEXEC = 2, 4, 8
_MS_SLAVE = 1 << 19
_PR_SET_PDEATHSIG = 1
_HIGHEST_PRIORITY = -20


def enter(preparation: Preparation) -> None:
    """Prepare this process. With a pid namespace only a grandchild returns: this process waits for it, and exits as
    it does. Raises OSError and ValueError.
    """
    for group in dict.fromkeys(preparation.cgroups):
        _join(group)
    if preparation.mounts or preparation.pid_namespace:
        _unshare(_CLONE_NEWNS | (_CLONE_NEWPID if preparation.pid_namespace else 0))
        _mount(None, "/", _MS_REC | _MS_SLAVE)  # later mounts of the host are visible here, but not the other way round
        for mount in preparation.mounts:
            bind(mount)
    if preparation.pid_namespace:
        _become_second()
    for which, soft, hard in preparation.rlimits:
        resource.setrlimit(which, (soft, hard))
    if preparation.no_new_privileges:
        forgo_new_privileges()
    if preparation.runs_first:
        _run_first()


def _run_first() -> None:
    with suppress(OSError):  # it needs CAP_SYS_NICE
        os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, _HIGHEST_PRIORITY)


def _join(group: str) -> None:
    """Move this process, which has one thread, into a control group."""
    try:
        # Version 1 moves a single thread without a lock on all processes, which takes milliseconds to get.
        file = os.open(f"{group}/tasks", os.O_WRONLY)
    except FileNotFoundError:
        file = os.open(f"{group}/cgroup.procs", os.O_WRONLY)
    os.write(file, b"0")
    os.close(file)


def may_unshare() -> bool:
    """Check whether this process may create namespaces."""
    return _works_in_child(lambda: _unshare(_CLONE_NEWNS | _CLONE_NEWPID))


def may_join(group: str) -> bool:
    """Check whether processes can move into a control group. Being able to create it does not prove that."""
    return _works_in_child(lambda: _join(group))


def _works_in_child(attempt: Callable[[], None]) -> bool:
    pid = os.fork()
    if pid == 0:
        try:
            attempt()
        except OSError:
            os._exit(1)
        os._exit(0)
    return os.waitpid(pid, 0)[1] == 0


def bind(mount: Mount) -> None:
    _mount(mount.source, mount.target, _MS_BIND | _MS_REC)
    if mount.read_only:
        _mount(None, mount.target, _MS_BIND | _MS_REMOUNT | _MS_RDONLY)


def _become_second() -> None:
    """Fork into the new namespace. Its first process only reaps orphans; the second one continues."""
    first = os.fork()
    if first:
        _end_as(os.waitpid(first, 0)[1])
    _die_with_parent()
    _mount("proc", "/proc", _MS_NOSUID | _MS_NODEV | _MS_NOEXEC, kind="proc")
    second = os.fork()
    if second == 0:
        return
    while True:
        with suppress(InterruptedError):
            pid, status = os.wait()
            if pid == second:
                # The first process cannot kill itself with a signal, so it exits with the status that a shell would
                # use.
                code = os.waitstatus_to_exitcode(status)
                os._exit(code if code >= 0 else 128 - code)


def _end_as(status: int) -> None:
    code = os.waitstatus_to_exitcode(status)
    if code < 0:
        signal.signal(-code, signal.SIG_DFL)
        os.kill(os.getpid(), -code)
    os._exit(code)


def _die_with_parent() -> None:
    ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def _unshare(flags: int) -> None:
    if ctypes.CDLL(None, use_errno=True).unshare(flags) != 0:
        raise OSError(ctypes.get_errno(), "unshare")


def _mount(source: str | None, target: str, flags: int, kind: str | None = None) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    encoded = [
        text.encode(sys.getfilesystemencoding()) if text is not None else None for text in (source, target, kind)
    ]
    if libc.mount(encoded[0], encoded[1], encoded[2], ctypes.c_ulong(flags), None) != 0:
        error = ctypes.get_errno()
        raise OSError(error, f"mount: {os.strerror(error)}", target)
