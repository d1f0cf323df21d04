"""Makes names in folders survive a power cut. Syncing a file saves its content, but not the name that leads to it."""

from __future__ import annotations

import errno
import os
from pathlib import Path

_CANNOT_SYNC = (errno.EINVAL, errno.ENOTSUP, errno.EACCES)
"""Some network file systems cannot sync a folder, and one that may only be written to cannot be opened."""


def sync_folder(path: Path) -> None:
    """Write the list of a folder's files to the disk, as after a rename. Raises OSError."""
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
    """Create a folder and those above it, if they are missing. `mode` is for the last one. Raises OSError."""
    if path.is_dir():
        return
    make_folder(path.parent)
    path.mkdir(mode, exist_ok=True)
    sync_folder(path.parent)
