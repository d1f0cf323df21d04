"""Creates sandboxes, the working directories of executors and tasks, and the files and links in them.

A sandbox is at `work_dir/slaves/AGENT/frameworks/FRAMEWORK/executors/EXECUTOR/runs/CONTAINER`, as in Apache Mesos (see
its docs/sandbox.md). `runs/latest` is a link to the executor's newest sandbox.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from mesosctl.runtime.process.user import build_user_arguments, look_up_account
from mesosctl.runtime.sandbox_files import directory_in_sandbox, open_in_sandbox

LATEST = "latest"
_MODE = 0o750


def sandbox_path(work_dir: str, agent_id: str, framework_id: str, executor_id: str, container_id: str) -> str:
    """Return the path of a container's sandbox. The ids must be valid file names."""
    return str(
        Path(work_dir, "slaves", agent_id, "frameworks", framework_id, "executors", executor_id, "runs", container_id)
    )


def create_sandbox(path: str, owner: str | None, *, shielded: bool = False) -> None:
    """Create a sandbox, and point the link `latest` at it. If `owner` is given, the sandbox belongs to that user.

    With `shielded`, only the agent may enter the sandbox's parent folder. Then no user of the host can reach the
    sandbox, even if the task changes the sandbox's own mode.

    Raises OSError, and LookupError if the user does not exist.
    """
    directory = Path(path)
    directory.mkdir(parents=True)
    directory.chmod(_MODE)
    if shielded:
        directory.parent.chmod(0o700)
    if owner is not None:
        account = look_up_account(owner)
        os.chown(directory, account.pw_uid, account.pw_gid)

    link = directory.parent / f".{LATEST}.{directory.name}"
    link.symlink_to(directory)
    os.replace(link, directory.parent / LATEST)


def grant_group_access(path: str, user: str) -> None:
    """Set a sandbox's group to the primary group of `user`. Raises OSError and LookupError.

    The members of that group can then enter the sandbox, but not write to it.
    """
    os.chown(path, -1, look_up_account(user).pw_gid)


@contextmanager
def directory_within(sandbox: str, path: Path, owner: str | None = None) -> Iterator[Path]:
    """Create the directory `path` inside a sandbox, and yield a safe path to it.

    The yielded path keeps leading to the created directory, even if the task moves the directory or puts a link in its
    place. If `owner` is given, the directory belongs to that user. Raises OSError, and LookupError if the user does not
    exist.
    """
    os.makedirs(sandbox, exist_ok=True)
    with directory_in_sandbox(sandbox, str(path.relative_to(sandbox)), create=True) as directory:
        if ids := build_user_arguments(owner):
            os.chown(directory, ids["user"], ids["group"])
        yield directory


def create_link_in_sandbox(sandbox: str, link: Path, target: Path | str) -> None:
    """Create a symbolic link below a sandbox, unless the same link exists already. Raises OSError."""
    with directory_within(sandbox, link.parent) as directory:
        safe_path = directory / link.name
        if not (safe_path.is_symlink() and safe_path.readlink() == Path(target)):
            safe_path.symlink_to(target)


def open_output(directory: str, name: str, owner: str | None) -> BinaryIO:
    """Open a file for the output of a task, owned by the user `owner`. Raises OSError and LookupError."""
    account = None if owner is None else look_up_account(owner)
    file = os.fdopen(open_in_sandbox(directory, name, os.O_WRONLY | os.O_APPEND | os.O_CREAT), "ab")
    if account is not None:
        os.fchown(file.fileno(), account.pw_uid, account.pw_gid)
    return file
