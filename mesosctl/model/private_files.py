"""Writes private files, such as keys and passwords, in a cluster's state folder on the machine that runs mesosctl.

Each file is replaced atomically, and only its owner can read it. A lock on the folder lets one process write at a time.
"""

import fcntl
import itertools
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from mesosctl.errors import MesosctlError
from mesosctl.model.state import ClusterState
from mesosctl.shared.durable_folders import make_folder
from mesosctl.support.atomic_files import write_atomically

PRIVATE_MODE = 0o600


@contextmanager
def lock_state_folder(state: ClusterState) -> Iterator[None]:
    """Hold an exclusive lock on the cluster's state folder during the block, and create the folder if it is missing.

    An OSError, including one from the block, is raised as MesosctlError.
    """
    try:
        make_folder(state.folder, 0o700)
        descriptor = os.open(state.folder, os.O_RDONLY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield
        finally:
            os.close(descriptor)
    except OSError as error:
        raise MesosctlError(
            f"cannot be used: {error.strerror}",
            where=error.filename or str(state.folder),
            fix="mesosctl keeps keys and known hosts of the cluster there; make it writable for your user",
        ) from None


def back_up_file(path: Path, suffix: str) -> None:
    """Copy a file to a backup, whose name is the file's name plus `suffix`. Raise OSError if that fails.

    If a backup with other content already exists, it is not overwritten but renamed to end in `.1`, `.2` and so on.
    """
    copy, content = path.with_name(path.name + suffix), path.read_bytes()
    if copy.exists() and copy.read_bytes() != content:
        numbered = (copy.with_name(f"{copy.name}.{number}") for number in itertools.count(1))
        copy.rename(next(candidate for candidate in numbered if not candidate.exists()))
    write_private(copy, content)


def write_private(path: Path, content: str | bytes) -> None:
    """Atomically replace the content of a file that only its owner may read. Raise OSError if that fails."""
    write_atomically(path, content, mode=PRIVATE_MODE)
