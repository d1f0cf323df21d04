"""The file in the sandbox through which the fetcher process tells the agent how far it has got.

The file is written only if fetching takes a while, and is deleted before the task starts.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress

import msgspec

from mesosctl.runtime.download_progress import Phase, Progress
from mesosctl.runtime.sandbox_files import open_in_sandbox

FILE_NAME = ".mesos-fetcher-progress"
_WRITE_SECONDS = 0.5
_FILE_BYTES = 256
"""Every write is padded to this size, so that it replaces the whole content."""


class ProgressWriter:
    """Counts the bytes of all URIs of one plan, and writes the counts into the working directory."""

    def __init__(self) -> None:
        self._received = self._total = self._unpacked = 0
        self._written_at = time.monotonic()

    def begin_file(self, size: int | None) -> None:
        self._total = 0 if size is None else self._received + size

    def add_received(self, size: int) -> None:
        self._received += size
        self._write(Phase.RECEIVING)

    def add_unpacked(self, size: int) -> None:
        self._unpacked += size
        self._write(Phase.UNPACKING)

    def close(self) -> None:
        with suppress(OSError):
            os.unlink(FILE_NAME)

    def _write(self, phase: Phase) -> None:
        if time.monotonic() - self._written_at < _WRITE_SECONDS:
            return
        self._written_at = time.monotonic()

        content = msgspec.json.encode(Progress(phase, self._received, self._total, self._unpacked))
        # If the disk is full, the download itself fails with a better message.
        with suppress(OSError):
            descriptor = os.open(FILE_NAME, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_NONBLOCK, 0o644)
            with os.fdopen(descriptor, "wb") as file:
                file.write(content.ljust(_FILE_BYTES))


def read_progress(sandbox: str) -> Progress:
    """Return the progress of the fetcher process that is running in a sandbox."""
    with (
        suppress(OSError, msgspec.MsgspecError),
        os.fdopen(open_in_sandbox(sandbox, FILE_NAME, os.O_RDONLY), "rb") as file,
    ):
        return msgspec.json.decode(file.read(_FILE_BYTES), type=Progress)
    return Progress(Phase.CONNECTING)
