"""Creates, destroys and restores the persistent volumes of an agent.

The data of a destroyed volume is moved to the trash (`trash.py`). This module deletes an entry when it expires, or when
the agent's garbage collector needs the space.

When the master changes the volumes, the agent takes the following steps. Each method gets the agent's resources from
`before` and `after` the change. This order lets a restarted agent finish an interrupted change.

1. `record_destroyed` records which volumes will be destroyed.
2. `prepare` creates the new volumes.
3. The agent writes the new resources to its checkpoint.
4. `finish_changes` moves the data into and out of the trash.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.checkpoint import META, NAME_BYTES, is_file_name, read_or_empty
from mesosctl.runtime.agent.evictions import Evictions
from mesosctl.runtime.agent.garbage import Garbage, Kind
from mesosctl.runtime.agent.records import UnusableVolume
from mesosctl.runtime.agent.trash import Entry, EntryState, Trash
from mesosctl.runtime.agent.volumes import is_volume, is_whole_disk, persistence_id, volume_path
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.background import skip_on_failure
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.shared.durable_folders import make_folder
from mesosctl.shared.marathon_model.answers.set_aside import FOLDER_MISSING

log = logging.getLogger(__name__)

CREATION_TIMES_FILE = f"{META}/volumes.created"
"""The file that maps each volume's directory to its creation time. The times are only shown to operators."""
_SWEEP_SECONDS = 5.0


