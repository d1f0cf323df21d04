"""Notes every second how far each task has written its logs, rotates them, and serves them in pages.

`shared/log_pages.py` explains positions and marks, and `runtime/log_index.py` stores them.
"""

from __future__ import annotations

import asyncio
import logging
import os
import stat
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, suppress
from itertools import islice, product
from pathlib import Path

from mesosctl.runtime.agent.log_rotation import Limit, Rotation, rotate
from mesosctl.runtime.background import skip_on_failure
from mesosctl.runtime.log_index import Layout, LogIndex
from mesosctl.runtime.sandbox_files import directory_in_sandbox, open_in_sandbox
from mesosctl.shared.log_pages import (
    MAX_PAGE_BYTES,
    MAX_ROTATED_FILES,
    MICROSECONDS,
    PRECISION,
    STREAMS,
    Extent,
    LogPage,
    Mark,
    Period,
    find_file,
    name_file,
)

log = logging.getLogger(__name__)

_INTERVAL_SECONDS = 1.0
_LOCK_SECONDS = 10.0
_HEAD_BYTES = 64
_MAX_PAGE_MARKS = 4096
_UNKNOWN_LOSS = 2**32
"""How many positions are skipped after somebody else has cut a log. No reader can have got further than that."""


class LogKeeper:
    """Indexes and rotates the logs of all sandboxes. `limits` has no entry for a stream that is not rotated."""

    def __init__(self, limits: dict[str, Limit]) -> None:
        self._limits = limits
        self._ended: list[str] = []
        self._seen: dict[str, tuple[int, int]] = {}
        """The size and modification time of each log at the last check."""
        self._checked_at = 0
        """When the last complete check began. Whatever was written before has a mark."""
        self._unindexed: set[str] = set()
        """The keys of the indexes for which that is not true, because they could not be written."""

    async def run(self, list_sandboxes: Callable[[], list[str]]) -> None:
        """Check the sandboxes that are in use every second. Never returns."""
        while True:
            ended, self._ended = self._ended, []
            await asyncio.to_thread(self.check, list_sandboxes(), ended)
            await asyncio.sleep(_INTERVAL_SECONDS)

    def note_ended(self, sandboxes: Iterable[str]) -> None:
        """Have the next check index the last output of these sandboxes."""
        self._ended.extend(sandboxes)

    def check(self, active: list[str], ended: Iterable[str] = ()) -> None:
        """Index the logs that have changed, and rotate those of the `active` sandboxes if they are too large."""
        began_at = time.time_ns() // 1000
        seen = {}

        for sandbox, stream in product((*active, *ended), STREAMS):
            path = f"{sandbox}/{stream}"
            try:
                status = os.lstat(path)
            except OSError:
                continue

            seen[path] = status.st_size, status.st_mtime_ns
            if status.st_size and seen[path] != self._seen.get(path) and stat.S_ISREG(status.st_mode):
                limit = self._limits.get(stream)
                is_due = limit is not None and status.st_size >= limit.size and sandbox in active
                with skip_on_failure(log, f"index or rotate {path}"):
                    self._update(path, limit if is_due else None)

        self._seen, self._checked_at = seen, began_at

    def read_page(self, path: str, position: int, length: int, period: Period | None) -> LogPage:
        """Return a page of the log whose current file is `path`. This blocks. Raises OSError."""
        index = LogIndex(path)
        with ExitStack() as stack:
            try:
                stack.enter_context(index.lock(_LOCK_SECONDS))
            except OSError as error:
                # Logs are needed most when the disk is full or broken, and no index can be created.
                if isinstance(error, TimeoutError):
                    raise
            return self._examine(path, index).read_page(position, min(length, MAX_PAGE_BYTES), period)

    def _examine(self, path: str, index: LogIndex) -> _Log:
        return _Log(path, index, checked_at=0 if index.key in self._unindexed else self._checked_at)

    def _update(self, path: str, limit: Limit | None) -> None:
        index = LogIndex(path)
        try:
            with index.lock(_LOCK_SECONDS):
                task_log = self._examine(path, index)
                task_log.save()
                if limit and (rotation := rotate(Path(path), limit)):
                    task_log.record_rotation(rotation, limit.kept)
            self._unindexed.discard(index.key)
        except Exception:
            self._unindexed.add(index.key)
            # The disk may be full, and then the rotation must not wait for the index.
            if limit:
                rotate(Path(path), limit)
            raise


