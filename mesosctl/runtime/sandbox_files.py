"""Opens files and directories in a task's sandbox safely. Code that runs as root must not open them in another way.

A task owns its sandbox, and can replace any file in it at any moment. The replacement could be a link to a file of the
host, a device, or a pipe that blocks whoever opens it. So this module opens a path one component at a time, without
following symbolic links and without blocking. It checks the type of the file once the file is open.
`tests/unit/agent/test_sandbox_files.py` looks for code that bypasses this module.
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
"""Matches the path of an executor's sandbox.

Only the agent can replace an executor's sandbox, so that path can be trusted. The sandbox of a nested container is a
subdirectory of the executor's sandbox. A task can replace that subdirectory, so the rest of the path cannot be trusted.
"""


def find_executor_sandbox(sandbox: str) -> str:
    """Return the executor's sandbox that a nested container's sandbox is in. Any other sandbox is returned as it is."""
    return match[0] if (match := _SANDBOX.match(sandbox)) else sandbox


@contextmanager
def directory_in_sandbox(sandbox: str, path: str = "", *, create: bool = False) -> Iterator[Path]:
    """Open a directory in a sandbox, and yield a path to it that stays valid even if the task moves the directory.

    `path` is relative to the sandbox. With `create`, missing directories are created. Raises OSError.

    The directory's entries can still be symbolic links. So access them only with calls that do not follow a link, such
    as `lstat`, `rename` and `symlink`.
    """
    descriptor = _open_directory(sandbox, PurePosixPath(path), create=create)
    try:
        yield Path(f"/proc/self/fd/{descriptor}")
    finally:
        os.close(descriptor)


def open_in_sandbox(sandbox: str, path: str, flags: int, mode: int = 0o666) -> int:
    """Open the regular file at `path`, which is relative to the sandbox, and return its descriptor.

    Raises OSError if the path leads to anything but a regular file.
    """
    relative = PurePosixPath(path)
    directory = _open_directory(sandbox, relative.parent, create=False)
    try:
        directory_owner = os.fstat(directory).st_uid
        file = os.open(relative.name, flags | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY, mode, dir_fd=directory)
    finally:
        os.close(directory)

    status = os.fstat(file)
    # The task may have made a hard link to a file of the host. So refuse a file that has several links and belongs to
    # root, unless its directory belongs to root too.
    is_foreign_link = status.st_nlink > 1 and status.st_uid == 0 and directory_owner != 0
    if not stat.S_ISREG(status.st_mode) or is_foreign_link:
        os.close(file)
        raise OSError(errno.EINVAL, "Not a regular file of the sandbox", path)

    # O_NONBLOCK was only needed for opening. Clear it, because a task may inherit the descriptor.
    os.set_blocking(file, True)
    return file


def _open_directory(sandbox: str, path: PurePosixPath, *, create: bool) -> int:
    """Open a directory in a sandbox without following symbolic links, and return its descriptor.

    With `create`, missing directories are created on the way. Raises OSError, also if the path leads out of the
    sandbox.
    """
    # Start at the executor's sandbox, because a task can replace the sandbox of a nested container.
    trusted_root = find_executor_sandbox(sandbox)
    untrusted_path = PurePosixPath(sandbox).relative_to(trusted_root) / path
    if untrusted_path.is_absolute() or ".." in untrusted_path.parts:
        raise OSError(errno.EINVAL, "The path leads out of the sandbox", str(path))

    directory = os.open(trusted_root, os.O_RDONLY | os.O_DIRECTORY)
    for name in untrusted_path.parts:
        parent = directory
        try:
            if create:
                with suppress(FileExistsError):
                    os.mkdir(name, dir_fd=parent)
            directory = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
        finally:
            os.close(parent)
    return directory
