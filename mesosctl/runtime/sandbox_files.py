"""The one way in which root opens files and directories in a sandbox.

A task owns its sandbox, and can at any moment replace anything in it: by a link to a file of the host, by a pipe that
blocks whoever opens it, or by a device. So a path is opened one name at a time without following links, nothing
blocks, and what was opened is checked afterwards. `tests/unit/agent/test_sandbox_files.py` finds code that goes
another way.
"""

from __future__ import annotations

import errno
import os
import re
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path, PurePosixPath

_SANDBOX = re.compile(r".*?/executors/[^/]+/runs/[^/]+")
"""An executor's sandbox. Only the agent can replace it; the sandboxes of nested containers are within it."""


@contextmanager
def directory_in_sandbox(sandbox: str, path: str = "", *, create: bool = False) -> Iterator[Path]:
    """Open a directory at a relative path, and yield a path that keeps leading to it. Raises OSError.

    That path is for calls that do not follow a link at its end, such as `lstat`, `rename` and `symlink`.
    """
    descriptor = _open_directory(sandbox, PurePosixPath(path), create=create)
    try:
        yield Path(f"/proc/self/fd/{descriptor}")
    finally:
        os.close(descriptor)


def open_in_sandbox(sandbox: str, path: str, flags: int, mode: int = 0o666) -> int:
    """Open a regular file at a relative path, and return its descriptor. Raises OSError for anything else."""
    relative = PurePosixPath(path)
    directory = _open_directory(sandbox, relative.parent, create=False)
    try:
        owner = os.fstat(directory).st_uid
        file = os.open(relative.name, flags | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY, mode, dir_fd=directory)
    finally:
        os.close(directory)
    status = os.fstat(file)
    is_foreign_link = status.st_nlink > 1 and status.st_uid == 0 and owner != 0
    if not stat.S_ISREG(status.st_mode) or is_foreign_link:
        os.close(file)
        raise OSError(errno.EINVAL, "Not a regular file of the sandbox", path)
    os.set_blocking(file, True)  # a task may inherit it
    return file


def _open_directory(sandbox: str, path: PurePosixPath, *, create: bool) -> int:
    outermost = match[0] if (match := _SANDBOX.match(sandbox)) else sandbox
    below = PurePosixPath(sandbox).relative_to(outermost) / path
    if below.is_absolute() or ".." in below.parts:
        raise OSError(errno.EINVAL, "The path leads out of the sandbox", str(path))
    directory = os.open(outermost, os.O_RDONLY | os.O_DIRECTORY)
    for name in below.parts:
        parent = directory
        try:
            if create:
                with suppress(FileExistsError):
                    os.mkdir(name, dir_fd=parent)
            directory = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
        finally:
            os.close(parent)
    return directory
