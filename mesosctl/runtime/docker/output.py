"""Copies a container's output to the task's log files, also across restarts of the Docker engine.

The output normally comes from `docker attach`, which passes on every byte at once, but has no memory. After a restart
of the engine it comes from `docker logs`, whose timestamps tell which lines have been copied already.

The log's index gets the time at which the engine has sent each piece, or else that timestamp. So the times do not
depend on the log driver or on a running agent, and they outlast the container.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections import Counter, deque
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass

from mesosctl.runtime.atomic_files import write_fully
from mesosctl.runtime.docker.engine import STDERR, STDOUT, Engine, EngineAway, EngineError, LogEntry
from mesosctl.runtime.log_index import LogIndex
from mesosctl.shared.log_pages import Mark

_RETRY_SECONDS = 1.0
_LOCK_SECONDS = 2.0
_MARK_INTERVAL_NS = 10**8
_TAIL_BYTES = 1024
"""How much of the copied output is kept, to find the same place in Docker's log."""
_OVERLAP_NS = 10 * 10**9
"""How long before the last copied output the reading of Docker's log begins."""
_MAX_OVERLAP_ENTRIES = 20_000
_LOGGING_DELAY_NS = 10**9
"""The engine may timestamp a line this much later than it has sent the line to `docker attach`."""


@dataclass
class _Progress:
    """How far stdout or stderr has been copied."""

    tail: bytes = b""
    """The last bytes from `docker attach`."""
    time_ns: int = 0
    """When `tail` arrived or, once Docker's log is in use, the timestamp of the last copied entry."""
    entries: int = 0
    """How many entries with that timestamp were copied. The parts of a long line share one timestamp."""


