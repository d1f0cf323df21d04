"""The files that a control machine has of a cluster: the inventory with the files that it names, keys, known hosts,
audit log.

`collect` reads them for a backup. `changes` finds what an import has to write: newer files stay, and a key that was
replaced on either machine does not come back.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from mesosctl.engine.lock import owner
from mesosctl.errors import RefusedError
from mesosctl.inventory.load import Loaded, read_bytes
from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState, state_home
from mesosctl.operations.backup.contents import BackupFile, Contents, Data
from mesosctl.private_files import state_folder, write_private
from mesosctl.tasks.ssh_keys import key_of

MAX_FILE = 1024 * 1024
"""Bytes of a file that the inventory names: secrets, keys and certificates are smaller."""
KEPT = ".before-import"
"""Suffix of the copy of a replaced file."""


@dataclass(frozen=True, slots=True)
class ImportedFile:
    """A file that an import writes."""

    path: Path
    file: BackupFile
    what: str
    keeps: bool = False
    """Whether the present content is kept beside it."""


def collect(inventory: Path, loaded: Loaded, cluster: Cluster, data: Data | None = None) -> Contents:
    """Collect the files of this machine. Raises OSError."""
    folder = inventory.absolute().parent
    state = cluster.state_dir
    kept = [path for path in sorted(state.iterdir()) if _is_kept(path)] if state.is_dir() else []
    return Contents(
        cluster=cluster.name,
        made=time.time(),
        by=owner(),
        inventory=_file(inventory),
        files={str(path.relative_to(folder)): _file(path) for path in named(inventory, loaded)[0]},
        state={path.name: _file(path) for path in kept},
        data=data,
    )


def named(inventory: Path, loaded: Loaded) -> tuple[list[Path], list[Path]]:
    """The files that the inventory names: those in its folder, which are exported with it, and others, which may be
    personal."""
    folder = inventory.absolute().parent
    paths = sorted({Path(os.path.normpath(path)) for path in loaded.files if path.is_file()})
    inside = [path for path in paths if path.is_relative_to(folder) and path.stat().st_size <= MAX_FILE]
    return inside, [path for path in paths if path not in inside]


def absent(inventory: Path) -> list[Path]:
    """The files that an inventory names and this machine lacks, such as tarballs, which are too large for an export."""
    loaded = read_bytes(inventory.read_bytes(), inventory, require_secrets=False)
    return [path for path in loaded.files if not os.path.exists(path)]


def summary(contents: Contents, inventory: Path, loaded: Loaded) -> Iterator[str]:
    """Describe the files of a backup and those that it lacks, a line each."""
    yield f"the inventory {inventory}"
    if contents.files:
        yield f"files that it names: {', '.join(contents.files)}"
    keys = [name for name in contents.state if name.endswith("ed25519")]
    yield f"from {state_home() / contents.cluster}: {len(keys)} keys, and {len(contents.state) - len(keys)} other files"
    if others := named(inventory, loaded)[1]:
        yield f"not {', '.join(map(str, others))}: copy this yourself if it is needed elsewhere"


def changes(contents: Contents, inventory: Path) -> Iterator[ImportedFile]:
    """The files that this machine has to write to have everything of a backup. `inventory` is the path for the
    inventory.

    Raises RefusedError if another cluster's inventory is there, or if a later release wrote the state.
    """
    if marker := _text(dict(contents.state), ClusterState(Path()).format.name):
        raise RefusedError(
            f"the control machine's files are in format {marker.strip()}, which this release does not support",
            fix=f"install the mesosctl of {contents.by}, or a newer one",
        )
    if inventory.exists():
        present = read_bytes(inventory.read_bytes(), inventory, require_secrets=False).cluster
        if present and present.name != contents.cluster:
            raise RefusedError(
                f"this is the inventory of {present.name}, but the file is of the cluster {contents.cluster}",
                where=str(inventory),
                fix="name another file with --inventory",
            )
    yield from _newer(inventory, contents.inventory, "inventory")
    folder = inventory.absolute().parent
    for name, file in contents.files.items():
        path = Path(os.path.normpath(folder / name))
        if path.is_relative_to(folder):
            yield from _newer(path, file, "file of the inventory")
    yield from _state(contents)


def apply(found: list[ImportedFile], cluster: str) -> None:
    """Write the files. Each is whole at any time, so that an interrupted import can be run again. Raises OSError."""
    state = ClusterState(state_home() / cluster)
    with state_folder(state):
        for change in found:
            change.path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            if change.keeps:
                write_private(change.path.with_name(change.path.name + KEPT), change.path.read_bytes())
            write_private(change.path, change.file.content)
            os.utime(change.path, (change.file.modified, change.file.modified))


def _is_kept(path: Path) -> bool:
    """Leaves out locks, temporary files and folders with downloads, which are useless elsewhere."""
    return path.is_file() and not path.name.startswith(".") and not path.name.endswith("lock")


def _file(path: Path) -> BackupFile:
    return BackupFile(path.read_bytes(), path.stat().st_mtime)


def _newer(path: Path, file: BackupFile, what: str) -> Iterator[ImportedFile]:
    if not path.exists():
        yield ImportedFile(path, file, f"{what}: new")
    elif path.read_bytes() != file.content and path.stat().st_mtime < file.modified:
        yield ImportedFile(
            path, file, f"{what}: replaced by a newer one; the present one is kept as {path.name}{KEPT}", True
        )


def _state(contents: Contents) -> Iterator[ImportedFile]:
    state = ClusterState(state_home() / contents.cluster)
    theirs = dict(contents.state)
    replaced = _lines(state.replaced_keys) | dict.fromkeys(_text(theirs, state.replaced_keys.name).splitlines())
    revoked = {key_of(line) for line in replaced}
    for private, public, what in (
        (state.operator_key, state.operator_public, "operator's key"),
        (state.node_key, state.node_public, "nodes' key"),
    ):
        family = {name: theirs.pop(name) for name in list(theirs) if name.partition(".")[0] == private.name}
        mine = key_of("\n".join(_lines(public)))
        usable = private.name in family and key_of(_text(family, public.name).strip()) not in revoked
        if usable and (not private.exists() or mine in revoked):
            for name, file in sorted(family.items()):
                yield ImportedFile(state.folder / name, file, what)
    for name, file in theirs.items():
        path = state.folder / name
        if name in (state.secrets.name, state.authorities.name, state.password.name):
            yield from _newer(path, file, "certificates and passwords")
            continue
        if not path.exists():
            yield ImportedFile(path, file, _described(name, file.content.decode(errors="replace").splitlines()))
            continue
        if name == state.replaced_keys.name:
            lines = list(replaced)
        elif name == state.audit.name:
            lines = sorted(_lines(path) | dict.fromkeys(_text(theirs, name).splitlines()), key=_time)
        elif name == state.known_hosts.name:
            lines = _known_hosts(path, file)
        else:
            continue  # the record of an operation in progress on this machine
        present = list(_lines(path))
        if added := [line for line in lines if line not in present]:
            merged = BackupFile(
                "".join(f"{line}\n" for line in lines).encode(), max(file.modified, path.stat().st_mtime)
            )
            yield ImportedFile(path, merged, _described(name, added))


def _described(name: str, added: list[str]) -> str:
    number = len(added)
    words = {
        "known_hosts": ("host key", "host keys"),
        "replaced_keys": ("key that was replaced", "keys that were replaced"),
        "audit.jsonl": ("record of the audit log", "records of the audit log"),
    }.get(name)
    return f"{number} {words[number != 1]}" if words else "note"


def _known_hosts(path: Path, file: BackupFile) -> list[str]:
    """The lines of both files. If both know a host, the newer file's lines count."""
    mine, theirs = list(_lines(path)), file.content.decode(errors="replace").splitlines()
    newer, older = (theirs, mine) if path.stat().st_mtime < file.modified else (mine, theirs)
    known = {name for line in newer for name in _names(line)}
    return [*newer, *(line for line in older if line not in newer and known.isdisjoint(_names(line)))]


def _names(line: str) -> list[str]:
    fields = line.split()
    return fields[0].split(",") if fields and not line.startswith(("#", "@")) else []


def _lines(path: Path) -> dict[str, None]:
    with suppress(FileNotFoundError):
        return dict.fromkeys(path.read_text(encoding="utf-8", errors="replace").splitlines())
    return {}


def _text(files: dict[str, BackupFile], name: str) -> str:
    return files[name].content.decode(errors="replace") if name in files else ""


def _time(line: str) -> str:
    with suppress(ValueError, AttributeError):
        return str(json.loads(line).get("time", ""))
    return ""  # the last line of a machine that lost power
