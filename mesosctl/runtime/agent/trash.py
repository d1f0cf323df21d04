"""Keeps the data of destroyed persistent volumes for a while, on the disk where they were.

    WORK_DIR/volumes/trash/ID.STATE     the record of an entry; the suffix is its `EntryState`
    DISK/volumes/trash/ID/              its data; DISK is the work directory, or the root of a PATH disk
    MOUNT/.trash-ID/                    its data, if the volume was a whole file system (a MOUNT disk)

Data are only renamed, never copied. The record says what is about to happen, so the next agent can finish any step that
a crash interrupted. Earlier releases ignore these files.

Data come back through a *claim*: the next volume on that disk whose persistence id begins with the claim starts with
them. This is the only way for a MOUNT disk, which gets no other volume while it holds trash.

Data from elsewhere take the same way. They are *received* into an entry that only the agent's user can reach, and
restored once they are complete.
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
from mesosctl.runtime.agent.trees import delete_tree, measure_tree
from mesosctl.runtime.agent.volumes import disk_root, is_whole_disk, persistence_id, volume_path
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.shared.disk_space import YOUNG_TRASH_SECONDS, Amount
from mesosctl.shared.durable_folders import sync_folder

log = logging.getLogger(__name__)

TRASH = "volumes/trash"
_INSIDE = ".trash-"
_RECEIVING_SECONDS = 7 * 86400.0
"""How long data may take to arrive. An agent without a trash also keeps the data that they replace for that long."""


class EntryState(StrEnum):
    MOVING = "moving"
    """The volume is being destroyed. Some or all of its data are still in its directory."""
    KEPT = "kept"
    RESTORING = "restoring"
    PURGING = "purging"
    """It is being deleted, so its data may be incomplete."""
    RECEIVING = "receiving"
    """Data for the volume are being written into it, so they may be incomplete."""


class TrashRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """What is stored of an entry. Times are in seconds since the epoch."""

    volume: Resource = field(name="volume")
    trashed: float = field(name="trashed")
    expires: float = field(name="expires")
    """Fixed when the volume is destroyed, so that a changed flag deletes nothing."""
    inside: bool = field(name="inside", default=False)
    """The volume was a whole file system, so the data stay inside its directory."""
    claim: str = field(name="claim", default="")


@dataclass(eq=False)
class Entry:
    id: str
    record: TrashRecord
    state: EntryState
    origin: Path
    """The directory of the volume."""
    path: Path
    """The directory of the data in the trash."""
    disk: Path
    is_stuck: bool = False
    """Its volume is destroyed, but the data could not be moved."""
    _used: Amount | None = None

    @property
    def inbox(self) -> Path:
        """Where data are received. They may give it any owner and mode, so its parent is what keeps others out."""
        return self.path / self.path.name if self.record.inside else self.path

    def used(self) -> Amount:
        """Measure the data. That is done once, because they no longer change."""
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
    """The trash of all disks of an agent. Methods raise OSError. Only `erase` may be called from another thread."""

    def __init__(self, work_dir: str, now: Callable[[], float]) -> None:
        self._work_dir = work_dir
        self._records = Path(work_dir, TRASH)
        self._now = now
        self._reserve = Reserve(work_dir)
        self._erasing = threading.Lock()
        self._entries = {entry.id: entry for entry in self._read()}

    def entries(self, *states: EntryState) -> list[Entry]:
        """Return the entries in these states, in the order in which they give way: oldest first, claimed ones last."""
        selected = (entry for entry in list(self._entries.values()) if entry.state in states)
        return sorted(selected, key=lambda entry: (bool(entry.record.claim), entry.record.trashed))

    def disposable(self) -> list[Entry]:
        """Return the entries that take up space, and of which it is certain that their volume is destroyed."""
        return [
            entry
            for entry in self.entries(EntryState.MOVING, EntryState.KEPT)
            if entry.state is EntryState.KEPT or entry.is_stuck
        ]

    def is_young(self, entry: Entry) -> bool:
        """Whether an entry is so new that somebody may not have noticed the loss of its volume yet."""
        return self._now() - entry.record.trashed < YOUNG_TRASH_SECONDS

    def announce(self, volume: Resource, retention: float) -> Entry:
        """Record that a volume is about to be destroyed. Its data stay in place until `move_in`."""
        return self._add(volume, retention, EntryState.MOVING)

    def receive(self, volume: Resource) -> Entry:
        """Create an entry whose inbox takes new data for a live volume. An earlier attempt is given up."""
        for earlier in self.entries(EntryState.RECEIVING):
            if earlier.origin == volume_path(self._work_dir, volume):
                self.condemn(earlier)
        entry = self._add(volume, _RECEIVING_SECONDS, EntryState.RECEIVING)
        entry.inbox.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        entry.inbox.mkdir()
        _copy_rights(entry.origin, entry.inbox)
        return entry

    def complete(self, entry: Entry) -> None:
        """All data of an entry have been received, so it can be restored."""
        if entry.record.inside:
            _move_content(entry.inbox, _own(entry.path))
            _copy_rights(entry.inbox, entry.origin)
            delete_tree(entry.inbox)
        self._enter(entry, EntryState.KEPT)

    def abandon_receiving(self, live: Iterable[Resource]) -> None:
        """Give up the data that were arriving for volumes that no longer exist."""
        ids = {persistence_id(volume) for volume in live}
        for entry in self.entries(EntryState.RECEIVING):
            if persistence_id(entry.record.volume) not in ids:
                self.condemn(entry)

    def _add(self, volume: Resource, retention: float, state: EntryState) -> Entry:
        now, origin = self._now(), volume_path(self._work_dir, volume)
        record = TrashRecord(volume, now, now + retention, inside=is_whole_disk(volume) or origin.is_mount())
        entry = self._entry(secrets.token_hex(4), record, state)
        self._save(entry)
        self._entries[entry.id] = entry
        return entry

    def withdraw(self, entry: Entry) -> None:
        """Forget an entry, and leave the directory of its volume as it is."""
        self._enter(entry, EntryState.PURGING)
        self.erase(entry)

    def move_in(self, entry: Entry) -> None:
        """Move the data of an announced volume to the trash, or delete them if there is no reason to keep them."""
        if entry.record.expires <= self._now() or not (has_data(entry.origin) or has_data(entry.path)):
            self.purge(entry)
            return
        log.info("Moving the persistent volume %s to %s", entry.origin, entry.path)
        if entry.record.inside:
            entry.path.mkdir(mode=0o700, exist_ok=True)
            _move_content(entry.origin, _own(entry.path))
        elif entry.origin.exists():
            entry.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            _rename(entry.origin, entry.path)
        self._enter(entry, EntryState.KEPT)

    def claim(self, entry: Entry, prefix: str) -> None:
        """Let the next volume on the entry's disk whose id begins with `prefix` start with its data."""
        for other in self.entries(EntryState.KEPT):
            if other is not entry and (other.disk, other.record.claim) == (entry.disk, prefix):
                self._set_claim(other, "")
        self._set_claim(entry, prefix)

    def claimed_for(self, volume: Resource) -> Entry | None:
        """Return the entry whose data wait for this volume."""
        path, disk = volume_path(self._work_dir, volume), disk_root(self._work_dir, volume)
        claimed = [
            entry
            for entry in self.entries(EntryState.KEPT, EntryState.RESTORING)
            if entry.record.claim
            and persistence_id(volume).startswith(entry.record.claim)
            and (entry.origin == path if entry.record.inside else entry.disk == disk)
            and entry.path.exists()
            and (entry.state is EntryState.RESTORING or not (has_data(path) if entry.record.inside else path.exists()))
        ]
        return max(claimed, key=lambda entry: len(entry.record.claim), default=None)

    def in_the_way_of(self, volume: Resource) -> Entry | None:
        """Return an entry whose data lie in the directory of a new volume, and are not meant for it."""
        path, claimed = volume_path(self._work_dir, volume), self.claimed_for(volume)
        return next((entry for entry in self._in_place() if entry.origin == path and entry is not claimed), None)

    def occupied_disks(self) -> set[Path]:
        """Return the MOUNT disks that hold trash. One with a claim is left out: its volume has yet to be created."""
        return {entry.disk for entry in self.disposable() if entry.record.inside and not entry.record.claim}

    def _in_place(self) -> list[Entry]:
        """Return the entries that are worth keeping, and whose data are still within the directory of their volume."""
        moving = [entry for entry in self.entries(EntryState.MOVING) if has_data(entry.origin) or has_data(entry.path)]
        inside = [entry for entry in self.entries(EntryState.KEPT) if entry.record.inside]
        return [entry for entry in moving + inside if entry.record.expires > self._now()]

    def hand_over(self, volume: Resource) -> None:
        """Give a live volume the data that are claimed for it, and delete expired entries in its directory."""
        if claimed := self.claimed_for(volume):
            self._move_out(claimed, volume_path(self._work_dir, volume))
        for entry in self.entries(*EntryState):
            is_over = entry.state is EntryState.PURGING or entry.record.expires <= self._now()
            is_within = entry.record.inside or entry.state is EntryState.MOVING
            if is_over and is_within and entry.origin == volume_path(self._work_dir, volume):
                self.purge(entry)

    def settle(self, live: Iterable[Resource]) -> None:
        """Correct the records that an interrupted step has left behind. `live` are volumes of the checkpoint."""
        paths = {volume_path(self._work_dir, volume) for volume in live}
        for entry in self.entries(EntryState.MOVING):
            if entry.origin not in paths:
                continue
            if entry.path.exists() and not entry.record.inside:  # a restore has moved these data aside
                self._enter(entry, EntryState.KEPT)
            else:  # it was not destroyed after all, or an earlier release has granted the disk again
                self.withdraw(entry)
        for entry in self.entries(EntryState.KEPT):
            # If the parent is missing too, the disk may just not be mounted.
            if not entry.record.inside and entry.path.parent.exists() and not entry.path.exists():
                self.withdraw(entry)

    def condemn(self, entry: Entry) -> None:
        """Take an entry out of the trash for good. `erase` then frees its space."""
        if entry.state is EntryState.MOVING and os.path.isdir(entry.origin):
            log.info("Removing the persistent volume %s", entry.origin)
            for path in _content(entry.origin) if entry.record.inside else [entry.origin]:
                delete_tree(path)
        elif entry.state is EntryState.KEPT:
            log.info("Removing %s from the trash: it was the persistent volume %s", entry.path, entry.origin)
        self._enter(entry, EntryState.PURGING)

    def erase(self, entry: Entry) -> None:
        """Delete the data and the record of a condemned entry."""
        with self._erasing:
            delete_tree(entry.path)
            self._file(entry).unlink(missing_ok=True)
            self._entries.pop(entry.id, None)

    def purge(self, entry: Entry) -> None:
        self.condemn(entry)
        self.erase(entry)

    def overdue(self) -> list[Entry]:
        """Return the entries that have expired."""
        entries = self.disposable() + self.entries(EntryState.RECEIVING)
        return [entry for entry in entries if entry.record.expires <= self._now()]

    def _move_out(self, entry: Entry, volume: Path) -> None:
        log.info("Restoring the persistent volume %s from %s", volume, entry.path)
        if entry.record.inside:
            self._enter(entry, EntryState.RESTORING)
            _move_content(_own(entry.path), volume)
        else:
            volume.parent.mkdir(parents=True, exist_ok=True)
            _rename(entry.path, volume)
        self.withdraw(entry)

    def _entry(self, id: str, record: TrashRecord, state: EntryState) -> Entry:
        origin, disk = volume_path(self._work_dir, record.volume), disk_root(self._work_dir, record.volume)
        if record.inside:
            return Entry(id, record, state, origin=origin, path=origin / f"{_INSIDE}{id}", disk=origin)
        return Entry(id, record, state, origin=origin, path=disk / TRASH / id, disk=disk)

    def _file(self, entry: Entry) -> Path:
        return self._records / f"{entry.id}.{entry.state}"

    def _set_claim(self, entry: Entry, prefix: str) -> None:
        entry.record = msgspec.structs.replace(entry.record, claim=prefix)
        self._save(entry)

    def _save(self, entry: Entry) -> None:
        def write() -> None:
            self._records.parent.mkdir(exist_ok=True)
            self._records.mkdir(mode=0o700, exist_ok=True)
            write_durably(self._file(entry), msgspec.json.encode(entry.record))

        self._reserve.spend(write)

    def _enter(self, entry: Entry, state: EntryState) -> None:
        """A rename needs no space, so entries can be purged from a full disk."""
        if entry.state is not state:
            with suppress(FileNotFoundError):  # an operator has emptied the trash by hand
                _rename(self._file(entry), self._file(entry).with_suffix(f".{state}"))
            entry.state = state

    def _read(self) -> Iterator[Entry]:
        for state in EntryState:
            for file in self._records.glob(f"*.{state}"):
                try:
                    yield self._entry(file.stem, msgspec.json.decode(file.read_bytes(), type=TrashRecord), state)
                except (msgspec.MsgspecError, OSError) as error:
                    log.warning("Cannot read %s, so its data stays until you delete it: %s", file, error)


def has_data(directory: Path) -> bool:
    """Check whether a directory holds anything but trash."""
    return os.path.isdir(directory) and any(_content(directory))


def _content(directory: Path) -> list[Path]:
    return [child for child in directory.iterdir() if not is_trash(child)]


def is_trash(path: Path) -> bool:
    return path.name.startswith(_INSIDE) and len(path.name) == len(_INSIDE) + 8 and path.lstat().st_uid == os.geteuid()


def _own(path: Path) -> Path:
    """Return the trash of a MOUNT disk. The user of the last task owns the disk's root, and could have replaced it."""
    if path.is_symlink() or not is_trash(path):
        raise NotADirectoryError(f"{path} is not the directory that this agent created")
    return path


def _copy_rights(source: Path, target: Path) -> None:
    status = source.stat()
    os.chown(target, status.st_uid, status.st_gid)
    shutil.copystat(source, target)


def _move_content(source: Path, target: Path) -> None:
    for child in _content(source):
        if not os.path.lexists(target / child.name):
            child.rename(target / child.name)
    sync_folder(target)
    sync_folder(source)


def _rename(source: Path, target: Path) -> None:
    source.rename(target)
    for folder in {target.parent, source.parent}:
        sync_folder(folder)
