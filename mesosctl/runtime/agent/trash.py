"""The agent's trash, which keeps the data of destroyed persistent volumes for a while, so that it can be restored.

The trash has one "entry" for each destroyed volume. An entry consists of a small record file and the volume's data. The
data stays on the disk where the volume was.

    WORK_DIR/volumes/trash/ID.STATE     the record; the suffix is the `EntryState`
    DISK/volumes/trash/ID/              the data; DISK is the agent's work directory, or the root of a PATH disk
    MOUNT/.trash-ID/                    the data on a MOUNT disk, where it has to stay inside the volume's directory

Data is only renamed, never copied. The record is written before each step, so that a restarted agent can finish any
step that a crash has interrupted.

To restore data, an operator gives the entry a "claim", which is the prefix of a volume's id (its persistence id). If
the claim is `db#data#`, the next volume on that disk with an id such as `db#data#1` starts with the entry's data. On a
MOUNT disk that holds trash, a volume can be created only if its id matches the claim.

The trash also serves to import data from another host. The data is first written into a new entry, which only the
agent's user can reach. When the data is complete, the entry is restored like any other entry.

Deleting takes two steps: `mark_for_deletion` makes an entry unusable, and `erase` frees its space. `purge` does both.
`discard_entry` also deletes an entry, but spares the data in the volume's directory.

`volume_keeper.py` decides when each of these steps happens.
"""

from __future__ import annotations

import logging
import os
import secrets
import shutil
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

import msgspec
from msgspec import field

from mesosctl.runtime.agent.reserve import Reserve
from mesosctl.runtime.agent.volumes import disk_root, is_whole_disk, persistence_id, volume_path
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.shared.disk_space import YOUNG_TRASH_SECONDS, Amount
from mesosctl.shared.durable_folders import sync_folder
from mesosctl.shared.trees import delete_tree, measure_tree, refuse_mounts

log = logging.getLogger(__name__)

TRASH = "volumes/trash"
_INSIDE_PREFIX = ".trash-"
_RECEIVING_SECONDS = 7 * 86400.0
"""How long imported data may take to arrive. After this time, the entry for an import expires.

If the agent is configured to keep no trash, `VolumeKeeper.restore` gives the data that an import replaces the same
lifetime.
"""


class EntryState(StrEnum):
    MOVING = "moving"
    """The volume is being destroyed. Some or all of its data is still in the volume's directory."""
    KEPT = "kept"
    """The data is complete in the trash, and can be restored."""
    RESTORING = "restoring"
    """The data is being moved back into a volume on a MOUNT disk, file by file."""
    PURGING = "purging"
    """The entry is being deleted, so its data may be incomplete."""
    RECEIVING = "receiving"
    """Data for the volume is being written into the entry, and may be incomplete."""


class TrashRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """The stored part of an entry. Times are in seconds since the epoch."""

    volume: Resource = field(name="volume")
    trashed: float = field(name="trashed")
    expires: float = field(name="expires")
    """When the entry is deleted, unless it has a claim.

    This time is fixed when the volume is destroyed. Lowering `--volume_retention` later does not affect existing
    entries.
    """
    is_inside_volume: bool = field(name="inside", default=False)
    """Whether the data stays in a hidden folder inside the volume's directory.

    That is necessary if the volume was a whole file system, such as a MOUNT disk.
    """
    claim: str = field(name="claim", default="")
    """The prefix of the persistence id of the volume that should get this data. Empty if there is no claim."""

    def compute_expiry_without_claim(self, now: float) -> float:
        """Return when the entry expires if its claim ends now. That is at least a day away, to let operators react."""
        return max(self.expires, now + YOUNG_TRASH_SECONDS) if self.claim else self.expires


