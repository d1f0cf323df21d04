"""Stores when a task wrote its output, and at which positions its files lie. `shared/log_pages.py` has the terms.

The index of the sandbox `runs/CONTAINER` is the folder `runs/.CONTAINER.index`. It is outside the sandbox and closed to
other users, and it holds no paths. The agent and the executor of a Docker container both write it, under a lock.
Nothing is synced, because a lost index only makes times unknown.
"""

from __future__ import annotations

import fcntl
import os
import struct
import time
import zlib
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import chain, islice, starmap
from pathlib import Path

import msgspec

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.sandbox_files import find_executor_sandbox
from mesosctl.shared.log_pages import Extent, Mark

MAX_MARKS = 2**18
"""Limits the times of one log to 6 MB. Beyond that, the older times become coarser."""
_MARK = struct.Struct("<3q")
_READ_BYTES = 512 * _MARK.size
_LOCK_POLL_SECONDS = 0.002


class Layout(msgspec.Struct):
    """The positions of a log's files."""

    start: int = 0
    """The position of the current file."""
    is_seamless: bool = True
    head: bytes = b""
    """The first bytes of the current file, which show whether somebody else has truncated it."""
    rotated: dict[int, Extent] = {}
    """The rotated files by their inodes, oldest first."""


def get_index_folder(sandbox: Path) -> Path:
    return sandbox.with_name(f".{sandbox.name}.index")


class LogIndex:
    """The index of one log. Its methods raise OSError."""

    def __init__(self, log: str) -> None:
        """`log` is the path of the current file, which may be in the sandbox of a nested container."""
        sandbox = find_executor_sandbox(os.path.dirname(log))
        relative_path = os.fsencode(log.removeprefix(sandbox))
        self.key = f"{os.path.basename(sandbox)}-{zlib.crc32(relative_path):08x}"
        self._folder = get_index_folder(Path(sandbox))
        self._layout = self._folder / f"{self.key}.layout"
        self._marks = self._folder / f"{self.key}.marks"

    @contextmanager
    def lock(self, timeout: float) -> Iterator[None]:
        """Keep others from rotating, indexing or reading the sandbox's logs."""
        if not os.access(self._folder, os.F_OK):
            self._folder.mkdir(0o700, exist_ok=True)
        deadline = time.monotonic() + timeout
        with _open(self._folder, os.O_RDONLY | os.O_DIRECTORY) as folder:
            while True:
                with suppress(BlockingIOError):
                    fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                if time.monotonic() > deadline:
                    raise TimeoutError(f"{self._folder} is still locked")
                time.sleep(_LOCK_POLL_SECONDS)
            yield

    def load_layout(self) -> Layout:
        try:
            return msgspec.json.decode(self._layout.read_bytes(), type=Layout)
        except (FileNotFoundError, msgspec.DecodeError):
            return Layout()

    def save_layout(self, layout: Layout) -> None:
        write_atomically(self._layout, msgspec.json.encode(layout), sync=False)

    def read_last_mark(self) -> Mark:
        with suppress(FileNotFoundError), _open(self._marks, os.O_RDONLY) as file:
            return _read_mark(file, _count_marks(file) - 1)
        return Mark(0)

    def iter_marks(self, position: int = 0) -> Iterator[Mark]:
        """Yield the marks that end after `position`."""
        with suppress(FileNotFoundError), _open(self._marks, os.O_RDONLY) as file:
            count = _count_marks(file)
            first = bisect_right(range(count), position, key=lambda number: _read_mark(file, number).end)
            size = count * _MARK.size
            for offset in range(first * _MARK.size, size, _READ_BYTES):
                yield from starmap(Mark, _MARK.iter_unpack(os.pread(file, min(_READ_BYTES, size - offset), offset)))

    def add_mark(self, mark: Mark) -> None:
        """Append a mark, unless its bytes have a time already."""
        with _open(self._marks, os.O_RDWR | os.O_CREAT) as file:
            count = _count_marks(file)
            if mark.end > _read_mark(file, count - 1).end:
                # This also overwrites half a mark that a full disk has left.
                os.pwrite(file, _MARK.pack(*mark), count * _MARK.size)
        if count + 1 >= MAX_MARKS:
            self._replace_marks(self._merge_older_marks())

    def forget_before(self, position: int) -> None:
        """Replace the marks of deleted output by a single one, which tells readers whether they miss something."""
        with _open(self._marks, os.O_RDONLY) as file:
            count = bisect_right(range(_count_marks(file)), position, key=lambda number: _read_mark(file, number).end)
            first, last = _read_mark(file, 0), _read_mark(file, count - 1)
        if count > 1:
            merged = Mark(last.end, first.earliest or 1, last.latest)
            self._replace_marks(chain([merged], self.iter_marks(position)))

    def _merge_older_marks(self) -> Iterator[Mark]:
        """Yield all marks, with those of the older half merged in pairs."""
        marks = self.iter_marks()
        for first, second in islice(zip(marks, marks, strict=False), MAX_MARKS // 4):
            yield Mark(second.end, min(first.earliest, second.earliest), max(first.latest, second.latest))
        yield from marks

    def _replace_marks(self, marks: Iterator[Mark]) -> None:
        temporary = self._marks.with_suffix(".new")
        with temporary.open("wb") as file:
            file.writelines(starmap(_MARK.pack, marks))
        temporary.replace(self._marks)


@contextmanager
def _open(path: Path, flags: int) -> Iterator[int]:
    descriptor = os.open(path, flags | os.O_NOFOLLOW, 0o600)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _count_marks(file: int) -> int:
    return os.fstat(file).st_size // _MARK.size


def _read_mark(file: int, number: int) -> Mark:
    data = os.pread(file, _MARK.size, number * _MARK.size) if number >= 0 else b""
    return Mark(*_MARK.unpack(data)) if len(data) == _MARK.size else Mark(0)
