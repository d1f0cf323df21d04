"""Writes Marathon's changes to ZooKeeper or a file, in order, and calls back once they are stored.

`Archive` immediately turns each change into keys and values. `Writer.run` writes these values in the background. Values
that are queued during one write are stored together in the next write.

Only the elected leader among the Marathon servers uses the store. The writer also carries out a *handover*: a backup or
a restore that one leader requests, and that the next leader performs when it opens the store.
"""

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
from mesosctl.runtime.marathon.store.sizes import find_size_violations
from mesosctl.runtime.stored_data import UnknownFormatError
from mesosctl.shared.marathon_model import ValidationError

log = logging.getLogger(__name__)


class Writer:
    """Marathon's connection to its storage. `archive`, the content of the store, exists only after `open`."""

    def __init__(self, storage: Storage, max_versions: int, max_value_bytes: int | None = None) -> None:
        """Create a writer.

        `max_versions` is how many old versions of each app are kept. `max_value_bytes` limits the size of a value plus
        its key, and is None if the storage has no limit.
        """
        self._storage = storage
        self._max_value_bytes = max_value_bytes
        self._max_versions = max_versions
        self.archive: Archive
        self._queued_values: Values = {}
        self._callbacks: list[Callable[[], None]] = []
        self._has_work = asyncio.Event()

    async def open(self) -> None:
        """Load the store, and carry out a handover if the previous leader has requested one.

        Errors of the storage pass through. msgspec.MsgspecError is raised if the content is damaged.
        """
        values = await self._storage.take_over()
        handover = values.pop(records.HANDOVER, None)
        self.archive = Archive(values, self._max_versions)
        if handover is not None:
            await self._carry_out_handover(records.decode_value(handover, records.Handover), values)

    def hand_over(self, backup: str | None, restore: str | None) -> None:
        """Ask the next leader to back up the store to the file `backup`, and then to restore it from `restore`."""
        self.write({records.HANDOVER: records.encode_value(records.Handover(backup, restore))}, lambda: None)

    def check(self, changes: Sequence[StateChange]) -> None:
        """Check that the changes are small enough to be stored, and raise ValidationError if they are not."""
        if self._max_value_bytes is None:
            return
        if violations := [*find_size_violations(changes, self._max_value_bytes)]:
            raise ValidationError(*violations)

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        """Apply the changes to the archive, queue them for writing, and call `then` once they are stored."""
        self.write(self.archive.record(changes), then)

    def write(self, values: Values, then: Callable[[], None]) -> None:
        """Queue raw values for writing, and call `then` once they are stored."""
        self._queued_values |= values
        # A damaged record that is overwritten or deleted is no longer unreadable.
        for key in values:
            self.archive.unreadable.pop(key, None)
        self._callbacks.append(then)
        self._has_work.set()

    async def flush(self) -> None:
        """Wait until everything that has been queued so far is stored."""
        done = asyncio.get_running_loop().create_future()
        self.write({}, lambda: None if done.done() else done.set_result(None))
        await done

    async def run(self) -> None:
        """Write the queued values and call their callbacks, forever.

        An error of the storage is raised to the caller, and none of the waiting callbacks is called.
        """
        while True:
            await self._has_work.wait()
            self._has_work.clear()
            values, self._queued_values = self._queued_values, {}
            waiting, self._callbacks = self._callbacks, []
            if values:
                await self._storage.apply(dict(sorted(values.items(), key=_rank_for_writing)))
            for then in waiting:
                then()

    async def _carry_out_handover(self, handover: records.Handover, values: dict[str, bytes]) -> None:
        """Write the backup and perform the restore that `hand_over` requested, then delete the request.

        `values` are the current content of the store. If a file cannot be read or written, the error is logged and the
        store stays as it is.
        """
        restored = None
        try:
            if handover.backup is not None:
                await asyncio.to_thread(write_backup, handover.backup, values)
                log.info("Wrote a backup to %s", handover.backup)
            if handover.restore is not None:
                backup_values = await asyncio.to_thread(read_backup, handover.restore)
                # JOBS_CURRENT is a mark that the stored states of the jobs are up to date. Drop the mark, because jobs
                # may have run since the backup was made.
                backup_values.pop(records.JOBS_CURRENT, None)
                self.archive = self._validate_backup(backup_values, handover.restore)
                restored = backup_values
        except (OSError, tarfile.TarError, zlib.error, msgspec.MsgspecError, UnknownFormatError) as error:
            log.error("The backup or restore requested from the previous leader failed: %s", error)

        if restored is not None:
            # The storage may split a large write into parts. If this leader dies halfway, the next leader repeats the
            # handover, and must not overwrite the backup file with the half-restored store. So first remove the backup
            # from the stored request, and leave only the restore.
            await self._storage.apply(
                {records.HANDOVER: records.encode_value(records.Handover(restore=handover.restore))}
            )
            deletions: Values = dict.fromkeys(values.keys() - restored.keys())
            changes: Values = {**deletions, **restored}
            await self._storage.apply(dict(sorted(changes.items(), key=_rank_for_writing)))
            log.info("Restored the backup %s", handover.restore)

        await self._storage.apply({records.HANDOVER: None})

    def _validate_backup(self, values: dict[str, bytes], path: str) -> Archive:
        """Check that Marathon could store a backup's values and start with them, and return their `Archive`.

        Raise OSError if a value is too large, unreadable or missing.
        """
        limit = self._max_value_bytes
        for key, value in values.items():
            if limit is not None and len(value) > limit:
                raise OSError(f"{key} takes {len(value)} bytes; the limit is {limit} (--zk_max_node_size)")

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


def _rank_for_writing(entry: tuple[str, bytes | None]) -> tuple[bool, bool]:
    """Return a sort key that puts definitions of apps and pods first, and deletions last.

    The storage may split a large write into parts, and Marathon may die between two parts. With this order, no stored
    record ever refers to a missing definition. The key of a definition has the form `app:<id>@<version>`.
    """
    key, value = entry
    is_deletion = value is None
    is_definition = "@" in key
    return is_deletion, not is_definition
