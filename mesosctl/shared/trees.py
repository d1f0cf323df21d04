"""Walks, measures and deletes directory trees, including those that tasks have written, such as sandboxes and volumes.

`os.walk` and `shutil.rmtree` are not safe for such trees. They recurse, so a task can make them fail with 1,000 nested
directories. `walk_tree` has no limit on the depth or on the length of a path, follows no link, and enters no other
mount.

All Python code deletes folders through this module. Shell code uses `resources/trees.sh`.
"""

from __future__ import annotations

import errno
import os
import re
import stat
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from mesosctl.shared.disk_space import Amount

_BYTES_PER_BLOCK = 512
_MAX_OPEN_LEVELS = 32
"""The number of directories that a walk keeps open, so that a deep tree cannot use up the file descriptors."""
_AS_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW
_MOUNT_TABLE = Path("/proc/self/mountinfo")
_OCTAL_ESCAPE = re.compile(r"\\([0-7]{3})")


class TreeEntry(NamedTuple):
    """A file or a directory that `walk_tree` has found."""

    parent: int
    """A descriptor of the entry's directory, for `dir_fd`. It is valid only until the walk continues."""
    name: str
    status: os.stat_result

    @property
    def is_directory(self) -> bool:
        return stat.S_ISDIR(self.status.st_mode)


@dataclass
class _Level:
    """A directory on the way from the root to the current entry."""

    name: str
    status: os.stat_result
    descriptor: int | None
    """None while the directory is closed to save descriptors."""
    unvisited: list[str]


def walk_tree(root: Path | str, on_error: Callable[[OSError], None], skip: Collection[str] = ()) -> Iterator[TreeEntry]:
    """Yield everything below `root`, each directory after its contents.

    Three kinds of entries are left out: the direct children of `root` that are named in `skip`, mount points, and
    entries that vanish during the walk. `on_error` is called for any other entry that cannot be read.

    Raises OSError if `root` cannot be read, or if a directory is moved while the walk is inside that directory.
    """
    levels = [_open_level(os.fspath(root), parent=None)]
    try:
        mount = _mount_of(levels[0])
        levels[0].unvisited = [name for name in levels[0].unvisited if name not in skip]

        while len(levels) > 1 or levels[0].unvisited:
            level = levels[-1]
            if not level.unvisited:
                # The directory is done. Yield it, with a descriptor of its parent.
                yield TreeEntry(_ascend(levels), level.name, level.status)
                continue

            assert level.descriptor is not None
            name = level.unvisited.pop()
            try:
                entry = TreeEntry(level.descriptor, name, os.lstat(name, dir_fd=level.descriptor))
                if entry.is_directory:
                    _descend(levels, name, mount)
                    continue
            except FileNotFoundError:
                continue
            except OSError as error:
                on_error(error)
                continue
            yield entry
    finally:
        for level in levels:
            _close(level)


def measure_tree(root: Path | str, max_entries: int | None = None) -> Amount:
    """Return the bytes and inodes that the contents of a directory take up. Hard links count once. Raises OSError.

    With `max_entries`, the result may be too low.
    """
    size = inodes = 0
    seen_hard_links: set[tuple[int, int]] = set()
    for entry in islice(walk_tree(root, on_error=lambda error: None), max_entries):
        if not entry.is_directory:
            identity = entry.status.st_dev, entry.status.st_ino
            if identity in seen_hard_links:
                continue
            if entry.status.st_nlink > 1:
                seen_hard_links.add(identity)
            size += entry.status.st_blocks * _BYTES_PER_BLOCK
        inodes += 1
    return Amount(size, inodes)


