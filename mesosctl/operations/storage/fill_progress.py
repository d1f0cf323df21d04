"""Remembers which apps an unfinished `restore` or `volume import` has filled, so that repeating it skips them.

A filled app starts at once, and takes new data. If the command then fails, or is killed, the operator runs it again.
Filling the app a second time would discard those data.

The record is a file on the control machine. It has an entry for each app of a restore, and for the volume of an import.
An entry belongs to one backup or tar file, and ends when the command succeeds. So a deliberate second restore replaces
the data again.
"""

from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

import msgspec

from mesosctl.errors import MesosctlError
from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState
from mesosctl.support.atomic_files import write_atomically

HOW_TO_FILL_AGAIN = "to fill it again, repeat this command after it has succeeded"


class Entry(msgspec.Struct, frozen=True):
    source: str
    """Identifies the backup or the tar file."""
    filled: tuple[str, ...] = ()
    """The ids of the instances, or of the volume, that have got the data. It is empty until then."""
    trash: tuple[str, ...] | None = None
    """For an import, the volume's entries in the trash beforehand. A further one shows that the data were replaced."""


class FillProgress:
    """The progress of filling a cluster's apps from one `source`. The methods raise MesosctlError."""

    def __init__(self, cluster: Cluster, source: str) -> None:
        self._path = ClusterState(cluster.state_dir).fill_progress
        self._source = source

    def read(self) -> dict[str, Entry]:
        """Return the entries of this source, by app."""
        return {app: entry for app, entry in self._read_all().items() if entry.source == self._source}

    def list_sources(self) -> dict[str, str]:
        """Return the source of each entry, by app, whatever that source is."""
        return {app: entry.source for app, entry in self._read_all().items()}

    def may_need(self, path: Path) -> bool:
        """Return whether an unfinished restore may have read this file, which has not been written since."""
        if not (self._path.exists() and path.exists() and path.stat().st_mtime <= self._path.stat().st_mtime):
            return False
        try:
            # The entry of an import has a volume's id, which never contains a slash.
            return any(name.startswith("/") for name in self._read_all())
        except MesosctlError:
            return True  # a damaged record must not prevent a backup

    def note(self, apps: Iterable[str], filled: Iterable[str] = (), trash: tuple[str, ...] | None = None) -> None:
        """Store an entry for each of these apps, in place of any earlier one."""
        self._write(self._read_all() | dict.fromkeys(apps, Entry(self._source, tuple(filled), trash)))

    def finish(self, apps: Collection[str], earlier: Mapping[str, Entry]) -> None:
        """Forget these apps after a success. `earlier` has the entries from before the successful command.

        The operator may finish a failed command with one that names only the remaining apps. That ends all entries.
        """
        remaining = {app for app, entry in earlier.items() if not entry.filled}
        self.forget([*apps, *earlier] if remaining and remaining.issubset(apps) else apps)

    def forget(self, apps: Collection[str]) -> None:
        """Delete the entries of these apps, whatever their source."""
        self._write({app: entry for app, entry in self._read_all().items() if app not in apps})

    def _read_all(self) -> dict[str, Entry]:
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=dict[str, Entry])
        except FileNotFoundError:
            return {}
        except (OSError, msgspec.MsgspecError) as error:
            fix = "move the file away, and name only apps that still need their data"
            raise MesosctlError(f"cannot be read: {error}", where=str(self._path), fix=fix) from None

    def _write(self, entries: Mapping[str, Entry]) -> None:
        try:
            if entries:
                self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
                write_atomically(self._path, msgspec.json.encode(entries))
            elif self._path.exists():
                self._path.unlink()
        except OSError as error:
            fix = "make the folder writable, or free some space; then run this again"
            raise MesosctlError(f"cannot be written: {error.strerror}", where=str(self._path), fix=fix) from None
