"""Creates and syncs folders so that their entries survive a power failure.

Calling fsync on a file saves its content, but not the folder's entry that gives it a name. After a file or folder is
created or renamed, the folder that contains it must be synced too.
"""

from __future__ import annotations

import errno
import os
from pathlib import Path

_CANNOT_SYNC = (errno.EINVAL, errno.ENOTSUP, errno.EACCES)
"""The errors to ignore. Some network file systems cannot sync a folder, and a write-only folder cannot be opened."""


def sync_folder(path: Path) -> None:
    """Write a folder's entries to the disk, for example after a rename.

    Raise OSError if that fails, unless the folder just does not support it.
    """
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
    except OSError as error:
        if error.errno not in _CANNOT_SYNC:
            raise


def make_folder(path: Path, mode: int = 0o777) -> None:
    """Create a folder and its missing parents, and sync each new entry to the disk.

    `mode` applies only to the last folder. Raise OSError if one cannot be created.
    """
    if path.is_dir():
        return
    make_folder(path.parent)
    path.mkdir(mode, exist_ok=True)
    sync_folder(path.parent)
