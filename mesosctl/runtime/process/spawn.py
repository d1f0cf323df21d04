"""Defines how the Mesos agent asks for a new executor process, and sets that process up as a container.

The agent sends a `SpawnRequest` to the fork server (`executor/fork_server.py`), which answers with `Spawned` and later
with `Exited`. Each message is one datagram of JSON.

Before the forked child becomes the executor, it calls `apply_preparation`. That function joins cgroups, creates
namespaces and sets resource limits.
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

# The names of environment variables through which the agent configures an executor.
DOCKER_SETTINGS_VARIABLE = "MESOSCTL_DOCKER_PLACE"
"""The agent's settings for a Docker container (`mesosctl.runtime.docker.create.ContainerSettings`), as JSON."""
CUSTOM_EXECUTOR_VARIABLE = "MESOSCTL_DOCKER_EXECUTOR"
"""The ExecutorInfo of a framework's own executor in a docker container, as JSON."""
EXECUTOR_KIND_VARIABLE = "MESOSCTL_EXECUTOR"
"""Selects one of the two built-in executors.

The value "default" selects Mesos' default executor, which runs task groups (pods). Without this variable, the process
becomes the command executor, which runs a single task.
"""
TASK_USER_VARIABLE = "MESOSCTL_TASK_USER"
"""The user that the task's command must run as. The executor itself runs as the agent's user."""


class Mount(msgspec.Struct, frozen=True):
    """A bind mount. Both paths must exist, and both must be files or both directories."""

    source: str
    target: str
    read_only: bool = False


class Preparation(msgspec.Struct, frozen=True):
    """How a container's first process is isolated before it becomes the executor."""

    cgroups: tuple[str, ...] = ()
    """Directories of the groups to join."""
    rlimits: tuple[tuple[int, int, int], ...] = ()
    """The limits as (resource, soft, hard), for setrlimit(2). -1 means unlimited."""
    mounts: tuple[Mount, ...] = ()
    """The bind mounts to make in a new mount namespace."""
    pid_namespace: bool = False
    """Whether the container has its own process ids, and a /proc that shows them."""
    no_new_privileges: bool = False
    runs_first: bool = False
    """Whether the executor gets a higher CPU priority than the processes that it starts.

    Set this only if the container has a CPU cgroup of its own, so that the priority has no effect on other containers.
    """


class SpawnRequest(msgspec.Struct, frozen=True):
    """A request to start an executor. Its output goes to the files stdout and stderr in `directory`."""

    container_id: str
    directory: str
    environment: dict[str, str]
    preparation: Preparation = Preparation()
    command: tuple[str, list[str]] | None = None
    """The program and arguments of a framework's own executor. None for a built-in executor."""
    user: str | None = None
    """The user that runs the command."""


class Spawned(msgspec.Struct, frozen=True, tag=True):
    container_id: str
    pid: int


class Exited(msgspec.Struct, frozen=True, tag=True):
    """Reports that an executor and everything that it started have exited.

    `status` is the executor's wait status (see waitpid(2)).
    """

    container_id: str
    status: int


_CLONE_NEWNS = 0x00020000
_CLONE_NEWPID = 0x20000000
_MS_RDONLY, _MS_REMOUNT, _MS_BIND, _MS_REC = 1, 32, 4096, 16384
_MS_NOSUID, _MS_NODEV, _MS_NOEXEC = 2, 4, 8
_MS_SLAVE = 1 << 19
_PR_SET_PDEATHSIG = 1
_HIGHEST_PRIORITY = -20


