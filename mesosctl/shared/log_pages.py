"""The pages in which an agent serves a task's stdout or stderr to Marathon and to clients.

A *log* is the current file together with its rotated files. Each of its bytes has a *position*, which a rotation does
not change. Positions start at 0, and those that no file covers stand for lost output. Times are microseconds since
1970.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

STREAMS = ("stdout", "stderr")
MAX_PAGE_BYTES = 2**19
END_OF_TIME = 10**17
MAX_ROTATED_FILES = 1000
MICROSECONDS = 10**6
PRECISION = 3 * MICROSECONDS
"""A time counts as known if it is off by no more than this. A busy agent's check of the logs can be that late."""


class Period(NamedTuple):
    """The times that a reader asks for, including both ends."""

    since: int = 0
    until: int = END_OF_TIME


class Mark(NamedTuple):
    """Says that the bytes from the previous mark up to the position `end` were written between two times."""

    end: int
    earliest: int = 0
    """0 if the time is unknown."""
    latest: int = 0

    def may_be_in(self, period: Period) -> bool:
        return not self.earliest or (self.earliest <= period.until and self.latest >= period.since)


class Extent(msgspec.Struct, frozen=True, rename="camel"):
    """The positions that one file of a log covers."""

    start: int
    end: int
    is_seamless: bool = True
    """False if the rotation before this file may have lost output."""


class LogPage(msgspec.Struct, frozen=True):
    """A piece of one file of a log."""

    files: tuple[Extent, ...] = (Extent(0, 0),)
    """All files of the log, oldest first."""
    position: int = 0
    """Where `data` starts. It is after the requested position if that output is lost."""
    data: bytes = b""
    marks: tuple[Mark, ...] = ()
    """The marks that cover `data`. The last one ends where the next page starts."""
    selected: tuple[int, int] | None = None
    """If a period was requested, the positions between which all of its output lies."""


def find_file(files: tuple[Extent, ...], position: int) -> tuple[int, int]:
    """Return the index of the file in which reading from `position` continues, and the position at which it does."""
    index = next((index for index, file in enumerate(files) if position < file.end), len(files) - 1)
    file = files[index]
    # A position beyond the end means that the task has truncated the file.
    return index, position if file.start <= position <= file.end else file.start


def name_file(stream: str, age: int) -> str:
    """Return the name of the current file (age 0) or of a rotated one."""
    return f"{stream}.{age}" if age else stream
