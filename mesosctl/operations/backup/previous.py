"""Writes a backup, and keeps the file that it replaces if the new one could not stand in for it.

The files are compared, not the cluster's health: between the loss of all hosts and the restore, a nightly run finds a
healthy cluster that is empty. A kept file has a name of its own, which no later run writes to.
"""

from __future__ import annotations

import glob
import itertools
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from mesosctl.errors import RefusedError
from mesosctl.model import Secret
from mesosctl.model.state import ClusterState
from mesosctl.operations.backup import contents, sealed, trees
from mesosctl.operations.backup.contents import Contents
from mesosctl.security import vault
from mesosctl.support.text import some

SUFFIX = ".kept-"


@dataclass(frozen=True, slots=True)
class KeptBackup:
    path: Path
    reason: str


def write_over(
    path: Path, new: Contents, passphrase: Secret, add_volumes: Callable[[sealed.Writer], None] = lambda writer: None
) -> KeptBackup | None:
    """Write a backup, whole or not at all. Returns the previous file if that was kept. Raises MesosctlError."""
    with contents.writing(path, new, passphrase) as writer:
        add_volumes(writer)
        return _keep_if_needed(path, new, passphrase)


def _keep_if_needed(path: Path, new: Contents, passphrase: Secret) -> KeptBackup | None:
    """Give the file another name just before `new` takes its place, unless that loses nothing. Raises OSError."""
    if not path.exists() or not (reason := _why_needed(path, new, passphrase)):
        return None
    kept = next(name for name in _names(path) if not name.exists())
    try:
        kept.hardlink_to(path.resolve())  # so `path` stays if the new file fails at the last moment
    except OSError:  # FAT and some network file systems have no links
        path.rename(kept)
    return KeptBackup(kept, reason)


def kept_beside(path: Path) -> list[Path]:
    """The earlier files of this name that were kept, oldest first."""
    return sorted(path.parent.glob(f"{glob.escape(path.name)}{SUFFIX}*"))


def _names(path: Path) -> Iterator[Path]:
    name = path.name + SUFFIX + time.strftime("%Y%m%d-%H%M%S", time.localtime(path.stat().st_mtime))
    yield path.with_name(name)
    yield from (path.with_name(f"{name}.{number}") for number in itertools.count(2))


def _why_needed(path: Path, new: Contents, passphrase: Secret) -> str:
    """Return all reasons to keep the file at `path`; "" if there is none. Whoever tidies up relies on them."""
    try:
        old = contents.read(sealed.read(path), passphrase, path)
    except RefusedError as error:
        return f"it cannot be opened: {error.what}"
    if old.cluster != new.cluster:
        return f"it belongs to the cluster {old.cluster}"

    # Names are compared, because an app that was started to try the new hosts is no substitute for the lost ones.
    before, after = _valuables(old), _valuables(new)
    missing = [kind for kind, names in before.items() if names and names.isdisjoint(after[kind])]

    # Each volume counts, and by its id: an app that was created again has the same name and an empty volume.
    saved = {volume.id for volume in new.volumes}
    if apps := sorted({volume.app for volume in old.volumes if volume.id not in saved}):
        missing.append(f"volume data for {some(apps, 'in all')}")
    return f"the new one lacks its {' and its '.join(missing)}" if missing else ""


def _valuables(backup: Contents) -> dict[str, set[str]]:
    return {
        "apps": set(trees.apps(backup.data)) if backup.data else set(),
        "jobs": set(trees.jobs(backup.data)) if backup.data else set(),
        "authority's key": {backup.cluster} if _has_authority_key(backup) else set(),
    }


def _has_authority_key(backup: Contents) -> bool:
    with suppress(KeyError, ValueError):
        secrets = vault.parse(backup.state[ClusterState(Path()).secrets.name].content)
        return any(generation.authority.key for generation in secrets.generations)
    return False
