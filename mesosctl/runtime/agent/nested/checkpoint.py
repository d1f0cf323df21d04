"""Records nested containers on disk, so that the agent can find their processes again after a restart.

Each container has a checkpoint file in `work_dir/meta/nested`, which only root can read. The sandbox would not be a
safe place, because the task controls the sandbox. The files are not synced to disk, because after a crash of the host
there are no processes left to find.

Only a process's parent can learn its exit status, and a restarted agent is no longer the parent. A command that may
outlive the agent is therefore run by a wrapper shell (`WRAPPER_SHELL`). The shell writes the exit status to a second
file in the same folder.

A shell cannot tell whether a command was killed by signal N or exited with the code 128 + N. Both cases are therefore
reported as "killed by signal N".
"""

from __future__ import annotations

import hashlib
import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

import msgspec
from msgspec import field

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.protocol.basics import ContainerID

# The wrapper shell first sets traps, so that it survives signals that are meant for the command. SIGTERM also sets
# `_stopping`, which means that the container is in its grace period. The shell hides its own error messages, and runs
# the command ("$@") with the original stderr, saved as descriptor 3. The agent may have made the shell a subreaper, so
# that the command's orphaned processes become the shell's children. After the command has exited, the `while` loop
# reads the pids of those children into `_rest`, and kills them in at most 100 rounds. During the grace period, the loop
# waits for the children instead. Finally the shell writes the command's exit status to descriptor 0, which the agent
# has opened on the status file.
_WRAPPER_SCRIPT = """\
trap : HUP INT QUIT USR1 USR2 ALRM
trap _stopping=1 TERM
exec 3>&2 2>/dev/null
"$@" <>/dev/null 2>&3 3>&-
status=$?
_tries=0
while _rest=; read -r _rest </proc/thread-self/children; test -n "$_rest" && test $_tries -lt 100; do
    test -n "$_stopping" || { kill -s KILL $_rest; _tries=$((_tries + 1)); }
    command -p sleep 0.05
done
echo $status >&0
exit $status"""
WRAPPER_SHELL = ("/bin/sh", "-c", _WRAPPER_SCRIPT, "sh")
"""The command line of the wrapper shell. The command to run is appended to these arguments."""
_SIGNAL_EXIT_CODE_BASE = 128
"""If a command was killed by signal N, a shell reports the exit code 128 + N."""


class ContainerRecord(msgspec.Struct, frozen=True):
    """The checkpoint of one container."""

    id: ContainerID = field(name="id")
    directory: str = field(name="directory")
    user: str | None = field(name="user")
    environment: dict[str, str] = field(name="environment")
    pid: int = field(name="pid")
    started: int | None = field(name="started")
    """When the process started, in clock ticks since boot.

    This distinguishes the process from a later process that has been given the same pid.
    """
    is_attachable: bool = field(name="is_attachable")
    """Whether clients could attach to the container. If so, its input and output went through the agent."""
    is_forking: bool = field(name="is_forking")
    """Whether the container's command is a child of the process `pid`, instead of being that process.

    This happens if `nsenter` had to enter a PID namespace, because `nsenter` then forks.
    """


class NestedCheckpoint:
    """The folder that holds the checkpoint file and the status file of each nested container.

    The methods identify a container by its full `name`, which includes the ids of its parents.
    """

    def __init__(self, work_dir: str) -> None:
        self._folder = Path(work_dir, "meta", "nested")

    def save(self, name: str, record: ContainerRecord) -> None:
        """Write the checkpoint of a container. Raises OSError."""
        self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        path = self._path(name)
        write_atomically(path, msgspec.json.encode(record), mode=0o600, sync=False, temporary=path.with_suffix(".new"))

    def forget(self, name: str) -> None:
        """Delete the checkpoint and the status file of a container."""
        self._path(name).unlink(missing_ok=True)
        self._status_path(name).unlink(missing_ok=True)

    def open_status(self, name: str) -> BinaryIO:
        """Open an empty file into which the wrapper shell writes the container's exit status. Raises OSError."""
        self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        return open(os.open(self._status_path(name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb")

    def read_status(self, name: str) -> int | None:
        """Return the exit status that the wrapper shell wrote, encoded as by waitpid(2), or None if it wrote none."""
        try:
            # The file holds an exit code, which waitpid(2) encodes in the second byte.
            return unwrap_status(int(self._status_path(name).read_text()) << 8)
        except (OSError, ValueError):
            return None

    def read_all(self) -> Iterator[ContainerRecord]:
        """Read all checkpoints. Files that cannot be read are skipped."""
        for path in self._folder.glob("*.json"):
            with suppress(OSError, msgspec.MsgspecError):
                yield msgspec.json.decode(path.read_bytes(), type=ContainerRecord)

    def _path(self, name: str) -> Path:
        # The name is hashed, because a deeply nested container's name would be too long for a file name.
        return self._folder / f"{hashlib.sha256(name.encode()).hexdigest()}.json"

    def _status_path(self, name: str) -> Path:
        return self._path(name).with_suffix(".status")


def unwrap_status(status: int) -> int:
    """Return the wait status of a command, given the wait status of the wrapper shell that ran the command.

    Both are encoded as by waitpid(2). The shell's exit code 128 + N becomes "killed by signal N".
    """
    code = os.WEXITSTATUS(status) if os.WIFEXITED(status) else 0
    was_killed = _SIGNAL_EXIT_CODE_BASE < code < _SIGNAL_EXIT_CODE_BASE + signal.NSIG
    # The wait status of a killed process is the number of the signal.
    return code - _SIGNAL_EXIT_CODE_BASE if was_killed else status
