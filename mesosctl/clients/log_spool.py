"""Keeps pages of logs in a temporary file, so that a page which was searched need not be fetched again."""

import os
import threading
from collections.abc import Callable
from typing import BinaryIO
lazy import tempfile

from msgspec.structs import replace

from mesosctl.shared.log_pages import LogPage

MAX_SPOOLED_BYTES = 2**28


class PageSpool:
    """A file without a name, which all readers of one command share. It is thread-safe."""

    def __init__(self) -> None:
        self._file: BinaryIO | None = None
        self._size = 0
        self._lock = threading.Lock()

    def keep(self, page: LogPage) -> Callable[[], LogPage] | None:
        """Store a page, and return a function that loads it. Return None if the spool or the disk is full."""
        with self._lock:
            offset, length = self._size, len(page.data)
            if offset + length > MAX_SPOOLED_BYTES:
                return None
            try:
                self._file = self._file or tempfile.TemporaryFile()  # noqa: SIM115 (`close` closes it)
                descriptor = self._file.fileno()
                if os.pwrite(descriptor, page.data, offset) < length:
                    return None
            except OSError:
                return None
            self._size += length

        without_data = replace(page, data=b"")
        return lambda: replace(without_data, data=os.pread(descriptor, length, offset))

    def close(self) -> None:
        """Free the disk space. No page may be loaded afterwards."""
        if self._file:
            self._file.close()
