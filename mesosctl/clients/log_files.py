"""Fetches pages of a task's logs through Marathon, and makes pages from plain files where a server has none."""

import threading
import weakref
from collections.abc import Callable
from functools import partial
from itertools import accumulate, pairwise
from typing import NamedTuple, Protocol

from mesosctl.clients.answers import LogPart
from mesosctl.clients.errors import MarathonError
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.shared.log_pages import MAX_ROTATED_FILES, STREAMS, Extent, LogPage, Mark, Period, find_file, name_file

_HEAD_BYTES = 256
_AGENTS_LOCK = threading.Lock()
"""Held while an agent is asked in place of Marathon, because the agents' clients are not thread-safe."""


class FilePiece(NamedTuple):
    data: bytes
    next_offset: int
    file_size: int


_EMPTY = FilePiece(b"", 0, 0)


class LogFiles(Protocol):
    """The files of one task."""

    def read_page(self, name: str, position: int, length: int, period: Period | None) -> LogPage | None:
        """Return a page of a log, or None if the servers have no pages for it."""

    def read_file(self, name: str, offset: int, length: int) -> FilePiece:
        """Return a piece of a single file. A missing file counts as empty."""


class MarathonConnections:
    """Lets several threads read logs through Marathon at once, and keeps their connections for the next requests."""

    def __init__(self, marathon: MarathonClient) -> None:
        self._marathon = marathon
        self._owner = threading.current_thread()
        self._idle: list[MarathonClient] = []

    def log_part(self, id: str, task: str, file: str, **position: int) -> LogPart:
        if threading.current_thread() is self._owner:
            return self._marathon.log_part(id, task, file, **position)

        try:
            client = self._idle.pop()
        except IndexError:
            client = self._marathon.duplicate()
            weakref.finalize(self, client.close)
        try:
            return client.log_part(id, task, file, **position)
        finally:
            self._idle.append(client)


class MarathonFiles:
    """Reads a task's stdout and stderr through Marathon. It implements `LogFiles`.

    If Marathon refuses the first request, the files that `open_on_agent` returns are read instead. Marathon may refuse
    because it lacks the credentials that the agents require.
    """

    def __init__(
        self,
        marathon: MarathonClient | MarathonConnections,
        id: str,
        task: str,
        open_on_agent: Callable[[], LogFiles] | None = None,
    ) -> None:
        self._read = partial(marathon.log_part, id, task)
        self._open_on_agent = open_on_agent
        self._on_agent: LogFiles | None = None

    def read_page(self, name: str, position: int, length: int, period: Period | None) -> LogPage | None:
        if self._on_agent:
            with _AGENTS_LOCK:
                return self._on_agent.read_page(name, position, length, period)

        try:
            page = self._read(name, position=position, length=length, **(period._asdict() if period else {})).page
        except MarathonError as refusal:
            if self._open_on_agent is None:
                raise
            try:
                with _AGENTS_LOCK:
                    files = self._open_on_agent()
                    page = files.read_page(name, position, length, period)
            except MesosctlError:
                raise refusal from None
            self._on_agent = files

        # The first answer settles which server is asked from now on.
        self._open_on_agent = None
        return page

    def read_file(self, name: str, offset: int, length: int) -> FilePiece:
        if self._on_agent:
            with _AGENTS_LOCK:
                return self._on_agent.read_file(name, offset, length)
        part = self._read(name, offset=offset, length=length)
        return FilePiece(part.data.encode(), part.next_offset, part.size)


class UnindexedLog:
    """Makes pages without times, for Apache Mesos, and for files other than logs.

    Only this object knows their positions. It recognizes a rotated file by its first bytes. `after` is the position up
    to which the log has been read from an index, or 0.
    """

    def __init__(self, files: LogFiles, name: str, after: int) -> None:
        self._files = files
        self._name = name
        self._first_rotated = _EMPTY
        heads = self._read_heads()
        self._heads = heads[:1] if after else heads
        """The beginning of each file, newest first."""
        self._start = after + 1 if after or len(self._heads) > 1 else 0

    def read_page(self, position: int, length: int, attempts: int = 5) -> LogPage:
        extents = self._list_extents()
        number, position = find_file(extents, position)
        if not length:
            return LogPage(extents, position)

        age, start = len(extents) - 1 - number, extents[number].start
        piece = self._files.read_file(name_file(self._name, age), position - start, length)
        if self._detect_rotation(age, piece):
            if not attempts:
                raise MesosctlError(f"{self._name} is replaced faster than it can be read", fix="try again")
            self._follow_rotation(age, extents)
            return self.read_page(position, length, attempts - 1)

        marks = (Mark(start + piece.next_offset),) if piece.data else ()
        return LogPage(self._list_extents(), position, piece.data, marks)

    def _detect_rotation(self, age: int, piece: FilePiece) -> bool:
        """Return whether `piece` may be from another file than the known one. If not, note how far that has grown."""
        known = self._heads[age]
        if age:
            return self._read_rotated_head(age) != known
        # An empty file looks the same before and after a rotation.
        if not known.file_size and self._read_rotated_head(1) != self._first_rotated:
            return True

        head = self._files.read_file(self._name, 0, _HEAD_BYTES) if piece.file_size else _EMPTY
        if known.file_size <= piece.file_size <= head.file_size and head.data.startswith(known.data):
            self._heads[0] = head
            return False
        return True

    def _follow_rotation(self, age: int, extents: tuple[Extent, ...]) -> None:
        """Keep the positions if the file that was being read can be found again. Otherwise continue after a gap."""
        known, heads = self._heads[age], self._read_heads()
        for new_age, head in enumerate(heads):
            if new_age > age and 0 < known.file_size <= head.file_size and head.data.startswith(known.data):
                self._heads = heads[: len(self._heads) + new_age - age]
                older_bytes = sum(older.file_size for older in self._heads[new_age + 1 :])
                self._start = max(0, extents[-1 - age].start - older_bytes)
                return
        self._heads, self._start = heads[:1], extents[-1].end + 1

    def _read_heads(self) -> list[FilePiece]:
        heads = [self._files.read_file(self._name, 0, _HEAD_BYTES)]
        self._first_rotated = head = self._read_rotated_head(1)
        while head.file_size and len(heads) <= MAX_ROTATED_FILES:
            heads.append(head)
            head = self._read_rotated_head(len(heads))
        return heads

    def _read_rotated_head(self, age: int) -> FilePiece:
        if self._name in STREAMS:
            return self._files.read_file(name_file(self._name, age), 0, _HEAD_BYTES)
        return _EMPTY

    def _list_extents(self) -> tuple[Extent, ...]:
        borders = accumulate((head.file_size for head in reversed(self._heads)), initial=self._start)
        return tuple(Extent(start, end, is_seamless=start == self._start) for start, end in pairwise(borders))
