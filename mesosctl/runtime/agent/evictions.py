"""Records which volumes were deleted from the trash ahead of time, so that operators learn of the loss.

The agent keeps the data of a destroyed persistent volume in a trash for a while. If a disk fills up, the garbage
collector deletes entries of the trash before they expire. That is an "eviction".
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path

import msgspec
from msgspec import field

from mesosctl.runtime.agent.checkpoint import META, read_or_empty
from mesosctl.runtime.agent.trash import Entry
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.protocol.resources import Resource

log = logging.getLogger(__name__)

EVICTED = f"{META}/volumes.evicted"
_MAX_RECORDED_EVICTIONS = 100


class Eviction(msgspec.Struct, frozen=True):
    """One entry of the trash that was deleted early. Times are in seconds since the epoch."""

    entry: str = field(name="entry")
    """The id of the entry in the trash."""
    volume: Resource = field(name="volume")
    deleted: float = field(name="deleted")
    expires: float = field(name="expires")
    """When the entry would have expired. Until then, somebody may try to restore it."""


class Evictions:
    """The agent's list of recent evictions, which is stored in a file.

    The methods do not raise exceptions, because failing to write the list must not stop a full disk from being freed.
    """

    def __init__(self, work_dir: str, now: Callable[[], float]) -> None:
        self._file = Path(work_dir, EVICTED)
        self._now = now
        self._evictions = read_or_empty(self._file, list[Eviction])

    def list_current(self) -> list[Eviction]:
        """Return the evictions of entries that have not reached their expiry time yet, oldest first."""
        return [eviction for eviction in self._evictions if eviction.expires > self._now()]

    def record_eviction(self, entry: Entry) -> None:
        expires = entry.record.compute_expiry_without_claim(self._now())
        eviction = Eviction(entry.id, entry.record.volume, deleted=self._now(), expires=expires)
        self._evictions = [*self.list_current(), eviction][-_MAX_RECORDED_EVICTIONS:]
        try:
            write_durably(self._file, msgspec.json.encode(self._evictions))
        except OSError as error:
            log.warning("Cannot record that the entry %s of the trash was deleted early: %s", entry.id, error)