class VolumeKeeper:
    """Manages the directories of an agent's volumes, and the agent's trash.

    The methods raise OSError, unless their docstring says otherwise. They accept resources of any kind, and ignore the
    resources that are not persistent volumes.
    """

    def __init__(self, work_dir: str, retention: float, now: Callable[[], float]) -> None:
        """`retention` is how many seconds the trash keeps the data of a destroyed volume."""
        self.work_dir = work_dir
        self.retention = retention
        self.trash = Trash(work_dir, now)
        self.evictions = Evictions(work_dir, now)
        self.created = read_or_empty(Path(work_dir, CREATION_TIMES_FILE), dict[str, float])
        self._now = now

    def recover(self, checkpointed: Iterable[Resource]) -> None:
        """Finish any change that the previous agent process left incomplete."""
        volumes = tuple(filter(is_volume, checkpointed))
        self.trash.repair_records(volumes)
        self.finish_changes(volumes, volumes)

    def record_destroyed(self, before: Iterable[Resource], after: Iterable[Resource]) -> None:
        """Record which volumes are about to be destroyed. Call this before they are removed from the checkpoint."""
        old_volumes, new_volumes = self._index_volumes(before), self._index_volumes(after)
        # During an earlier change, step 1 may have succeeded and step 3 failed. The trash then has entries for volumes
        # that were never destroyed. Remove those entries.
        self.trash.repair_records(old_volumes.values())
        for identity, volume in old_volumes.items():
            if identity not in new_volumes and os.path.isdir(volume_path(self.work_dir, volume)):
                self.trash.record_destruction(volume, self.retention)

    def prepare(self, before: Iterable[Resource], after: Iterable[Resource]) -> list[UnusableVolume]:
        """Create the directories of the new volumes, and return the volumes that could not be created or are lost.

        Call this after `record_destroyed`. This method raises no exception.
        """
        old_volumes = self._index_volumes(before)
        unusable: list[UnusableVolume] = []
        for identity, volume in self._index_volumes(after).items():
            try:
                self._create(volume, is_new=identity not in old_volumes)
            except (OSError, ValueError) as error:
                log.error("Setting the persistent volume %s aside: %s", persistence_id(volume), error)
                unusable.append(UnusableVolume(volume, str(error)))
        return unusable

    def _create(self, volume: Resource, *, is_new: bool) -> None:
        """Create the directory of a new volume, or check that of an old one. Raises ValueError if it is unusable."""
        path = volume_path(self.work_dir, volume)
        if not is_whole_disk(volume) and not is_file_name(persistence_id(volume)):
            raise ValueError(f"its id must be a valid name of a directory, of at most {NAME_BYTES} bytes")
        if is_new and (entry := self.trash.find_blocking_entry(volume)):
            raise ValueError(f"{path} holds the entry {entry.id} of the trash; restore or purge it")

        # An empty directory in the place of a lost one would let the task start without its data.
        if not (is_new or path.is_dir()):
            raise ValueError(f"{FOLDER_MISSING}: {path}")

        make_folder(path.parent)
        # If a new volume matches the claim of an entry, `finish_changes` will rename the entry's directory to `path`.
        # In that case `path` must not be created here.
        if not (is_new and self.trash.find_claimed_entry(volume)):
            make_folder(path)

    def finish_changes(self, before: Iterable[Resource], after: Iterable[Resource]) -> None:
        """Move the destroyed volumes to the trash, and restore claimed entries into the matching new volumes.

        Failures are only logged, so that one volume does not hold up the others.
        """
        old_volumes, volumes = self._index_volumes(before), self._index_volumes(after)
        for entry in self.trash.list_entries(EntryState.MOVING):
            try:
                self.trash.move_to_trash(entry)
            except OSError as error:
                entry.is_stuck = True
                log.error("The destroyed volume %s stays where it is until it expires: %s", entry.origin, error)

        # Drop the unfinished imports of data into volumes that no longer exist. A failure is harmless here, because
        # such imports expire anyway.
        with suppress(OSError):
            self.trash.abandon_imports(volumes.values())

        for (path, id), volume in volumes.items():
            try:
                self.trash.restore_claimed_data(volume)
            except (OSError, ValueError) as error:
                log.error("Cannot prepare the persistent volume %s: %s", path, error)
            # An error is not logged here, because `prepare` reports it.
            with suppress(OSError, ValueError):
                self._create(volume, is_new=(path, id) not in old_volumes)

        if volumes.keys() != old_volumes.keys():
            self._record_creation_times(volumes.keys() - old_volumes.keys(), volumes)

    def restore(self, entry: Entry, volume: Resource) -> None:
        """Put an entry's data into an existing volume on the same disk. The volume's old data is moved to the trash."""
        self.trash.claim(entry, persistence_id(volume))
        # The volume's old data is kept even if the agent's retention is 0. In that case the old data gets the same
        # lifetime that the restored entry had.
        retention = self.retention or entry.record.expires - entry.record.trashed
        try:
            self.trash.move_to_trash(self.trash.record_destruction(volume, retention))
            self.trash.restore_claimed_data(volume)
        finally:
            self.trash.repair_records((volume,))
            volume_path(self.work_dir, volume).mkdir(parents=True, exist_ok=True)

    async def run(self) -> None:
        """Sweep the trash regularly. Never returns."""
        while True:
            await self.sweep()
            await asyncio.sleep(_SWEEP_SECONDS)

    async def sweep(self) -> None:
        """Delete the expired entries of the trash. If an entry cannot be deleted, the next sweep tries again."""
        for entry in self.trash.list_entries(EntryState.PURGING) + self.trash.list_expired():
            # Check again, because the entry may have been restored while this loop waited for the previous deletion.
            if entry in self.trash.list_entries(EntryState.PURGING) + self.trash.list_expired():
                with skip_on_failure(log, f"delete {entry.path}"):
                    self.trash.mark_for_deletion(entry)
                    await asyncio.to_thread(self.trash.erase, entry)

    async def list_places(self) -> set[Path]:
        """Return the folders that hold trash, so that the garbage collector can watch the free space there."""
        return {_get_parent_folder(entry) for entry in self._list_entries_on_shared_disks()}

    async def list_garbage(self, kind: Kind) -> list[Garbage]:
        """Return the entries of one `kind` that the garbage collector may delete when a disk fills up.

        An entry that is less than a day old may be deleted only if the disk is completely full.
        """
        return [
            Garbage(
                kind,
                entry.id,
                (_get_parent_folder(entry),),
                partial(self._evict, entry, kind),
                entry.measure_size,
                needs_full_disk=self.trash.is_young(entry),
            )
            for entry in self._list_entries_on_shared_disks()
            if _get_garbage_kind(entry) is kind
        ]

    def _list_entries_on_shared_disks(self) -> list[Entry]:
        """Return the deletable entries on disks that other volumes or tasks write to as well.

        An entry on a MOUNT disk (`record.is_inside_volume`) is left out. A MOUNT disk belongs to a single volume, so
        nobody else would benefit from the freed space.
        """
        entries = self.trash.list_entries(EntryState.PURGING) + self.trash.list_disposable()
        return [entry for entry in entries if not entry.record.is_inside_volume]

    async def _evict(self, entry: Entry, kind: Kind) -> None:
        """Delete an entry before it expires, because the garbage collector needs the space.

        The deletion is recorded in `evictions`, so that operators can see why the entry is gone.
        """
        # The entry may have been restored or claimed since it was listed.
        if entry not in self._list_entries_on_shared_disks() or _get_garbage_kind(entry) is not kind:
            return

        was_restorable = entry.state is not EntryState.PURGING
        self.trash.mark_for_deletion(entry)
        try:
            await asyncio.to_thread(self.trash.erase, entry)
        finally:
            # Record the deletion last, because a full disk has no room for the record until the data is gone.
            if was_restorable:
                self.evictions.record_eviction(entry)

    def _index_volumes(self, resources: Iterable[Resource]) -> dict[tuple[Path, str], Resource]:
        """Return the volumes among the resources, keyed by their directory and persistence id.

        The directory alone does not identify a volume. A volume on a MOUNT disk occupies the whole disk, so every
        volume that is ever created there has the same directory.
        """
        return {
            (volume_path(self.work_dir, volume), persistence_id(volume)): volume
            for volume in resources
            if is_volume(volume)
        }

    def _record_creation_times(self, new: Iterable[tuple[Path, str]], existing: Iterable[tuple[Path, str]]) -> None:
        """Store the current time for the `new` volumes. Forget the times of volumes that are not in `existing`."""
        times = self.created | {str(path): self._now() for path, _ in new}
        self.created = {str(path): times[str(path)] for path, _ in existing if str(path) in times}
        with suppress(OSError):
            write_durably(Path(self.work_dir, CREATION_TIMES_FILE), msgspec.json.encode(self.created))


def _get_garbage_kind(entry: Entry) -> Kind:
    """Return the kind of garbage that an entry is. The collector deletes the least valuable kinds first."""
    # An entry that is already marked for deletion is worthless, so it gets the least valuable kind.
    if entry.state is EntryState.PURGING:
        return Kind.CACHED_FILE
    return Kind.WAITING_DATA if entry.record.claim else Kind.TRASH


def _get_parent_folder(entry: Entry) -> Path:
    """Return the folder that holds an entry's data. The garbage collector watches this folder's file system.

    Watching the root of the disk would not be enough, because the folder `volumes` may be a separate file system. If
    the entry is stuck, its data could not be moved to the trash, and is still in the volume's directory (`origin`).
    """
    return (entry.origin if entry.is_stuck else entry.path).parent