@dataclass(eq=False)
class Entry:
    """One destroyed volume in the trash, or one import in progress."""

    id: str
    record: TrashRecord
    state: EntryState
    origin: Path
    """The directory of the volume."""
    path: Path
    """The directory of the data in the trash."""
    disk: Path
    """The root of the disk that holds the data."""
    is_stuck: bool = False
    """Whether the volume is destroyed, but its data could not be moved and is still in `origin`."""
    _used: Amount | None = None
    """The cached result of `measure_size`."""

    @property
    def inbox(self) -> Path:
        """The directory into which imported data is written.

        The import may give the inbox any owner and mode. So the inbox must lie in a private folder that keeps other
        users out. Normally the inbox is `path`, and lies in the private folder `volumes/trash`. A MOUNT disk has no
        such folder. There, `path` is the private folder, and the inbox is a subfolder of `path`.
        """
        return self.path / self.path.name if self.record.is_inside_volume else self.path

    def measure_size(self) -> Amount:
        """Return the space that the data takes up, or zero if it cannot be read.

        The result is cached once the entry is in the state KEPT, because its data no longer changes then.
        """
        if self._used is not None:
            return self._used
        is_kept = self.state is EntryState.KEPT
        try:
            amount = measure_tree(self.path if is_kept else self.origin.resolve())
        except OSError:
            return Amount()
        self._used = amount if is_kept else None
        return amount


