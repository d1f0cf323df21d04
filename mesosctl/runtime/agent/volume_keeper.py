"""Creates, destroys and restores the persistent volumes of an agent, and decides how long the trash keeps data."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.checkpoint import META, NAME_BYTES, is_file_name
from mesosctl.runtime.agent.evictions import Evictions
from mesosctl.runtime.agent.garbage import Garbage, Kind
from mesosctl.runtime.agent.records import UnusableVolume
from mesosctl.runtime.agent.trash import Entry, EntryState, Trash
from mesosctl.runtime.agent.volumes import is_volume, is_whole_disk, persistence_id, volume_path
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.background import skip_on_failure
from mesosctl.runtime.protocol.resources import Resource

log = logging.getLogger(__name__)

CREATED = f"{META}/volumes.created"
"""When each volume was created, by its directory. Only shown to operators."""
_SWEEP_SECONDS = 5.0


class VolumeKeeper:
    """Methods raise OSError. Resources other than persistent volumes are ignored."""

    def __init__(self, work_dir: str, retention: float, now: Callable[[], float]) -> None:
        """`retention` is in seconds."""
        self.work_dir = work_dir
        self.retention = retention
        self.trash = Trash(work_dir, now)
        self.evictions = Evictions(work_dir, now)
        self.created: dict[str, float] = {}
        self._now = now
        with suppress(OSError, msgspec.MsgspecError):
            self.created = msgspec.json.decode(Path(work_dir, CREATED).read_bytes(), type=dict[str, float])

    def recover(self, checkpointed: Iterable[Resource]) -> None:
        """Finish what the previous agent began."""
        volumes = tuple(filter(is_volume, checkpointed))
        self.trash.settle(volumes)
        self.keep(volumes, volumes)

    def release(self, before: Iterable[Resource], now: Iterable[Resource]) -> None:
        """Note which volumes will be destroyed. Call this before the checkpoint forgets them."""
        known, staying = self._by_identity(before), self._by_identity(now)
        self.trash.settle(known.values())  # the last checkpoint may have failed
        for identity, volume in known.items():
            if identity not in staying and os.path.isdir(volume_path(self.work_dir, volume)):
                self.trash.announce(volume, self.retention)

    def prepare(self, before: Iterable[Resource], now: Iterable[Resource]) -> list[UnusableVolume]:
        """Create the directories of volumes, after `release`. Returns those for which that fails, and never raises."""
        known, unusable = self._by_identity(before), []
        for identity, volume in self._by_identity(now).items():
            try:
                self._create(volume, is_new=identity not in known)
            except (OSError, ValueError) as error:
                log.error("Setting the persistent volume %s aside: %s", persistence_id(volume), error)
                unusable.append(UnusableVolume(volume, str(error)))
        return unusable

    def _create(self, volume: Resource, *, is_new: bool) -> None:
        path = volume_path(self.work_dir, volume)
        if not is_whole_disk(volume) and not is_file_name(persistence_id(volume)):
            raise ValueError(f"its id must be a valid name of a directory, of at most {NAME_BYTES} bytes")
        if is_new and (entry := self.trash.in_the_way_of(volume)):
            raise ValueError(f"{path} holds the entry {entry.id} of the trash; restore or purge it")
        path.parent.mkdir(parents=True, exist_ok=True)
        if not (is_new and self.trash.claimed_for(volume)):  # those data become the directory
            path.mkdir(exist_ok=True)

    def keep(self, before: Iterable[Resource], now: Iterable[Resource]) -> None:
        """Move the released volumes to the trash, and give new ones the data that are claimed for them."""
        known, volumes = self._by_identity(before), self._by_identity(now)
        for entry in self.trash.entries(EntryState.MOVING):
            try:
                self.trash.move_in(entry)
            except OSError as error:
                entry.is_stuck = True
                log.error("The destroyed volume %s stays where it is until it expires: %s", entry.origin, error)
        with suppress(OSError):  # they expire anyway
            self.trash.abandon_receiving(volumes.values())
        for (path, _), volume in volumes.items():
            try:
                self.trash.hand_over(volume)
            except (OSError, ValueError) as error:
                log.error("Cannot prepare the persistent volume %s: %s", path, error)
            with suppress(OSError, ValueError):  # `prepare` reports it
                self._create(volume, is_new=False)
        if volumes.keys() != known.keys():
            self._note_creation(volumes.keys() - known.keys(), volumes)

    def restore(self, entry: Entry, volume: Resource) -> None:
        """Put an entry's data into a live volume on the same disk. What the volume holds goes to the trash."""
        self.trash.claim(entry, persistence_id(volume))
        retention = self.retention or entry.record.expires - entry.record.trashed
        try:
            self.trash.move_in(self.trash.announce(volume, retention))
            self.trash.hand_over(volume)
        finally:
            self.trash.settle((volume,))
            volume_path(self.work_dir, volume).mkdir(parents=True, exist_ok=True)

    async def run(self) -> None:
        """Sweep the trash regularly. Never returns."""
        while True:
            await self.sweep()
            await asyncio.sleep(_SWEEP_SECONDS)

    async def sweep(self) -> None:
        """Delete the entries that have expired. One that cannot be deleted is logged, and tried again next time."""
        for entry in self.trash.entries(EntryState.PURGING) + self.trash.overdue():
            # It may have been restored while an earlier one was being deleted.
            if entry in self.trash.entries(EntryState.PURGING) + self.trash.overdue():
                with skip_on_failure(log, f"delete {entry.path}"):
                    self.trash.condemn(entry)
                    await asyncio.to_thread(self.trash.erase, entry)

    async def places(self) -> set[Path]:
        return {_place(entry) for entry in self._on_shared_disks()}

    async def garbage(self, kind: Kind) -> list[Garbage]:
        return [
            Garbage(
                kind,
                entry.id,
                (_place(entry),),
                partial(self._give_up, entry, kind),
                entry.used,
                needs_full_disk=self.trash.is_young(entry),
            )
            for entry in self._on_shared_disks()
            if _kind(entry) is kind
        ]

    def _on_shared_disks(self) -> list[Entry]:
        """Nobody else writes to a MOUNT disk, so its trash is in nobody's way."""
        entries = self.trash.entries(EntryState.PURGING) + self.trash.disposable()
        return [entry for entry in entries if not entry.record.inside]

    async def _give_up(self, entry: Entry, kind: Kind) -> None:
        if entry not in self._on_shared_disks() or _kind(entry) is not kind:  # it was restored meanwhile
            return

        was_promised = entry.state is not EntryState.PURGING
        self.trash.condemn(entry)
        try:
            await asyncio.to_thread(self.trash.erase, entry)
        finally:
            if was_promised:  # only now is there room for the note
                self.evictions.note(entry)

    def _by_identity(self, resources: Iterable[Resource]) -> dict[tuple[Path, str], Resource]:
        """The directory alone does not identify a volume: all volumes of a MOUNT disk have the same."""
        return {
            (volume_path(self.work_dir, volume), persistence_id(volume)): volume
            for volume in resources
            if is_volume(volume)
        }

    def _note_creation(self, new: Iterable[tuple[Path, str]], live: Iterable[tuple[Path, str]]) -> None:
        times = self.created | {str(path): self._now() for path, _ in new}
        self.created = {str(path): times[str(path)] for path, _ in live if str(path) in times}
        with suppress(OSError):
            write_durably(Path(self.work_dir, CREATED), msgspec.json.encode(self.created))


def _kind(entry: Entry) -> Kind:
    if entry.state is EntryState.PURGING:  # it is given up already, so nothing is cheaper to lose
        return Kind.CACHED_FILE
    return Kind.WAITING_DATA if entry.record.claim else Kind.TRASH


def _place(entry: Entry) -> Path:
    """The folder `volumes` may have a file system of its own."""
    return (entry.origin if entry.is_stuck else entry.path).parent