class _Log:
    """One log at one moment: its index, brought up to date with its files. Use it under the index's lock."""

    def __init__(self, path: str, index: LogIndex, checked_at: int) -> None:
        self._sandbox, self._stream = os.path.split(path)
        self._index = index
        self._stored = index.load_layout()
        self._last_mark = index.read_last_mark()

        status, head = self._read_file(age=0, offset=0, length=_HEAD_BYTES)
        self._layout = self._place_files(status.st_size, head)
        current = Extent(self._layout.start, self._layout.start + status.st_size, self._layout.is_seamless)
        self._files = (*self._layout.rotated.values(), current)
        self._new_mark = self._date_new_output(status.st_mtime_ns // 1000, checked_at)

    def save(self) -> None:
        if self._layout != self._stored:
            self._index.save_layout(self._layout)
        self._index.add_mark(self._new_mark)

    def record_rotation(self, rotation: Rotation, kept: int) -> None:
        before = self._layout
        start = before.start + rotation.removed
        inodes = list(self._list_rotated_sizes())
        rotated = {inode: before.rotated[inode] for inode in inodes if inode in before.rotated}
        if kept and inodes:
            rotated[inodes[-1]] = Extent(before.start + rotation.skipped, start, before.is_seamless)

        _, head = self._read_file(age=0, offset=0, length=_HEAD_BYTES)
        self._index.save_layout(Layout(start, rotation.is_seamless, head, rotated))
        self._index.forget_before(min((file.start for file in rotated.values()), default=start))

    def read_page(self, position: int, length: int, period: Period | None) -> LogPage:
        number, position = find_file(self._files, position)
        file = self._files[number]
        age = len(self._files) - 1 - number
        _, data = self._read_file(age, position - file.start, min(length, file.end - position))

        marks = []
        end = position + len(data)
        for mark in islice(self._iter_marks(position), _MAX_PAGE_MARKS if data else 0):
            marks.append(mark._replace(end=min(mark.end, end)))
            if mark.end >= end:
                break
        data = data[: marks[-1].end - position] if marks else b""
        return LogPage(self._files, position, data, tuple(marks), self._select(period) if period else None)

    def _select(self, period: Period) -> tuple[int, int]:
        """Return the positions around a period's output. All marks are read, as the clock may have been set back."""
        start = end = self._files[-1].end
        previous_end = 0
        for mark in self._iter_marks(0):
            if mark.may_be_in(period):
                start, end = min(start, previous_end), mark.end
            previous_end = mark.end
        return start, end

    def _iter_marks(self, position: int) -> Iterator[Mark]:
        yield from self._index.iter_marks(position)
        if self._new_mark.end > self._last_mark.end:
            yield self._new_mark

    def _place_files(self, size: int, head: bytes) -> Layout:
        """Return the positions of the files that exist now.

        The task may have truncated its log, or an older agent may have rotated it. Such files get unused positions.
        """
        stored = self._stored
        unused = first_unused = max(self._last_mark.end, stored.start) + _UNKNOWN_LOSS
        rotated: dict[int, Extent] = {}
        for inode, rotated_size in self._list_rotated_sizes().items():
            file = stored.rotated.get(inode)
            if file is None or file.end - file.start != rotated_size or unused > first_unused:
                file = Extent(unused, unused + rotated_size, is_seamless=False)
                unused = file.end
            rotated[inode] = file

        has_only_grown = head.startswith(stored.head) and stored.start + size >= self._last_mark.end
        if has_only_grown and rotated.items() <= stored.rotated.items():
            return Layout(stored.start, stored.is_seamless, head, rotated)
        return Layout(unused, is_seamless=False, head=head, rotated=rotated)

    def _date_new_output(self, modified_at: int, checked_at: int) -> Mark:
        """Return the mark for the output that the index does not cover yet."""
        end = self._files[-1].end
        latest = max(1, min(modified_at, time.time_ns() // 1000))
        if not self._layout.rotated.items() <= self._stored.rotated.items():
            return Mark(end, 0, latest)

        # A file's time lags a little behind the clock. If it is much older than the last check, that check missed it.
        was_watched = latest >= checked_at - MICROSECONDS
        earliest = max(self._last_mark.latest, checked_at if was_watched else 0)
        is_precise = latest - earliest <= PRECISION
        return Mark(end, latest if is_precise else earliest, latest)

    def _list_rotated_sizes(self) -> dict[int, int]:
        """Return the sizes of the rotated files by their inodes, oldest first."""
        sizes = {}
        with directory_in_sandbox(self._sandbox) as folder, suppress(FileNotFoundError):
            for age in range(1, MAX_ROTATED_FILES + 1):
                status = os.lstat(folder / name_file(self._stream, age))
                if not stat.S_ISREG(status.st_mode) or status.st_ino in sizes:
                    break
                sizes[status.st_ino] = status.st_size
        return dict(reversed(sizes.items()))

    def _read_file(self, age: int, offset: int, length: int) -> tuple[os.stat_result, bytes]:
        file = open_in_sandbox(self._sandbox, name_file(self._stream, age), os.O_RDONLY)
        try:
            return os.fstat(file), os.pread(file, length, offset)
        finally:
            os.close(file)