class Trash:
    """The trash on all disks of an agent. The methods raise OSError. Only `erase` may be called from another thread."""

    def __init__(self, work_dir: str, now: Callable[[], float]) -> None:
        self._work_dir = work_dir
        self._records_folder = Path(work_dir, TRASH)
        self._now = now
        self._reserve = Reserve(work_dir)
        self._erasing = threading.Lock()
        self._entries = {entry.id: entry for entry in self._read_entries()}

    def list_entries(self, *states: EntryState) -> list[Entry]:
        """Return the entries in these states, in the order in which to delete them.

        Entries without a claim come before entries with a claim. Within each group, the oldest entry comes first.
        """
        selected = (entry for entry in list(self._entries.values()) if entry.state in states)
        return sorted(selected, key=lambda entry: (bool(entry.record.claim), entry.record.trashed))

    def list_disposable(self) -> list[Entry]:
        """Return the entries that may be deleted to free space.

        An entry in the state MOVING is normally left out, because its volume may turn out not to be destroyed after
        all. But an entry with `is_stuck` is included, because its volume is known to be destroyed.
        """
        return [
            entry
            for entry in self.list_entries(EntryState.MOVING, EntryState.KEPT)
            if entry.state is EntryState.KEPT or entry.is_stuck
        ]

    def is_young(self, entry: Entry) -> bool:
        """Check whether an entry is so new that operators may not have noticed the loss of its volume yet."""
        return self._now() - entry.record.trashed < YOUNG_TRASH_SECONDS

    def record_destruction(self, volume: Resource, retention: float) -> Entry:
        """Record that a volume is about to be destroyed. Its data stays in place until `move_to_trash` is called."""
        return self._add(volume, retention, EntryState.MOVING)

    def begin_import(self, volume: Resource) -> Entry:
        """Create an entry that will receive imported data for an existing volume.

        The caller writes the data into the entry's `inbox`. An unfinished import for the same volume is abandoned.
        """
        for earlier in self.list_entries(EntryState.RECEIVING):
            if earlier.origin == volume_path(self._work_dir, volume):
                self.mark_for_deletion(earlier)

        entry = self._add(volume, _RECEIVING_SECONDS, EntryState.RECEIVING)
        entry.inbox.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        entry.inbox.mkdir()
        _copy_owner_and_mode(entry.origin, entry.inbox)
        return entry

    def complete_import(self, entry: Entry) -> None:
        """Mark an import as complete, so that its entry can be restored."""
        if entry.record.is_inside_volume:
            _move_content(entry.inbox, _require_trash_folder(entry.path))
            _copy_owner_and_mode(entry.inbox, entry.origin)
            delete_tree(entry.inbox)
        self._change_state(entry, EntryState.KEPT)

    def abandon_imports(self, existing_volumes: Iterable[Resource]) -> None:
        """Abandon the imports whose volume no longer exists. `existing_volumes` are the agent's current volumes."""
        existing_ids = {persistence_id(volume) for volume in existing_volumes}
        for entry in self.list_entries(EntryState.RECEIVING):
            if persistence_id(entry.record.volume) not in existing_ids:
                self.mark_for_deletion(entry)

    def _add(self, volume: Resource, retention: float, state: EntryState) -> Entry:
        now = self._now()
        origin = volume_path(self._work_dir, volume)
        is_file_system = is_whole_disk(volume) or origin.is_mount()
        record = TrashRecord(volume, trashed=now, expires=now + retention, is_inside_volume=is_file_system)
        entry = self._make_entry(secrets.token_hex(4), record, state)
        self._save(entry)
        self._entries[entry.id] = entry
        return entry

    def discard_entry(self, entry: Entry) -> None:
        """Delete an entry, but leave the directory of its volume as it is."""
        self._change_state(entry, EntryState.PURGING)
        self.erase(entry)

    def move_to_trash(self, entry: Entry) -> None:
        """Move the data of a destroyed volume to the trash.

        If the volume has no data, or the entry has already expired, the volume and the entry are deleted instead.
        """
        if self._has_expired(entry) or not (has_data(entry.origin) or has_data(entry.path)):
            self.purge(entry)
            return

        log.info("Moving the persistent volume %s to %s", entry.origin, entry.path)
        if entry.record.is_inside_volume:
            entry.path.mkdir(mode=0o700, exist_ok=True)
            _move_content(entry.origin, _require_trash_folder(entry.path))
        elif entry.origin.exists():
            entry.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            _rename(entry.origin, entry.path)
        self._change_state(entry, EntryState.KEPT)

    def claim(self, entry: Entry, prefix: str) -> None:
        """Reserve the entry's data for the next volume on the same disk whose id begins with `prefix`.

        Only one entry on each disk may have a given claim. So the same claim is removed from any other entry on the
        disk. An entry with a claim does not expire.
        """
        for other in self.list_entries(EntryState.KEPT):
            if other is not entry and (other.disk, other.record.claim) == (entry.disk, prefix):
                self._update_record(other, claim="", expires=other.record.compute_expiry_without_claim(self._now()))
        self._update_record(entry, claim=prefix, expires=entry.record.expires)

    def _has_expired(self, entry: Entry) -> bool:
        return entry.record.expires <= self._now() and not entry.record.claim

    def find_claimed_entry(self, volume: Resource) -> Entry | None:
        """Return the entry whose data this volume should start with, or None.

        The entry must have a matching claim and be on the volume's disk, and the volume must not have data of its own
        yet. If several entries match, the entry with the longest claim is returned.
        """
        path, disk = volume_path(self._work_dir, volume), disk_root(self._work_dir, volume)
        claimed: list[Entry] = []
        for entry in self.list_entries(EntryState.KEPT, EntryState.RESTORING):
            record = entry.record
            if not (record.claim and persistence_id(volume).startswith(record.claim)):
                continue
            is_on_same_disk = entry.origin == path if record.is_inside_volume else entry.disk == disk
            if not (is_on_same_disk and entry.path.exists()):
                continue
            # An interrupted restore is continued, although the volume already has some of the data.
            if entry.state is EntryState.RESTORING:
                claimed.append(entry)
                continue
            volume_has_own_data = has_data(path) if record.is_inside_volume else path.exists()
            if not volume_has_own_data:
                claimed.append(entry)

        return max(claimed, key=lambda entry: len(entry.record.claim), default=None)

    def find_blocking_entry(self, volume: Resource) -> Entry | None:
        """Return the entry that prevents a new volume from being created, or None.

        An entry is in the way if its data lies in the new volume's directory, and is not claimed for this volume.
        """
        path, claimed = volume_path(self._work_dir, volume), self.find_claimed_entry(volume)
        return next(
            (entry for entry in self._list_entries_in_place() if entry.origin == path and entry is not claimed), None
        )

    def list_occupied_disks(self) -> set[Path]:
        """Return the MOUNT disks that hold trash, and that the master therefore should not offer to frameworks.

        A disk whose entry has a claim is left out. Such a disk must be offered, so that a framework can create the
        volume that will get the data.
        """
        return {
            entry.disk for entry in self.list_disposable() if entry.record.is_inside_volume and not entry.record.claim
        }

    def _list_entries_in_place(self) -> list[Entry]:
        """Return the entries that have not expired, and whose data is still within the directory of their volume."""
        moving = [
            entry for entry in self.list_entries(EntryState.MOVING) if has_data(entry.origin) or has_data(entry.path)
        ]
        inside = [entry for entry in self.list_entries(EntryState.KEPT) if entry.record.is_inside_volume]
        return [entry for entry in moving + inside if not self._has_expired(entry)]

    def restore_claimed_data(self, volume: Resource) -> None:
        """If an entry is claimed for this volume, move the entry's data into the volume.

        Also delete any expired or half-deleted entry whose data still lies in the volume's directory, so that the new
        volume does not contain old data.
        """
        if claimed := self.find_claimed_entry(volume):
            self._move_into_volume(claimed, volume_path(self._work_dir, volume))

        for entry in self.list_entries(*EntryState):
            is_due_for_deletion = entry.state is EntryState.PURGING or self._has_expired(entry)
            is_in_origin = entry.record.is_inside_volume or entry.state is EntryState.MOVING
            if is_due_for_deletion and is_in_origin and entry.origin == volume_path(self._work_dir, volume):
                self.purge(entry)

    def repair_records(self, existing_volumes: Iterable[Resource]) -> None:
        """Correct the records that an interrupted step has left behind.

        `existing_volumes` are the volumes that exist according to the state that the agent has stored on disk.
        """
        existing_paths = {volume_path(self._work_dir, volume) for volume in existing_volumes}
        for entry in self.list_entries(EntryState.MOVING):
            if entry.origin not in existing_paths:
                continue
            # The entry says that the volume is being destroyed, but a volume exists in that directory.
            if entry.path.exists() and not entry.record.is_inside_volume:
                # Before `VolumeKeeper.restore` fills an existing volume, it moves the volume's old data to the trash.
                # That data has arrived, so keep it.
                self._change_state(entry, EntryState.KEPT)
            else:
                # The volume was not destroyed after all. Or an agent of an older release, which has no trash, has given
                # the disk to a new volume.
                self.discard_entry(entry)

        for entry in self.list_entries(EntryState.KEPT):
            # Forget an entry whose data is gone. But keep the entry if the trash folder is missing too, because the
            # disk may just not be mounted.
            if not entry.record.is_inside_volume and entry.path.parent.exists() and not entry.path.exists():
                self.discard_entry(entry)

    def mark_for_deletion(self, entry: Entry) -> None:
        """Mark an entry for deletion, after which it cannot be restored. `erase` then frees its space.

        Data that is still in the directory of a destroyed volume is deleted at once. Raises OSError if something
        is mounted in the data, and the entry then stays whole.
        """
        if entry.state is EntryState.MOVING and os.path.isdir(entry.origin):
            log.info("Removing the persistent volume %s", entry.origin)
            # The root of a file system cannot be deleted, so it is only emptied. Trash folders in it are kept.
            paths = _list_content(entry.origin) if entry.record.is_inside_volume else [entry.origin]
            refuse_mounts(*paths)
            for path in paths:
                delete_tree(path)
        elif entry.state is EntryState.KEPT:
            refuse_mounts(entry.path)
            log.info("Removing %s from the trash: it was the persistent volume %s", entry.path, entry.origin)
        self._change_state(entry, EntryState.PURGING)

    def erase(self, entry: Entry) -> None:
        """Delete the data and the record of an entry, after `mark_for_deletion`."""
        with self._erasing:
            delete_tree(entry.path)
            self._record_path(entry).unlink(missing_ok=True)
            self._entries.pop(entry.id, None)

    def purge(self, entry: Entry) -> None:
        """Delete an entry with all of its data, including any data that is still in the volume's directory."""
        self.mark_for_deletion(entry)
        self.erase(entry)

    def list_expired(self) -> list[Entry]:
        """Return the entries that have expired."""
        entries = self.list_disposable() + self.list_entries(EntryState.RECEIVING)
        return list(filter(self._has_expired, entries))

    def _move_into_volume(self, entry: Entry, volume: Path) -> None:
        """Move an entry's data into the directory of a volume, and delete the entry."""
        log.info("Restoring the persistent volume %s from %s", volume, entry.path)
        if entry.record.is_inside_volume:
            self._change_state(entry, EntryState.RESTORING)
            _move_content(_require_trash_folder(entry.path), volume)
        else:
            volume.parent.mkdir(parents=True, exist_ok=True)
            _rename(entry.path, volume)
        self.discard_entry(entry)

    def _make_entry(self, id: str, record: TrashRecord, state: EntryState) -> Entry:
        origin, disk = volume_path(self._work_dir, record.volume), disk_root(self._work_dir, record.volume)
        if record.is_inside_volume:
            return Entry(id, record, state, origin=origin, path=origin / f"{_INSIDE_PREFIX}{id}", disk=origin)
        return Entry(id, record, state, origin=origin, path=disk / TRASH / id, disk=disk)

    def _record_path(self, entry: Entry) -> Path:
        return self._records_folder / f"{entry.id}.{entry.state}"

    def _update_record(self, entry: Entry, *, claim: str, expires: float) -> None:
        entry.record = msgspec.structs.replace(entry.record, claim=claim, expires=expires)
        self._save(entry)

    def _save(self, entry: Entry) -> None:
        """Write an entry's record, using the agent's reserved disk space if the disk is full."""

        def write() -> None:
            self._records_folder.parent.mkdir(exist_ok=True)
            self._records_folder.mkdir(mode=0o700, exist_ok=True)
            write_durably(self._record_path(entry), msgspec.json.encode(entry.record))

        self._reserve.spend(write)

    def _change_state(self, entry: Entry, state: EntryState) -> None:
        """Change an entry's state by renaming its record. That needs no space, so it works on a full disk too."""
        if entry.state is not state:
            with suppress(FileNotFoundError):  # an operator has emptied the trash by hand
                _rename(self._record_path(entry), self._record_path(entry).with_suffix(f".{state}"))
            entry.state = state

    def _read_entries(self) -> Iterator[Entry]:
        for state in EntryState:
            for file in self._records_folder.glob(f"*.{state}"):
                try:
                    yield self._make_entry(file.stem, msgspec.json.decode(file.read_bytes(), type=TrashRecord), state)
                except (msgspec.MsgspecError, OSError) as error:
                    log.warning("Cannot read %s, so its data stays until you delete it: %s", file, error)