class OutputCopier:
    """Writes the stdout and stderr of one container to those of this process."""

    def __init__(self, engine: Engine, name: str, *, tty: bool, sandbox: str = "") -> None:
        """`sandbox` is the folder of the files that this process writes to. Without it, no times are recorded."""
        files = {STDOUT: "stdout", STDERR: "stderr"} if sandbox else {}
        self._indexes = {stream: LogIndex(f"{sandbox}/{file}") for stream, file in files.items()}
        self._write_times: dict[int, tuple[int, int]] = {}
        """For each stream, the time of the last mark, and of the last unmarked output after it or else 0."""
        self._engine = engine
        self._name = name
        self._tty = tty
        self._progress = {STDOUT: _Progress(), STDERR: _Progress()}
        self._detached_ns: int | None = None
        """When `docker attach` ended. None once Docker's log has been copied up to that time."""

    async def copy_attached(self, ready: Callable[[], None]) -> None:
        """Copy the output until the container or the engine exits. `ready` is called once the stream is open."""
        is_attached = False

        def note_attached() -> None:
            nonlocal is_attached
            is_attached = True
            ready()

        try:
            async for stream, chunk in self._engine.output(self._name, tty=self._tty, ready=note_attached):
                self._write(stream, chunk, time.time_ns())
                if progress := self._progress.get(stream):
                    progress.tail = (progress.tail + chunk[-_TAIL_BYTES:])[-_TAIL_BYTES:]
                    progress.time_ns = time.time_ns()
        finally:
            if is_attached:
                self._detached_ns = time.time_ns()

    async def resume_after(self, attachment: asyncio.Task[None]) -> None:
        """Wait for the task that runs `copy_attached`, and then continue where it has ended, until cancelled."""
        with suppress(EngineError):
            await attachment

        while True:
            try:
                await self.copy_log(follow=True)
            except EngineAway:
                pass
            except EngineError:
                # The log is damaged, or its driver keeps none. New output can still be copied.
                with suppress(EngineError):
                    await self.copy_attached(lambda: None)
            await asyncio.sleep(_RETRY_SECONDS)

    async def copy_log(self, *, follow: bool) -> None:
        """Copy the entries of Docker's log that have not been copied yet. Raises EngineError."""
        if self._detached_ns is not None:
            await self._copy_undelivered(self._detached_ns)
            self._detached_ns = None

        repeated = Counter[int]()
        caught_up: set[int] = set()
        previous = None
        async for entry in self._engine.read_log(self._name, tty=self._tty, since_ns=self._since_ns, follow=follow):
            # Docker 20.10 may send a line again when it rotates the log.
            if entry == previous and entry.text.endswith(b"\n"):
                continue
            previous = entry

            progress = self._progress[entry.stream]
            has_same_time = entry.time_ns == progress.time_ns
            # Timestamps are compared only up to the first new entry, because the clock may be set back later.
            if entry.stream not in caught_up:
                repeated[entry.stream] += has_same_time
                if entry.time_ns < progress.time_ns or (has_same_time and repeated[entry.stream] <= progress.entries):
                    continue
                caught_up.add(entry.stream)

            self._write(entry.stream, entry.text, entry.time_ns)
            progress.entries = progress.entries + 1 if has_same_time else 1
            progress.time_ns = entry.time_ns

    @property
    def _since_ns(self) -> int:
        return max(0, *(progress.time_ns - _OVERLAP_NS for progress in self._progress.values()))

    async def _copy_undelivered(self, detached_ns: int) -> None:
        """Copy what the engine has logged before `docker attach` ended, but has not sent any more."""
        logged = {stream: deque[LogEntry](maxlen=_MAX_OVERLAP_ENTRIES) for stream in self._progress}
        async for entry in self._engine.read_log(self._name, tty=self._tty, since_ns=self._since_ns, follow=False):
            if entry.time_ns < detached_ns:
                logged[entry.stream].append(entry)

        for stream, entries in logged.items():
            if text := _find_undelivered(entries, self._progress[stream]):
                self._write(stream, text, entries[-1].time_ns)
            self._progress[stream] = _Progress(time_ns=detached_ns)

    def _write(self, descriptor: int, data: bytes, time_ns: int) -> None:
        """Append to a log, and record the time. Neither a full disk nor a broken index may stop the task."""
        index = self._indexes.get(descriptor)
        with ExitStack() as stack, suppress(OSError):
            try:
                if index:
                    stack.enter_context(index.lock(_LOCK_SECONDS))
            except OSError:
                index = None

            write_fully(descriptor, data)
            if index:
                self._record_time(index, descriptor, len(data), time_ns)

    def _record_time(self, index: LogIndex, descriptor: int, length: int, time_ns: int) -> None:
        """Record the time of the last `length` bytes, unless they closely follow the last mark.

        The agent dates unmarked output by the file's time, so older lines from Docker's log always need their mark.
        """
        marked_ns, previous_ns = self._write_times.get(descriptor, (0, 0))
        if marked_ns <= time_ns <= time.time_ns() < marked_ns + _MARK_INTERVAL_NS:
            self._write_times[descriptor] = marked_ns, time_ns
            return

        end = index.load_layout().start + os.fstat(descriptor).st_size
        if previous_ns:
            index.add_mark(Mark(end - length, previous_ns // 1000, previous_ns // 1000))
        index.add_mark(Mark(end, time_ns // 1000, time_ns // 1000))
        self._write_times[descriptor] = time_ns, 0


def _find_undelivered(entries: Sequence[LogEntry], progress: _Progress) -> bytes:
    """Return the text of `entries` that follows what `docker attach` has delivered."""
    late = b"".join(entry.text for entry in entries if entry.time_ns > progress.time_ns + _LOGGING_DELAY_NS)
    text = b"".join(entry.text for entry in entries)
    if progress.tail and progress.tail in text:
        return text.rpartition(progress.tail)[2]

    # If the container writes little, the entries begin within the tail.
    lines = progress.tail.splitlines(keepends=True)
    for first in range(len(lines)):
        overlap = b"".join(lines[first:])
        if overlap.endswith(b"\n") and len(text) < 2 * _TAIL_BYTES and text.startswith(overlap):
            return text.removeprefix(overlap)

    # The tail is older than the entries, or the engine has exited before logging it.
    return late
