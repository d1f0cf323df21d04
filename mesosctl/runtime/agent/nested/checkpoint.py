"""Checkpoints nested containers, so that the next agent finds their processes again.

Each has a file in `work_dir/meta/nested`, which only root can read: a sandbox belongs to its task. The files need not
survive a crash of the host, as the processes do not either.

Nobody learns the exit status of a process whose parent is gone. So a command that may outlive the agent is run by a
shell, which writes the status to its standard input: a file here. The shell cannot tell a command that was killed by a
signal from one that exited with 128 and the signal's number. Both count as killed.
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

_KEEP_STATUS = """\
trap : HUP INT QUIT USR1 USR2 ALRM
trap _stopping=1 TERM
exec 3>&2 2>/dev/null
"$@" </dev/null 2>&3 3>&-
status=$?
_tries=0
while _rest=; read -r _rest </proc/thread-self/children; test -n "$_rest" && test $_tries -lt 100; do
    test -n "$_stopping" || { kill -s KILL $_rest; _tries=$((_tries + 1)); }
    command -p sleep 0.05
done
echo $status >&0
exit $status"""
KEEP_STATUS = ("/bin/sh", "-c", _KEEP_STATUS, "sh")
"""Runs the command that follows, and writes its status to the standard input.

If the shell is a subreaper, the command's orphans are its children. After the command it kills them, or waits for them
if it got SIGTERM."""
_SIGNALLED = 128


class Kept(msgspec.Struct, frozen=True):
    """The checkpoint of one container."""

    id: ContainerID = field(name="id")
    directory: str = field(name="directory")
    user: str | None = field(name="user")
    environment: dict[str, str] = field(name="environment")
    pid: int = field(name="pid")
    started: int | None = field(name="started")
    """See `start_time`."""
    is_attachable: bool = field(name="is_attachable")
    """Whether its input and output went through the agent that started it."""
    is_forking: bool = field(name="is_forking")


class NestedCheckpoint:
    def __init__(self, work_dir: str) -> None:
        self._folder = Path(work_dir, "meta", "nested")

    def keep(self, name: str, kept: Kept) -> None:
        """Raises OSError."""
        self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        path = self._path(name)
        write_atomically(path, msgspec.json.encode(kept), mode=0o600, sync=False, temporary=path.with_suffix(".new"))

    def forget(self, name: str) -> None:
        self._path(name).unlink(missing_ok=True)
        self._status_path(name).unlink(missing_ok=True)

    def open_status(self, name: str) -> BinaryIO:
        """Open the file for the status of a container. Raises OSError."""
        self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        return open(os.open(self._status_path(name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb")

    def status(self, name: str) -> int | None:
        """Read the exit status of a container, as of waitpid(2). None if there is none."""
        try:
            return wait_status(int(self._status_path(name).read_text()) << 8)
        except (OSError, ValueError):
            return None

    def all(self) -> Iterator[Kept]:
        """Read all checkpoints, except unreadable ones."""
        for path in self._folder.glob("*.json"):
            with suppress(OSError, msgspec.MsgspecError):
                yield msgspec.json.decode(path.read_bytes(), type=Kept)

    def _path(self, name: str) -> Path:
        # Names of deeply nested containers would be too long for a file.
        return self._folder / f"{hashlib.sha256(name.encode()).hexdigest()}.json"

    def _status_path(self, name: str) -> Path:
        return self._path(name).with_suffix(".status")


def wait_status(status: int) -> int:
    """Turn the status of the shell that ran a command into that of the command, as of waitpid(2)."""
    code = os.WEXITSTATUS(status) if os.WIFEXITED(status) else 0
    return code - _SIGNALLED if _SIGNALLED < code < _SIGNALLED + signal.NSIG else status