def list_mounts(path: Path | str) -> list[str]:
    """Return the folders and files that are mounted at or below a path.

    A link has none, because deleting it leaves its target alone. The list is also empty on a system without /proc,
    where `walk_tree` recognises mounts by their device.
    """
    if os.path.islink(path) or not _MOUNT_TABLE.exists():
        return []

    prefix = os.path.join(os.path.realpath(path), "")
    mounts = []
    with _MOUNT_TABLE.open("rb") as table:
        for line in table:
            # The fifth field is the mount point, with blanks and backslashes in octal. See proc(5).
            escaped = os.fsdecode(line.split(b" ")[4])
            mount = _OCTAL_ESCAPE.sub(lambda match: chr(int(match[1], 8)), escaped)
            if f"{mount}/".startswith(prefix):
                mounts.append(mount)
    return mounts


def refuse_mounts(*paths: Path | str) -> None:
    """Raise OSError if something is mounted at or below one of the paths."""
    for path in paths:
        if mounts := list_mounts(path):
            raise OSError(errno.EBUSY, f"{path} was left as it is; first unmount {', '.join(mounts)}")


def delete_tree(path: Path | str) -> None:
    """Delete a directory with its contents, or a file or a link. Does nothing if it does not exist.

    Raises OSError before deleting anything if the directory is a mount or contains one. If something else cannot be
    deleted, OSError is raised after deleting the rest.
    """
    with suppress(FileNotFoundError):
        if stat.S_ISDIR(os.lstat(path).st_mode):
            empty_tree(path)
            os.rmdir(path)
        else:
            os.unlink(path)


def empty_tree(root: Path | str) -> None:
    """Delete the contents of a directory. Raises OSError like `delete_tree`."""
    refuse_mounts(root)
    first_error: OSError | None = None

    def remember_error(error: OSError) -> None:
        nonlocal first_error
        if first_error is None and not isinstance(error, FileNotFoundError):
            first_error = error

    for entry in walk_tree(root, remember_error):
        try:
            remove = os.rmdir if entry.is_directory else os.unlink
            remove(entry.name, dir_fd=entry.parent)
        except OSError as error:
            remember_error(error)
    if first_error:
        raise first_error


def _open_level(name: str, parent: int | None) -> _Level:
    descriptor = os.open(name, _AS_DIRECTORY, dir_fd=parent)
    with _closing_on_failure(descriptor):
        return _Level(name, os.fstat(descriptor), descriptor, os.listdir(descriptor))


def _descend(levels: list[_Level], name: str, mount: str) -> None:
    """Enter the subdirectory `name` of the current directory, unless the subdirectory is on another mount."""
    child = _open_level(name, levels[-1].descriptor)
    if _mount_of(child) != mount:
        _close(child)
        return

    levels.append(child)
    if len(levels) > _MAX_OPEN_LEVELS:
        _close(levels[-_MAX_OPEN_LEVELS - 1])  # only the deepest levels stay open


def _ascend(levels: list[_Level]) -> int:
    """Leave the current directory, and return a descriptor of its parent. A parent that was closed is reopened."""
    parent, child = levels[-2:]
    if parent.descriptor is None:
        parent.descriptor = os.open("..", _AS_DIRECTORY, dir_fd=child.descriptor)
        # Check that ".." is still the same parent. By moving the directory, a task could otherwise lead the walk out of
        # the tree.
        if not os.path.samestat(os.fstat(parent.descriptor), parent.status):
            raise OSError(f"the directory {child.name} was moved while it was being read")

    _close(levels.pop())
    return parent.descriptor


def _mount_of(level: _Level) -> str:
    """Return a value that identifies the mount on which a directory lies.

    The value is the kernel's mount id. The device number is only a fallback, because a bind mount can have the same
    device number as the directory around it.
    """
    with suppress(OSError), open(f"/proc/self/fdinfo/{level.descriptor}", encoding="ascii") as details:
        for line in details:
            if line.startswith("mnt_id:"):
                return line
    return str(level.status.st_dev)


def _close(level: _Level) -> None:
    if level.descriptor is not None:
        os.close(level.descriptor)
        level.descriptor = None


@contextmanager
def _closing_on_failure(descriptor: int) -> Iterator[None]:
    try:
        yield
    except BaseException:
        os.close(descriptor)
        raise
