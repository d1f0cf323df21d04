"""Keeps the newest N backups for `backup FILE --keep N`, and deletes older ones.

The newest complete backup is at FILE, and its older generations are at `FILE.older-NUMBER-DATE-TIME`. The number alone
orders them, because clocks can jump. Partial backups form a second series at `FILE.partial`, so they never displace a
complete one. Files that `previous.py` keeps belong to neither series, and are never deleted.
"""

import glob
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from mesosctl.errors import RefusedError
from mesosctl.model import Secret
from mesosctl.operations.backup import contents, control_machine, previous, sealed
from mesosctl.operations.backup.contents import Contents
from mesosctl.operations.backup.previous import KeptBackup
from mesosctl.support.text import list_some


@dataclass(slots=True)
class StoredBackup:
    """Where a backup was written, and what has happened to the earlier ones."""

    path: Path
    kept: KeptBackup | None
    """The previous file, if it has something that the new file lacks."""
    deleted: list[Path] = field(default_factory=list)
    spared: list[KeptBackup] = field(default_factory=list)
    """The older generations that stay in addition to the newest N."""

    def describe_cleanup(self) -> list[str]:
        lines = [f"Deleted the older backup {path}" for path in self.deleted]
        return lines + [f"Left {spared.path} alone: {spared.reason}" for spared in self.spared]


def choose_path(file: Path, new: Contents, keep: int | None) -> Path:
    """Return where a backup is written. `keep` is the value of `--keep`."""
    return file.with_name(f"{file.name}.partial") if keep and new.unsaved else file


def store(
    file: Path,
    new: Contents,
    passphrase: Secret,
    keep: int | None,
    add_volumes: Callable[[sealed.Writer], None] = lambda writer: None,
) -> StoredBackup:
    """Write a backup atomically. With `keep`, then delete the surplus generations. Raises MesosctlError."""
    if keep is None:
        return StoredBackup(file, previous.write_over(file, new, passphrase, add_volumes))

    series = _Series(choose_path(file, new, keep), new, passphrase)
    with contents.open_for_writing(series.path, new, passphrase) as writer:
        add_volumes(writer)
        stored = StoredBackup(series.path, series.retire_newest())
        older_files = list(series.list_older().values())
    series.delete_surplus(older_files, keep, stored)
    return stored


def describe_newer_volumes(file: Path, opened: Contents, passphrase: Secret, selection: Sequence[str]) -> Iterator[str]:
    """Yield a note for each backup beside `file` that has the newest data of some apps, if `file` does not.

    `selection` has the ids of the apps and groups that are being restored, and is empty for all.
    """
    name = re.sub(r"(\.partial)?(\.(older|kept)-[\d.-]+)?$", "", file.name)
    newer = {}
    for path in {file.parent / name, *file.parent.glob(f"{glob.escape(name)}.partial*")} - {file}:
        with suppress(RefusedError):
            other = contents.read(sealed.read(path), passphrase, path)
            if other.made > opened.made and _is_same_cluster(other, opened):
                newer[path] = other

    groups = tuple(f"/{id.strip('/')}/".replace("//", "/") for id in selection or ["/"])
    mentioned: set[str] = set()
    for path, other in sorted(newer.items(), key=lambda item: -item[1].made):
        if apps := {volume.app for volume in other.volumes if f"{volume.app}/".startswith(groups)} - mentioned:
            mentioned |= apps
            yield f"{path} (made on {other.when}) has newer data of {list_some(sorted(apps), 'in all')}"


def _is_same_cluster(one: Contents, other: Contents) -> bool:
    # Two clusters may have the same name. Backups of early releases have no id.
    ids = {record.id for record in map(control_machine.extract_record, (one, other)) if record}
    return one.cluster == other.cluster and len(ids) <= 1


@dataclass(frozen=True, slots=True)
class _Series:
    """The backup at `path` and its older generations, to which `new` is being added."""

    path: Path
    new: Contents
    passphrase: Secret

    def list_older(self) -> dict[tuple[int, str], Path]:
        """Return the files that are named like older generations by their number and time, the newest first."""
        pattern = re.compile(re.escape(self.path.name) + r"\.older-(\d+)-(\d{8}-\d{6})")
        files = {}
        for path in self.path.parent.iterdir():
            if (match := pattern.fullmatch(path.name)) and path.is_file():
                files[int(match[1]), match[2]] = path
        return dict(sorted(files.items(), reverse=True))

    def retire_newest(self) -> KeptBackup | None:
        """Make the file at `path` an older generation, or keep it for good and return it. Raises OSError."""
        if not self.path.exists():
            return None
        try:
            old = self._read_member(self.path)
        except RefusedError as error:
            return previous.keep_for_good(self.path, error.what)
        if loss := previous.describe_loss(old, self.new):
            return previous.keep_for_good(self.path, loss)

        # A killed run may have linked the file already, and it must not count twice.
        older = self.list_older()
        if not any(map(self.path.samefile, older.values())):
            number = 1 + max((number for number, _ in older), default=0)
            name = f"{self.path.name}.older-{number:04}-{previous.format_file_time(self.path)}"
            previous.preserve_as(self.path, self.path.with_name(name))
        return None

    def delete_surplus(self, older_files: Sequence[Path], keep: int, stored: StoredBackup) -> None:
        """Delete the generations after the newest `keep`, and note in `stored` what was deleted or spared."""
        newer = [self.new]
        for path in older_files:
            try:
                old = self._read_member(path)
                newer.append(old)
                if len(newer) > keep:
                    self._require_successor(old, newer[:-1])
                    path.unlink(missing_ok=True)
                    stored.deleted.append(path)
            except RefusedError as error:
                stored.spared.append(KeptBackup(path, error.what))
            except OSError as error:
                stored.spared.append(KeptBackup(path, error.strerror or str(error)))

    def _read_member(self, path: Path) -> Contents:
        """Return a file's contents. Raise RefusedError if it cannot be opened, or does not belong to this series."""
        old = contents.read(sealed.read(path), self.passphrase, path)
        if not _is_same_cluster(old, self.new):
            raise RefusedError(f"it belongs to another cluster, named {old.cluster}")
        if old.data is None or bool(old.unsaved) != bool(self.new.unsaved):
            raise RefusedError(f"it is not a {'partial' if self.new.unsaved else 'complete'} backup")
        # A file with damaged volumes must not take the place of a good one.
        contents.verify_volumes(path, old, self.passphrase)
        return old

    def _require_successor(self, old: Contents, newer: Sequence[Contents]) -> None:
        """Raise RefusedError unless a newer backup can replace `old`.

        There was one when `old` was retired, but that file may have been moved or damaged since.
        """
        if any(not previous.describe_loss(old, successor) for successor in newer):
            return
        for path in reversed(previous.list_kept_backups(self.path)):
            with suppress(RefusedError):
                kept = self._read_member(path)
                # A kept file has no number. If its time does not fit between the generations, the clock has jumped.
                if old.made < kept.made < newer[-1].made and not previous.describe_loss(old, kept):
                    return
        raise RefusedError(previous.describe_loss(old, self.new))
