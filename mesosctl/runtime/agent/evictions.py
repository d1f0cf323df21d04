"""Remembers the entries of the trash that were deleted early to free a disk, so that operators learn of the loss."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec import field

from mesosctl.runtime.agent.checkpoint import META
from mesosctl.runtime.agent.trash import Entry
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.protocol.resources import Resource

log = logging.getLogger(__name__)

EVICTED = f"{META}/volumes.evicted"
_MOST_KEPT = 100


class Eviction(msgspec.Struct, frozen=True):
    """Times are in seconds since the epoch."""

    entry: str = field(name="entry")
    volume: Resource = field(name="volume")
    deleted: float = field(name="deleted")
    expires: float = field(name="expires")
    """Until then the trash should have kept it, and somebody may look for it."""


class Evictions:
    """Its methods raise nothing: a note that cannot be written must not keep a disk full."""

    def __init__(self, work_dir: str, now: Callable[[], float]) -> None:
        self._file = Path(work_dir, EVICTED)
        self._now = now
        self._evictions: list[Eviction] = []
        with suppress(OSError, msgspec.MsgspecError):
            self._evictions = msgspec.json.decode(self._file.read_bytes(), type=list[Eviction])

    def current(self) -> list[Eviction]:
        """Return those that would still be in the trash, oldest first."""
        return [eviction for eviction in self._evictions if eviction.expires > self._now()]

    def note(self, entry: Entry) -> None:
        eviction = Eviction(entry.id, entry.record.volume, deleted=self._now(), expires=entry.record.expires)
        self._evictions = [*self.current(), eviction][-_MOST_KEPT:]
        try:
            write_durably(self._file, msgspec.json.encode(self._evictions))
        except OSError as error:
            log.warning("Cannot record that the entry %s of the trash was deleted early: %s", entry.id, error)
