"""Reads the files, and the standard input, that users hand to mesosctl, and holds the table of their limits.

Every such input is read here, so none can fill the memory. `file_structure.py` enforces the limits on the nesting and
the counts of JSON and YAML. Each limit is well above what Marathon accepts: 1 MiB for a definition, a million values in
a request, and 20,000 apps.
"""

import codecs
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import BinaryIO, NamedTuple

from mesosctl.errors import UsageError
from mesosctl.support.text import NotUtf8Error, decode_text

KIB, MIB, GIB = 2**10, 2**20, 2**30
STDIN = "-"
"""The source that stands for standard input. A `Path` of this name is an ordinary file."""


class UnreadableFile(UsageError):
    """A user's file is missing, is not text, or exceeds a limit. A caller may put `reason` into its own message."""

    def __init__(self, reason: str, name: str, *, position: tuple[int, ...] = (), fix: str | None = None) -> None:
        super().__init__(f"cannot be read: {reason}", where=":".join(map(str, (name, *position))), fix=fix)
        self.reason = reason
        self.position = position
        """The line, and perhaps the column, if the reason has a place in the text."""


class LimitExceeded(UnreadableFile):
    """A user's file exceeds a limit, which `reason` names."""


class SizeLimit(NamedTuple):
    """The most bytes that one kind of input may have."""

    subject: str
    size: int
    fix: str = "check that it is the right file"

    def check(self, size: int, name: str) -> None:
        """Raise LimitExceeded if the input `name`, which has `size` bytes, is too large."""
        if size > self.size:
            unit, symbol = next(pair for pair in ((GIB, "GiB"), (MIB, "MiB"), (KIB, "KiB")) if self.size >= pair[0])
            reason = f"it is larger than {self.size // unit} {symbol}, the limit for {self.subject}"
            raise LimitExceeded(reason, name, fix=self.fix)


SECRET = SizeLimit("a password or a secret", 64 * KIB)
KEYS = SizeLimit("keys and certificates", 16 * MIB)
SETTINGS = SizeLimit("a file with settings", 16 * MIB)
DEFINITIONS = SizeLimit("a file with definitions", 16 * MIB, "split it into several files")
FOLDER = SizeLimit("a folder with definitions", 128 * MIB, "apply its subfolders one by one")
KNOWN_HOSTS = SizeLimit("a known_hosts file", 64 * MIB)
REQUEST_BODY = SizeLimit("the body of a request", 32 * MIB)
BUNDLE_INDEX = SizeLimit("a bundle's manifest and tar headers", 32 * MIB)
BACKUP = SizeLimit("a backup without its volumes", 2 * GIB)
"""The cipher cannot write more than this."""
LOG_LINE = SizeLimit("one line of a log", 128 * MIB)

MAX_DEPTH = 40
"""The most levels of JSON or YAML, and of folders with definitions."""
MAX_VALUES = 2_000_000
"""The most keys and values of one file, including those that aliases stand for."""
MAX_ITEMS = 50_000
"""The most items of one list, entries of one mapping, or documents of one file."""
MAX_EXPANDED_LENGTH = 32 * MIB
"""The most characters that a file's aliases, or its variables, may expand to."""
MAX_FILES = 25_000
"""The most files with definitions below a folder."""
MAX_HOSTS = 10_000
"""The most hosts in a range or a list of an inventory."""

_MAX_UNCOUNTED_BYTES = len(codecs.BOM_UTF8 + b"\r\n")


def name_source(source: Path | str) -> str:
    """Return the name of a file, or of standard input, for messages."""
    return "standard input" if source == STDIN else str(source)


def read_bytes(source: Path | str, limit: SizeLimit) -> bytes:
    """Return the content of a file, or of standard input. Raises UnreadableFile."""
    with open_source(source) as file:
        return read_stream(file, name_source(source), limit)


def read_text(source: Path | str, limit: SizeLimit) -> str:
    """Return the text of a file, or of standard input, with Unix line ends. Raises UnreadableFile."""
    return decode(read_bytes(source, limit), name_source(source)).replace("\r\n", "\n").replace("\r", "\n")


def read_lines(path: Path, limit: SizeLimit) -> Iterator[bytes]:
    """Yield the lines of a file of any size. `limit` applies to each line. Raises UnreadableFile."""
    with open_source(path) as file:
        while line := file.readline(limit.size + 1):
            limit.check(len(line), str(path))
            yield line


def read_stream(file: BinaryIO, name: str, limit: SizeLimit) -> bytes:
    """Return the rest of an open file. Raises LimitExceeded.

    A byte-order mark and a final line end do not count, because an editor or a shell may have added them.
    """
    data = file.read(limit.size + _MAX_UNCOUNTED_BYTES + 1)
    if len(data) > limit.size:
        limit.check(len(data.removeprefix(codecs.BOM_UTF8).removesuffix(b"\n").removesuffix(b"\r")), name)
    return data


def decode(data: bytes, name: str) -> str:
    """Return the content of the file `name` as text, with its own line ends. Raises UnreadableFile."""
    try:
        return decode_text(data)
    except NotUtf8Error as error:
        raise UnreadableFile(str(error), name, position=(error.line,)) from None


@contextmanager
def open_source(source: Path | str) -> Iterator[BinaryIO]:
    """Open a file, or standard input. An OSError, also of the `with` block, becomes UnreadableFile."""
    if "\0" in str(source):
        raise UnreadableFile("not a path", str(source))
    if source == STDIN and sys.stdin is None:
        raise UnreadableFile("it is closed", name_source(source))

    try:
        with nullcontext(sys.stdin.buffer) if source == STDIN else open(source, "rb") as file:
            yield file
    except OSError as error:
        raise UnreadableFile(error.strerror or str(error), name_source(source)) from error


class LimitedReader:
    """An open file for a library, such as tarfile, that reads as much as the file's own headers say.

    The bytes that are read count against the limit, and those that are skipped do not.
    """

    def __init__(self, file: BinaryIO, name: str, limit: SizeLimit) -> None:
        self._file = file
        self._name = name
        self._limit = limit
        self._count = 0

    def read(self, size: int) -> bytes:
        allowed = self._limit.size - self._count + 1
        data = self._file.read(size if 0 <= size < allowed else allowed)
        self._count += len(data)
        self._limit.check(self._count, self._name)
        return data

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return self._file.seek(offset, whence)

    def tell(self) -> int:
        return self._file.tell()

    def seekable(self) -> bool:
        return self._file.seekable()