def apply_preparation(preparation: Preparation) -> None:
    """Isolate the current process as `preparation` describes. Raises OSError and ValueError.

    With a PID namespace, this function forks, and returns only in a grandchild. The original process waits until the
    grandchild has exited, and then exits with the same status.
    """
    for group in dict.fromkeys(preparation.cgroups):
        _join_cgroup(group)

    if preparation.mounts or preparation.pid_namespace:
        _unshare(_CLONE_NEWNS | (_CLONE_NEWPID if preparation.pid_namespace else 0))
        # Later mounts of the host become visible here, but mounts made here do not reach the host.
        _mount(None, "/", _MS_REC | _MS_SLAVE)
        for mount in preparation.mounts:
            bind_mount(mount)
    if preparation.pid_namespace:
        _fork_into_pid_namespace()

    for which, soft, hard in preparation.rlimits:
        resource.setrlimit(which, (soft, hard))
    if preparation.no_new_privileges:
        forgo_new_privileges()
    if preparation.runs_first:
        _raise_priority()


def _raise_priority() -> None:
    """Give this process the highest CPU priority, which its children do not inherit."""
    with suppress(OSError):  # this needs CAP_SYS_NICE
        os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, _HIGHEST_PRIORITY)


def _join_cgroup(group: str) -> None:
    """Move this process, which has one thread, into a control group."""
    try:
        # Prefer the file `tasks`, which exists only in cgroup v1 and moves only the calling thread. Writing to
        # `cgroup.procs` is slower, because the kernel then waits for a global lock for some milliseconds.
        file = os.open(f"{group}/tasks", os.O_WRONLY)
    except FileNotFoundError:
        file = os.open(f"{group}/cgroup.procs", os.O_WRONLY)
    os.write(file, b"0")  # 0 stands for the writer itself
    os.close(file)


def may_unshare() -> bool:
    """Check whether this process may create namespaces."""
    return _works_in_child(lambda: _unshare(_CLONE_NEWNS | _CLONE_NEWPID))


def may_join(group: str) -> bool:
    """Check whether processes can move into a control group. This can fail even if creating the group has worked."""
    return _works_in_child(lambda: _join_cgroup(group))


def _works_in_child(attempt: Callable[[], None]) -> bool:
    """Run `attempt` in a forked child, so that it cannot affect this process, and return whether it succeeded."""
    pid = os.fork()
    if pid == 0:
        try:
            attempt()
        except OSError:
            os._exit(1)
        os._exit(0)
    return os.waitpid(pid, 0)[1] == 0


def bind_mount(mount: Mount) -> None:
    _mount(mount.source, mount.target, _MS_BIND | _MS_REC)
    if mount.read_only:
        _mount(None, mount.target, _MS_BIND | _MS_REMOUNT | _MS_RDONLY)


def _fork_into_pid_namespace() -> None:
    """Fork twice into the new PID namespace, and return only in the grandchild, which becomes the executor.

    The child is the namespace's init process. It mounts /proc, reaps orphans, and exits when the grandchild exits. The
    calling process waits for the child, and then exits with the child's status.
    """
    init_pid = os.fork()
    if init_pid:
        _exit_with_status(os.waitpid(init_pid, 0)[1])

    _die_with_parent()
    _mount("proc", "/proc", _MS_NOSUID | _MS_NODEV | _MS_NOEXEC, kind="proc")
    executor_pid = os.fork()
    if executor_pid == 0:
        return

    while True:
        with suppress(InterruptedError):
            pid, status = os.wait()
            if pid == executor_pid:
                # If a signal has killed the executor, `code` is minus the signal's number. An init process cannot kill
                # itself with the same signal. So it exits with 128 plus the signal's number, as a shell would.
                code = os.waitstatus_to_exitcode(status)
                os._exit(code if code >= 0 else 128 - code)


def _exit_with_status(status: int) -> None:
    """End this process in the way that the wait status describes: with the same exit code, or by the same signal."""
    code = os.waitstatus_to_exitcode(status)
    if code < 0:
        # SIGKILL has no handler to reset, and the attempt would raise OSError.
        if -code != signal.SIGKILL:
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
    source_bytes, target_bytes, kind_bytes = (
        text.encode(sys.getfilesystemencoding()) if text is not None else None for text in (source, target, kind)
    )
    if libc.mount(source_bytes, target_bytes, kind_bytes, ctypes.c_ulong(flags), None) != 0:
        error = ctypes.get_errno()
        raise OSError(error, f"mount: {os.strerror(error)}", target)
