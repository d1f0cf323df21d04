"""Writes a backup over an earlier backup, but keeps the earlier file if it has something that the new file lacks.

Suppose that all hosts were lost and reinstalled. A nightly backup would then find a healthy but empty cluster, and must
not overwrite the only good backup. So the decision compares the two files, and does not depend on the cluster's health.
A kept file is renamed with a timestamp, and is never overwritten.
"""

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
from mesosctl.support.text import list_some

KEPT_SUFFIX = ".kept-"


@dataclass(frozen=True, slots=True)
class KeptBackup:
    """An earlier backup that was kept under a new name, and the reason why."""

    path: Path
    reason: str


def write_over(
    path: Path, new: Contents, passphrase: Secret, add_volumes: Callable[[sealed.Writer], None] = lambda writer: None
) -> KeptBackup | None:
    """Write a backup atomically, and return the previous file if it had to be kept. Raises MesosctlError.

    `add_volumes` is called to append the data of persistent volumes to the encrypted file.
    """
    with contents.open_for_writing(path, new, passphrase) as writer:
        add_volumes(writer)
        reason = _explain_why_to_keep(path, new, passphrase) if path.exists() else ""
        return keep_for_good(path, reason) if reason else None


def keep_for_good(path: Path, reason: str) -> KeptBackup:
    """Give a file a name under which no later backup replaces or deletes it, unless it has one. Raises OSError."""
    kept = next(name for name in _generate_kept_names(path) if not name.exists() or name.samefile(path))
    if not kept.exists():
        preserve_as(path, kept)
    return KeptBackup(kept, reason)


def preserve_as(path: Path, kept: Path) -> None:
    """Give another name to a file that is about to be replaced. Raises OSError."""
    try:
        # With a hard link, `path` still exists if writing the new file fails at the last moment.
        kept.hardlink_to(path.resolve())
    except OSError:  # FAT and some network file systems have no links
        path.rename(kept)


def format_file_time(path: Path) -> str:
    return time.strftime("%Y%m%d-%H%M%S", time.localtime(path.stat().st_mtime))


def list_kept_backups(path: Path) -> list[Path]:
    """Return the earlier backups that were kept when `path` was overwritten, oldest first."""
    return sorted(path.parent.glob(f"{glob.escape(path.name)}{KEPT_SUFFIX}*"))


def _generate_kept_names(path: Path) -> Iterator[Path]:
    """Yield possible names for the kept file: first `backup.kept-20250131-020000`, then with `.2`, `.3` and so on."""
    name = path.name + KEPT_SUFFIX + format_file_time(path)
    yield path.with_name(name)
    yield from (path.with_name(f"{name}.{number}") for number in itertools.count(2))


def _explain_why_to_keep(path: Path, new: Contents, passphrase: Secret) -> str:
    """Return why the backup at `path` must be kept, or "" if `new` can replace it.

    The text lists everything that the new backup lacks, because the operator relies on that list to decide which kept
    files to delete.
    """
    try:
        old = contents.read(sealed.read(path), passphrase, path)
    except RefusedError as error:
        return f"it cannot be opened: {error.what}"
    if old.cluster != new.cluster:
        return f"it belongs to the cluster {old.cluster}"
    return describe_loss(old, new)


def describe_loss(old: Contents, new: Contents) -> str:
    """Return what would be lost if `new` replaced `old`, a backup of the same cluster, or "" if nothing would."""
    # A kind of content, such as "apps", counts as missing if the new backup has none of the old backup's names of that
    # kind. It is not enough that the new backup has some app: one app that was started to test the new hosts does not
    # make up for the lost apps.
    before, after = _list_valuable_names(old), _list_valuable_names(new)
    missing = [kind for kind, names in before.items() if names and names.isdisjoint(after[kind])]

    # Volumes are treated more strictly: one missing volume is a reason to keep the file. Compare the volumes' ids,
    # because an app that was created again has the same name but a new, empty volume.
    saved = {volume.id for volume in new.volumes}
    if apps := sorted({volume.app for volume in old.volumes if volume.id not in saved}):
        missing.append(f"copy of an earlier or omitted volume of {list_some(apps, 'in all')}")
    return f"the new one lacks its {' and its '.join(missing)}" if missing else ""


def _list_valuable_names(backup: Contents) -> dict[str, set[str]]:
    """Return the names of what a backup contains, by kind: its apps, its jobs, and the private key of the CA.

    The key has no name, so the cluster's name is used in its place.
    """
    return {
        "apps": set(trees.list_app_versions(backup.data)) if backup.data else set(),
        "jobs": set(trees.list_jobs(backup.data)) if backup.data else set(),
        "authority's key": {backup.cluster} if _has_authority_key(backup) else set(),
    }


def _has_authority_key(backup: Contents) -> bool:
    with suppress(KeyError, ValueError):
        secrets = vault.parse(backup.state[ClusterState(Path()).secrets.name].content)
        return any(generation.authority.key for generation in secrets.generations)
    return False
