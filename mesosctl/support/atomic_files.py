"""Writing a file on the control machine so that readers see its old content or its new content, never a part."""

from __future__ import annotations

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
    """A new file that takes the place of `path` if the block succeeds, and is deleted otherwise. Raises OSError.

    The umask applies to `mode`. With `sync`, the content is on the disk before the file is renamed, and the new
    name before the block is left.
    """
    temporary = path.with_name(f".{path.name}.{os.urandom(4).hex()}")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    try:
        with open(temporary, "wb", opener=lambda name, flags: descriptor) as file:  # so that it has a `name`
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
    """The same for a file that takes long to write: it first deletes what killed writers have left of theirs."""
    for unfinished in path.parent.glob(f".{glob.escape(path.name)}.{'[0-9a-f]' * 8}"):
        with suppress(OSError):
            _remove_if_abandoned(unfinished)

    with ExitStack() as until_renamed, replacing(path, mode=mode) as file:
        lock = os.dup(file.fileno())
        until_renamed.callback(os.close, lock)
        with suppress(OSError):  # on a file system without locks, nothing counts as abandoned
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield file


def _remove_if_abandoned(unfinished: Path) -> None:
    """Raises OSError if its writer still has the lock. That of an empty one may be about to take it."""
    descriptor = os.open(unfinished, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if os.fstat(descriptor).st_size:
            unfinished.unlink()
    finally:
        os.close(descriptor)


def write_atomically(path: Path, content: str | bytes, *, mode: int = 0o666, sync: bool = True) -> None:
    """Replace the content of a file; see `replacing`. Raises OSError."""
    with replacing(path, mode=mode, sync=sync) as file:
        file.write(content.encode() if isinstance(content, str) else content)
