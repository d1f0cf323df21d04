"""Writes the configuration files of all hosts into a folder of this machine, for `mesosctl render`.

Each host gets a subfolder that mirrors its root directory. A file that would take too much space if every host had a
copy is written only once, to the subfolder `_shared`.
"""

import functools
import os
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from mesosctl.errors import RefusedError, UsageError
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.model import Cluster
from mesosctl.model.user_account import UserAccount
from mesosctl.operations.setup import rendered

MAX_CHARACTERS_OF_COPIES = 100_000_000
"""The limit for the total size of all hosts' copies of one file. Above this limit, the file is written only once."""
SHARED_FOLDER = "_shared"
"""The folder for files that are written once. No host can have this name."""


@dataclass(frozen=True, slots=True)
class FileTrees:
    """The files that were rendered for each host, and the folder that they are written to."""

    directory: Path
    by_host: Mapping[str, Sequence[rendered.Rendered]]
    shared: Mapping[str, rendered.Rendered]
    """The files that are written once, by path."""

    @property
    def count(self) -> int:
        return sum(len(files) for files in self.by_host.values())


def write_files(cluster: Cluster, family: str, directory: Path, *, force: bool, dry_run: bool) -> FileTrees:
    """Render the files for hosts of an OS family, and write them to `directory` unless this is a dry run.

    Raises RefusedError if the directory is not empty and `force` is not set. Raises UsageError if the directory cannot
    be written.
    """
    trees = rendered.render_all_hosts(cluster, _make_up_facts(cluster, family))
    shared = _find_too_large_to_copy(trees)
    if not dry_run or os.path.exists(directory):
        _prepare_folder(directory, force)
    if not dry_run:
        _write_trees(directory, trees, shared)
    return FileTrees(directory, trees, shared)


def _write_trees(
    directory: Path, trees: Mapping[str, Sequence[rendered.Rendered]], shared: Mapping[str, rendered.Rendered]
) -> None:
    """Write each host's folder and the shared folder.

    The folder may have been rendered before. A file that was in the hosts' folders then may be shared now, or the other
    way round. The copies in the old place are deleted.
    """
    for host, files in trees.items():
        own = [file for file in files if shared.get(file.path) != file]
        _write_tree(f"{directory}/{host}", own, gone=shared.keys() - {file.path for file in own})
    if shared or (directory / SHARED_FOLDER).is_dir():
        paths = {file.path for files in trees.values() for file in files}
        _write_tree(f"{directory}/{SHARED_FOLDER}", shared.values(), gone=paths - shared.keys())


def _prepare_folder(directory: Path, force: bool) -> None:
    """Create the folder. Raises UsageError if that fails, and RefusedError if it has contents and `force` is off."""
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        occupied = any(directory.iterdir())
    except OSError as error:
        raise UsageError(f"cannot use {directory}: {error.strerror}", fix="use another folder") from error
    if occupied and not force:
        raise RefusedError(f"{directory} is not empty", fix="use another folder, or add --force")


def _find_too_large_to_copy(trees: Mapping[str, Sequence[rendered.Rendered]]) -> dict[str, rendered.Rendered]:
    """Return the files whose copies for all hosts would together exceed `MAX_CHARACTERS_OF_COPIES`, by path.

    This happens in a large cluster, to a file that is on every host and has a line for every host. The total size of
    its copies grows with the square of the number of hosts.
    """
    # A file of at most this size stays within the limit even if every host has a copy.
    harmless_size = MAX_CHARACTERS_OF_COPIES // (len(trees) or 1)
    counts = Counter(file for files in trees.values() for file in files if len(file.content) > harmless_size)
    shared: dict[str, rendered.Rendered] = {}
    for file, count in counts.items():
        if count > 1 and len(file.content) * count > MAX_CHARACTERS_OF_COPIES:
            shared.setdefault(file.path, file)
    return shared


def _write_tree(root: str, files: Iterable[rendered.Rendered], gone: Iterable[str] = ()) -> None:
    """Write the files below `root`, and delete the obsolete paths in `gone` if they exist.

    No file is left half written. Raises UsageError.
    """
    path = root
    try:
        is_new_root = _make_folder(root)
        created_folders: set[str] = set()
        for file in files:
            path = f"{root}{file.path}"
            for folder in _list_parent_folders(file.path):
                if folder not in created_folders:
                    _make_folder(f"{root}{folder}")
                    created_folders.add(folder)

            # In an existing folder, write under a temporary name, so that a failure leaves the old file intact.
            if is_new_root:
                _create_file(path, file)
            else:
                folder, _, name = path.rpartition("/")
                temporary = f"{folder}/.{name}.new"
                with suppress(FileNotFoundError):
                    os.unlink(temporary)
                _create_file(temporary, file)
                os.replace(temporary, path)

        if not is_new_root:
            for obsolete in gone:
                path = f"{root}{obsolete}"
                with suppress(FileNotFoundError, NotADirectoryError):
                    os.unlink(path)
    except OSError as error:
        fix = "free some space, or use another folder"
        raise UsageError(f"cannot write {path}: {error.strerror}", fix=fix) from error


def _make_folder(folder: str) -> bool:
    """Create a folder. Returns whether it is new."""
    try:
        os.mkdir(folder)
    except FileExistsError:
        return False
    return True


@functools.cache
def _list_parent_folders(path: str) -> tuple[str, ...]:
    """Return the parent folders of an absolute path, the outermost first: `/a` and `/a/b` for `/a/b/c`."""
    names = path.split("/")
    return tuple("/".join(names[:end]) for end in range(2, len(names)))


def _create_file(path: str, file: rendered.Rendered) -> None:
    """Create a file, and set its mode before writing the content. The file is deleted if the write fails."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        os.fchmod(descriptor, int(file.mode, 8))
        unwritten = memoryview(file.content.encode())
        while unwritten:
            unwritten = unwritten[os.write(descriptor, unwritten) :]
    except BaseException:
        os.unlink(path)
        raise
    finally:
        os.close(descriptor)


def _make_up_facts(cluster: Cluster, family: str) -> Facts:
    """Return the facts of a typical host, on which each SSH user has a home in /home. No real host is asked."""
    facts = make_typical_facts(family)
    names = {host.ssh.user for host in cluster.hosts}
    made_up = {name: UserAccount(name=name, uid=1000, gid=1000, home=f"/home/{name}") for name in names}
    return replace(facts, accounts={**made_up, **facts.accounts})
