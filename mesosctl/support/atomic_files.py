"""Replaces local files atomically, so that readers see either the old or the new content, and never a partial file.

The new content is written to a hidden temporary file in the same folder, and that file is then renamed. All functions
raise OSError if writing or renaming fails.
"""

import fcntl
import glob
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

from mesosctl.shared.durable_folders import sync_folder


@contextmanager
def replacing(path: Path, *, mode: int = 0o666, sync: bool = True) -> Iterator[BinaryIO]:
    """Yield a new file to write to. It replaces `path` if the `with` block succeeds, and is deleted otherwise.

    The umask applies to `mode`. With `sync`, the content is flushed to the disk before the rename, and the rename is
    flushed before the `with` statement ends.
    """
    temporary = path.with_name(f".{path.name}.{os.urandom(4).hex()}")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)

    try:
        # The opener makes `open` use the existing descriptor. Unlike `os.fdopen`, this sets `file.name` to the path.
        with open(temporary, "wb", opener=lambda name, flags: descriptor) as file:
            yield file
            if sync:
                file.flush()
                os.fsync(file.fileno())

        temporary.replace(path)
        if sync:
            sync_folder(path.parent)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise


@contextmanager
def replacing_large(path: Path, *, mode: int) -> Iterator[BinaryIO]:
    """Like `replacing`, but first delete any temporary files that killed writers have left behind for `path`.

    This is worthwhile for large files. Each writer holds a lock on its temporary file until the rename, so a file
    without a lock is abandoned.
    """
    for unfinished in path.parent.glob(f".{glob.escape(path.name)}.{'[0-9a-f]' * 8}"):
        with suppress(OSError):
            _remove_if_abandoned(unfinished)

    with ExitStack() as until_renamed, replacing(path, mode=mode) as file:
        # `replacing` closes the file before it renames it. A second descriptor keeps the lock until after the rename.
        lock = os.dup(file.fileno())
        until_renamed.callback(os.close, lock)
        # A file system may not support locks. Then `_remove_if_abandoned` cannot take the lock either, and deletes
        # nothing.
        with suppress(OSError):
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield file


def _remove_if_abandoned(unfinished: Path) -> None:
    """Delete a temporary file that no writer has locked. Raise OSError if the file is locked.

    An empty file is kept, because its writer may have just created it and be about to take the lock.
    """
    descriptor = os.open(unfinished, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if os.fstat(descriptor).st_size:
            unfinished.unlink()
    finally:
        os.close(descriptor)


def write_atomically(path: Path, content: str | bytes, *, mode: int = 0o666, sync: bool = True) -> None:
    """Replace the content of a file. `mode` and `sync` are as for `replacing`."""
    with replacing(path, mode=mode, sync=sync) as file:
        file.write(content.encode() if isinstance(content, str) else content)
