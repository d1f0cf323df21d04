"""Key-value storage for the registry, the state that a Mesos master must keep across restarts and failovers.

The keys and values mean nothing to this module. `Storage` is the interface. A single master uses `FileStorage`, tests
use `MemoryStorage`, and masters that elect a leader use ZooKeeper (see `registry_zookeeper`).
"""

from __future__ import annotations

import asyncio
import fcntl
import logging
import os
import zlib
from collections.abc import Mapping
from pathlib import Path
from typing import BinaryIO, Protocol

import msgspec

from mesosctl.runtime.stored_data import UnknownFormatError
from mesosctl.shared.durable_folders import sync_folder

Changes = Mapping[str, bytes | None]
"""The new value for each key. None deletes the key."""

MAX_VALUE_BYTES = 512 * 1024
"""The size limit for a value. ZooKeeper accepts no message above 1 MB."""


class DeposedError(Exception):
    """Another master has taken over the registry. The change was not made, and never will be."""


class TooLargeError(OSError):
    """A value is too large for the storage."""


class Storage(Protocol):
    """The interface of a storage.

    Only one master uses a storage, and makes only one call at a time. It calls `take_over` once, and then `apply` any
    number of times.
    """

    async def take_over(self) -> dict[str, bytes]:
        """Lock out all earlier masters, and return all stored values.

        Raises OSError and KazooException. If the data have an unknown format, UnknownFormatError is raised before
        anything is changed.
        """
        ...

    async def apply(self, changes: Changes) -> None:
        """Store changes durably. Each value changes completely or not at all.

        Raises DeposedError, TooLargeError, and OSError if writing fails.
        """
        ...

    async def close(self) -> None: ...


class MemoryStorage:
    """Keeps values in memory, and loses them when the program ends."""

    def __init__(self) -> None:
        self._values: dict[str, bytes] = {}

    async def take_over(self) -> dict[str, bytes]:
        return dict(self._values)

    async def apply(self, changes: Changes) -> None:
        apply_changes(self._values, changes)

    async def close(self) -> None:
        pass


def apply_changes(values: dict[str, bytes], changes: Changes) -> None:
    for key, value in changes.items():
        if value is None:
            values.pop(key, None)
        else:
            values[key] = value


log = logging.getLogger(__name__)

FILE_NAME = "registry"
COMPACT_ABOVE_BYTES = 1 << 20

_FORMAT_MARKER_START = b'{"format":'
"""The beginning of a format marker, a line that states the version of the file's format.

This release of mesosctl never writes a marker. A future release that changes the format will put a marker on the first
line, so that this release refuses the file instead of misreading it. An ordinary line cannot be mistaken for a marker,
because the JSON values in an ordinary line are strings.
"""
_encode = msgspec.json.Encoder().encode
_decode = msgspec.json.Decoder(dict[str, bytes | None]).decode


class FileStorage:
    """Stores the registry in an append-only file, which is synced to disk after each change.

    Each line has a checksum and a JSON object. The object maps keys to base64 values, or to null for a deletion. A
    crash may leave an incomplete last line. That line is removed, which is safe because `apply` never reported success
    for it.

    When most of the file is outdated, a compacted file is written and renamed over the old file.
    """

    def __init__(self, work_dir: str) -> None:
        self._path = Path(work_dir, FILE_NAME)
        self._file: BinaryIO | None = None
        self._lock: BinaryIO | None = None
        self._values: dict[str, bytes] = {}
        self._compact_above = COMPACT_ABOVE_BYTES

    async def take_over(self) -> dict[str, bytes]:
        """Lock the file, and return all values.

        Raises UnknownFormatError, and OSError if the file cannot be read, is damaged, or is in use by another master.
        """
        return await asyncio.to_thread(self._open)

    async def apply(self, changes: Changes) -> None:
        await asyncio.to_thread(self._append, changes)

    async def close(self) -> None:
        for file in (self._file, self._lock):
            if file:
                file.close()

    def _open(self) -> dict[str, bytes]:
        """Take the lock, load the values, and open the file for appending. Return a copy of the values."""
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._lock = self._path.with_suffix(".lock").open("wb")
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise OSError(f"Another program keeps its registry in {self._path}") from None

        complete_length = self._read()
        self._file = self._path.open("ab")
        if self._file.tell() > complete_length:
            log.warning(
                "Discarding %d bytes of an unfinished change in %s", self._file.tell() - complete_length, self._path
            )
            self._file.truncate(complete_length)
        self._sync(self._file)
        sync_folder(self._path.parent)
        return dict(self._values)

    def _read(self) -> int:
        """Load all complete lines into memory, and return the offset in the file at which they end."""
        content = self._path.read_bytes() if self._path.exists() else b""
        first_line = content.partition(b"\n")[0]
        _checksum, _, marker = first_line.partition(b" ")
        if marker.startswith(_FORMAT_MARKER_START):
            raise UnknownFormatError(str(self._path), marker)

        complete_length = 0
        while (end := content.find(b"\n", complete_length)) >= 0:
            changes = _parse_line(content[complete_length:end])
            if changes is None:
                # A crash can only damage the last line. If more lines follow, the damage has another cause.
                if content.find(b"\n", end + 1) >= 0:
                    raise OSError(f"The registry {self._path} is damaged at byte {complete_length}")
                break
            apply_changes(self._values, changes)
            complete_length = end + 1
        return complete_length

    def _append(self, changes: Changes) -> None:
        assert self._file is not None  # `take_over` has opened it
        apply_changes(self._values, changes)
        self._file.write(_encode_line(changes))
        self._sync(self._file)
        if self._file.tell() > self._compact_above:
            self._compact()
            # Compact again only when the file has more than doubled.
            self._compact_above = COMPACT_ABOVE_BYTES + 2 * self._file.tell()

    def _compact(self) -> None:
        """Replace the file with a new file that has only the current values."""
        assert self._file is not None
        new_path = self._path.with_suffix(".new")
        new_file = new_path.open("wb")
        for key, value in self._values.items():
            new_file.write(_encode_line({key: value}))
        self._sync(new_file)
        new_path.rename(self._path)
        sync_folder(self._path.parent)
        self._file.close()
        self._file = new_file

    def _sync(self, file: BinaryIO) -> None:
        file.flush()
        os.fsync(file.fileno())


def _encode_line(changes: Changes) -> bytes:
    body = _encode(changes)
    return b"%08x %b\n" % (zlib.crc32(body), body)


def _parse_line(line: bytes) -> Changes | None:
    """Return the changes in a line, or None if its checksum is wrong."""
    checksum, _, body = line.partition(b" ")
    if checksum != b"%08x" % zlib.crc32(body):
        return None
    return _decode(body)
