"""Reads one log of a task page by page, like `tail -f`, and reports whatever is missing from it.

`shared/log_pages.py` explains positions and marks. A reader holds one page and one unfinished line at a time.
"""

import codecs
import math
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import NamedTuple

from mesosctl.clients.log_files import LogFiles, UnindexedLog
from mesosctl.clients.log_spool import PageSpool
from mesosctl.shared.log_pages import MAX_PAGE_BYTES, LogPage, Mark, Period, find_file

MAX_LINE_CHARACTERS = 2**20
MIN_PAGE_BYTES = 2**15

ROTATED_AWAY = "the log was rotated or truncated, and any earlier lines are no longer kept"
GAP = "lines are missing here, because the log was rotated or truncated before they were read"
SEAM = "lines may be missing or repeated where the log was rotated"
LONG_LINE = "a line of more than 1 MB is shown in several parts"


class LogText(NamedTuple):
    """Output that was written at one time, or a note about the output at that place."""

    text: str
    mark: Mark
    is_note: bool = False


class LogReader:
    """Reads a log from its beginning, or from where `seek` has moved it. Its methods raise MesosctlError.

    Only lines that may be in `period` are read. A line has the time of its last byte. With `whole_lines`, an unfinished
    line is held back until it is complete, or until `finish` is called.
    """

    def __init__(self, files: LogFiles, name: str, period: Period | None = None, *, whole_lines: bool = True) -> None:
        self.page_bytes = MAX_PAGE_BYTES
        self._files = files
        self._name = name
        self._period = period
        self._whole_lines = whole_lines
        self._unindexed: UnindexedLog | None = None
        self._searched_page: LogPage | None = None
        """The page that `seek` has read last. Reading usually begins with it."""
        self._spooled_pages: dict[int, Callable[[], LogPage]] = {}
        """Loads the other pages that `seek` has read, by their positions."""

        self._position = 0
        self._wanted_from = 0
        """The position before which no output is in the period."""
        self._stop: int | None = None
        """The position at which the next call of `read` stops, if `seek` has chosen one."""
        self._is_stopped_early = False
        self._lines_to_skip = 0
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._unfinished = LogText("", Mark(0))

    def seek(self, count: int | None, max_bytes: float = math.inf, spool: PageSpool | None = None) -> None:
        """Move to the last `count` lines of the period, or to its first line if `count` is None.

        The search gives up after about `max_bytes`, without a note. With `spool`, the next call of `read` does not
        fetch again what was searched.
        """
        page = self._fetch(0, 0, self._period)
        log_end = page.files[-1].end
        self._wanted_from, end = page.selected or (0, log_end)
        self._stop, self._is_stopped_early = end, end < log_end
        if count == 0:
            self._position = end
            return

        # Go back until a line break has been seen that precedes all wanted lines.
        found = 0
        for start, stop in self._step_backwards(page, self._wanted_from if count is None else end):
            has_left_period = False
            for data, mark in self._read_range(start, stop, spool):
                if self._is_wanted(mark):
                    has_unfinished_line = mark.end == log_end and not data.endswith(b"\n")
                    found += data.count(b"\n") + has_unfinished_line
                has_left_period |= mark.end <= self._wanted_from and b"\n" in data
            surplus = 0 if count is None else max(0, found - count)
            if surplus or has_left_period or end - start >= max_bytes:
                self._position, self._lines_to_skip = start, surplus
                self._wanted_from = max(self._wanted_from, start + 1)
                return

    def read(self) -> Iterator[LogText]:
        """Yield the output up to the log's present end, even if the task writes faster than this reads."""
        stop, self._stop = self._stop, None
        self._is_stopped_early &= stop is not None
        searched, self._searched_page = self._searched_page, None
        spooled, self._spooled_pages = self._spooled_pages, {}

        while stop is None or self._position < stop:
            # The searched pages begin after the position if the log has lost its beginning.
            position = self._position
            if searched:
                position = max(position, find_file(searched.files, position)[1])

            if searched and searched.position == position:
                page = searched
            elif position in spooled:
                page = spooled.pop(position)()
            else:
                length = self.page_bytes if stop is None else min(self.page_bytes, stop - self._position)
                page = self._fetch(self._position, length)
            stop = page.files[-1].end if stop is None else stop

            yield from self._report_loss(page)
            self._position = page.marks[-1].end if page.marks else page.position
            for data, mark in _split_at_marks(page):
                yield from self._consume(data, mark)
            if not page.marks:
                break

    def finish(self) -> Iterator[LogText]:
        """Yield the unfinished last line, if there is one. Call this when the task has ended, or reading does."""
        if not self._is_stopped_early:
            yield from self._flush()

    def _fetch(self, position: int, length: int, period: Period | None = None) -> LogPage:
        if self._unindexed is None:
            if page := self._files.read_page(self._name, position, length, period):
                return page
            self._unindexed = UnindexedLog(self._files, self._name, after=self._position)
        return self._unindexed.read_page(position, length)

    def _is_wanted(self, mark: Mark) -> bool:
        return self._period is None or mark.may_be_in(self._period)

    def _step_backwards(self, page: LogPage, end: int) -> Iterator[tuple[int, int]]:
        """Yield growing ranges of positions from `end` back to the oldest byte. Each range is within one file."""
        step = MIN_PAGE_BYTES
        for file in reversed(page.files):
            end = min(end, file.end)
            while end > file.start:
                start = max(file.start, end - step)
                yield start, end
                end, step = start, min(4 * step, self.page_bytes)

    def _read_range(self, start: int, end: int, spool: PageSpool | None) -> Iterator[tuple[bytes, Mark]]:
        while start < end:
            page = self._fetch(start, end - start)
            if page.position != start or not page.marks:
                return
            if spool and self._searched_page and (load := spool.keep(self._searched_page)):
                self._spooled_pages[self._searched_page.position] = load
            self._searched_page = page
            yield from _split_at_marks(page)
            start = page.marks[-1].end

    def _report_loss(self, page: LogPage) -> Iterator[LogText]:
        """Yield a note if wanted output is missing between the last page and this one."""
        mark = page.marks[0] if page.marks else self._unfinished.mark
        is_wanted = page.position >= self._wanted_from
        if page.position != self._position:
            yield from self._flush()
            self._lines_to_skip = 0
            if is_wanted or page.position < self._position:
                yield LogText(GAP if self._position else ROTATED_AWAY, mark, is_note=True)

        is_at_seam = any(file.start == page.position and not file.is_seamless for file in page.files)
        if is_at_seam and is_wanted and self._position and page.marks:
            yield LogText(SEAM, mark, is_note=True)

    def _consume(self, data: bytes, mark: Mark) -> Iterator[LogText]:
        """Yield the wanted text that `data` completes."""
        text = self._unfinished.text + self._decoder.decode(data)
        if self._lines_to_skip and self._is_wanted(mark):
            *skipped, text = text.split("\n", self._lines_to_skip)
            self._lines_to_skip -= len(skipped)
        if self._lines_to_skip:
            text = ""

        complete = text.rfind("\n") + 1 if self._whole_lines else len(text)
        if len(text) - complete > MAX_LINE_CHARACTERS:
            yield LogText(LONG_LINE, mark, is_note=True)
            text, complete = f"{text}\n", len(text) + 1
        self._unfinished = LogText(text[complete:], mark)
        if complete and self._is_wanted(mark):
            yield LogText(text[:complete], mark)

    def _flush(self) -> Iterator[LogText]:
        text, mark = self._unfinished.text + self._decoder.decode(b"", final=True), self._unfinished.mark
        self._unfinished = LogText("", mark)
        if text and self._is_wanted(mark):
            yield LogText(f"{text}\n" if self._whole_lines else text, mark)


def list_lines(*texts: Iterable[LogText]) -> list[str]:
    """Return the lines that a reader has yielded, without its notes."""
    return "".join(item.text for item in chain(*texts) if not item.is_note).split("\n")[:-1]


def _split_at_marks(page: LogPage) -> Iterator[tuple[bytes, Mark]]:
    start: int | None = 0
    for mark in page.marks:
        # The data of an unindexed log is longer than its positions if Marathon has replaced invalid UTF-8.
        end = None if mark is page.marks[-1] else mark.end - page.position
        yield page.data[start:end], mark
        start = end
