"""Writes changes to the storage in order, and calls back once they are safe. Changes that wait are written together."""

from __future__ import annotations

import asyncio
import logging
import tarfile
import zlib
from collections.abc import Callable, Sequence

import msgspec

from mesosctl.runtime.coordination.registry import Storage
from mesosctl.runtime.marathon.core.effects import StateChange
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.archive import Archive, Values
from mesosctl.runtime.marathon.store.backup import read_backup, write_backup
from mesosctl.runtime.marathon.store.sizes import too_large
from mesosctl.runtime.stored_data import UnknownFormatError
from mesosctl.shared.marathon_model import ValidationError

log = logging.getLogger(__name__)


class Writer:
    """`archive` exists after `open`."""

    def __init__(self, storage: Storage, max_versions: int, max_value_bytes: int | None = None) -> None:
        """`max_value_bytes` is the limit for a value and its key; None if the storage has none."""
        self._storage = storage
        self._max_value_bytes = max_value_bytes
        self._max_versions = max_versions
        self.archive: Archive
        self._values: Values = {}
        self._waiting: list[Callable[[], None]] = []
        self._due = asyncio.Event()

    async def open(self) -> None:
        """Load the store. Raises what the storage raises, and msgspec.MsgspecError if its content is damaged."""
        values = await self._storage.take_over()
        handover = values.pop(records.HANDOVER, None)
        self.archive = Archive(values, self._max_versions)
        if handover is not None:
            await self._take_over(records.read(handover, records.Handover), values)

    def hand_over(self, backup: str | None, restore: str | None) -> None:
        """Have the next leader write a backup of the store to one file, and then restore the store from the other."""
        self.write({records.HANDOVER: records.write(records.Handover(backup, restore))}, lambda: None)

    def check(self, changes: Sequence[StateChange]) -> None:
        """Raises ValidationError if the changes are too large to be stored."""
        if self._max_value_bytes is not None and (wrong := [*too_large(changes, self._max_value_bytes)]):
            raise ValidationError(*wrong)

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        self.write(self.archive.record(changes), then)

    def write(self, values: Values, then: Callable[[], None]) -> None:
        self._values |= values
        for key in values:
            self.archive.unreadable.pop(key, None)
        self._waiting.append(then)
        self._due.set()

    async def flush(self) -> None:
        """Wait until everything that was given so far is safe."""
        done = asyncio.get_running_loop().create_future()
        self.write({}, lambda: None if done.done() else done.set_result(None))
        await done

    async def run(self) -> None:
        """Write what waits. Never returns. Raises what the storage raises; nothing that waits has happened then."""
        while True:
            await self._due.wait()
            self._due.clear()
            values, self._values = self._values, {}
            waiting, self._waiting = self._waiting, []
            if values:
                await self._storage.apply(dict(sorted(values.items(), key=_order)))
            for then in waiting:
                then()

    async def _take_over(self, handover: records.Handover, values: dict[str, bytes]) -> None:
        """Back up and restore as `hand_over` was asked to. If a file cannot be read or written, the store stays as
        it is."""
        restored = None
        try:
            if handover.backup is not None:
                await asyncio.to_thread(write_backup, handover.backup, values)
                log.info("Wrote a backup to %s", handover.backup)
            if handover.restore is not None:
                backup_values = await asyncio.to_thread(read_backup, handover.restore)
                backup_values.pop(records.JOBS_CURRENT, None)
                self.archive, restored = self._checked(backup_values, handover.restore), backup_values
        except (OSError, tarfile.TarError, zlib.error, msgspec.MsgspecError, UnknownFormatError) as error:
            log.error("The backup or restore requested from the previous leader failed: %s", error)
        if restored is not None:
            # A storage may write in parts. If this leader ends halfway, the next one restores again, and must not
            # replace the backup with what it finds.
            await self._storage.apply({records.HANDOVER: records.write(records.Handover(restore=handover.restore))})
            changes: Values = {**dict.fromkeys(values.keys() - restored.keys()), **restored}
            await self._storage.apply(dict(sorted(changes.items(), key=_order)))
            log.info("Restored the backup %s", handover.restore)
        await self._storage.apply({records.HANDOVER: None})

    def _checked(self, values: dict[str, bytes], path: str) -> Archive:
        """The archive of a backup's values, once it is certain that Marathon can store them and start with them."""
        most = self._max_value_bytes
        for key, value in values.items():
            if most is not None and len(value) > most:
                raise OSError(f"{key} takes {len(value)} bytes; the limit is {most} (--zk_max_node_size)")
        archive = Archive(values, self._max_versions)
        if archive.unreadable:
            raise OSError(f"{path} is damaged: {min(archive.unreadable)} cannot be read")
        try:
            archive.snapshot()
        except KeyError as error:
            raise OSError(f"{path} is incomplete: it lacks {error}") from None
        return archive

    async def close(self) -> None:
        await self._storage.close()


def _order(entry: tuple[str, bytes | None]) -> tuple[bool, bool]:
    """Definitions before what refers to them, and removals last: a storage may write a large change in parts."""
    key, value = entry
    return value is None, "@" not in key
