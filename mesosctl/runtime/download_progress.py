"""How far the download of an image or a file has got, as the Docker client and the fetcher measure it."""

from __future__ import annotations

from enum import StrEnum

import msgspec

_MB = 2**20


class Phase(StrEnum):
    QUEUED = "queued"
    """It waits for other downloads on the same agent."""
    CONNECTING = "connecting"
    """The server has not answered yet."""
    RECEIVING = "receiving"
    UNPACKING = "unpacking"
    """All data have arrived."""


class Progress(msgspec.Struct, frozen=True):
    phase: Phase = Phase.QUEUED
    received_bytes: int = 0
    total_bytes: int = 0
    """The size as far as it is known, or 0. Docker tells the size of a layer only when its download begins."""
    unpacked_bytes: int = 0

    def describe(self) -> str:
        """Return a text such as `12 of 80 MB`."""
        if self.phase is Phase.QUEUED:
            return "waiting for other downloads"
        if self.phase is Phase.CONNECTING:
            return "waiting for the server"
        if self.phase is Phase.UNPACKING:
            return "unpacking"
        total = f" of {_format_megabytes(self.total_bytes)}" if self.total_bytes else ""
        return f"{_format_megabytes(self.received_bytes)}{total} MB"


def _format_megabytes(size: int) -> str:
    return f"{size / _MB:.0f}" if size >= 10 * _MB else f"{size / _MB:.1f}"