def has_data(directory: Path) -> bool:
    """Check whether a directory holds anything but trash."""
    return os.path.isdir(directory) and any(_list_content(directory))


def _list_content(directory: Path) -> list[Path]:
    return [child for child in directory.iterdir() if not is_trash(child)]


def is_trash(path: Path) -> bool:
    """Check whether a path is a hidden trash folder that the agent has created inside a MOUNT disk."""
    return (
        path.name.startswith(_INSIDE_PREFIX)
        and len(path.name) == len(_INSIDE_PREFIX) + 8  # the id of an entry has 8 hexadecimal digits
        and path.lstat().st_uid == os.geteuid()
    )


def _require_trash_folder(path: Path) -> Path:
    """Return `path` if it is a trash folder that the agent has created on a MOUNT disk. Otherwise raise OSError.

    The check is needed because the root of the disk belongs to the user of the last task, who could have replaced the
    folder.
    """
    if path.is_symlink() or not is_trash(path):
        raise NotADirectoryError(f"{path} is not the directory that this agent created")
    return path


def _copy_owner_and_mode(source: Path, target: Path) -> None:
    status = source.stat()
    os.chown(target, status.st_uid, status.st_gid)
    shutil.copystat(source, target)


def _move_content(source: Path, target: Path) -> None:
    """Move everything except trash folders from one directory to another. Names that exist in `target` are skipped."""
    for child in _list_content(source):
        if not os.path.lexists(target / child.name):
            child.rename(target / child.name)
    sync_folder(target)
    sync_folder(source)


def _rename(source: Path, target: Path) -> None:
    source.rename(target)
    for folder in {target.parent, source.parent}:
        sync_folder(folder)
