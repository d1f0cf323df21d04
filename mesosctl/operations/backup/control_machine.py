"""Exports and imports the files about a cluster that mesosctl keeps on the machine where it runs.

These files are the inventory, the files that the inventory refers to, and the cluster's "state folder"
(`ClusterState`). The state folder holds SSH keys, known hosts, users and the audit log. It also holds the vault, and a
copy of the cluster record.

An "export" is a backup, or a file from `mesosctl state export`. Both contain all these files. `collect` reads the files
for an export. `plan_import` compares an export with this machine by content, and yields the files that are missing,
damaged or older here. `apply` writes those files. An SSH key that has been replaced on either machine is never brought
back.

For each file that people edit, a counter called its "revision" tells which machine has the newer version (see
`revisions.py`).
"""

import json
import os
import subprocess
import time
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import yaml
from msgspec.structs import replace

from mesosctl.engine.lock import LocalLock, describe_operator
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inventory.load import Loaded, read_bytes
from mesosctl.model import DeclaredCluster, folders
from mesosctl.model.known_hosts import SYSTEM_ROUTE_COMMENT, list_names_in_line, merge_lines
from mesosctl.model.private_files import back_up_file, lock_state_folder, write_private
from mesosctl.model.record import (
    Record,
    find_folder_with_id,
    find_likeliest_folder,
    parse_record,
    read_cached,
    read_known_routes,
)
from mesosctl.model.report import new_run_id
from mesosctl.model.secret_keys import format_keys, merge_keys, parse_keys
from mesosctl.model.state import ClusterState, list_folders_named
from mesosctl.model.users import Users, format_users, merge_users, parse_users
from mesosctl.model.vault import Vault
from mesosctl.operations.backup import personal_files, revisions
from mesosctl.operations.backup.contents import BackupFile, Contents, Data, SharedFile
from mesosctl.operations.backup.inventory_files import normalize_path, place_files
from mesosctl.operations.backup.revisions import Revision
from mesosctl.security import users, vault, vault_merge
from mesosctl.support.text import list_some, plural
from mesosctl.tasks.ssh.keys import extract_key

MAX_FILE_BYTES = 1024 * 1024
"""The size limit in bytes for exporting a file that the inventory refers to. Secrets and keys are smaller."""
KEPT_COPY_SUFFIX = ".before-import"
"""When an import replaces a file, it keeps a copy of the old file under a name with this suffix."""
_STATE_LAYOUT = ClusterState(Path())
"""A `ClusterState` without a real folder, which is used only to look up the names of the files in a state folder."""
REVISIONS = _STATE_LAYOUT.revisions.name
"""The name of the file that lists the revisions."""
OPERATOR_KEY = "operator's key"
"""The name, in messages, of the SSH key with which this machine logs in to the hosts."""
PERSONAL_KEY = "personal-key"
"""The id with which the user allows an import of personal SSH keys: `--accept personal-key`."""
INVENTORY = "inventory"
"""The key of the inventory in the list of revisions.

The file's name cannot serve as the key, because each machine may name its inventory differently.
"""


@dataclass(frozen=True, slots=True)
class ImportedFile:
    """A file that an import writes."""

    path: Path
    file: BackupFile
    what: str
    """A description of the change for the user."""
    keeps_old_copy: bool = False
    """Whether the file's current content is kept in a copy, next to the new file."""


class ReferencedFiles(NamedTuple):
    """The files that an inventory refers to, grouped by whether an export includes them."""

    exported: list[Path]
    """The shared files, and the small files in the folder of the inventory or of the shared file that has the path."""
    personal: list[Path]
    """The user's own files in ~/.ssh, links to these files, and copies of the user's private keys."""
    others: list[Path]
    """The files that are outside those folders, or too large."""


def collect(inventory: Path, loaded: Loaded, cluster: DeclaredCluster, data: Data | None = None) -> Contents:
    """Return the contents of an export: this machine's files, and the cluster's `data` if given.

    `loaded` is the parsed inventory, which lists the files that the inventory refers to. Raises OSError.
    """
    folder = normalize_path(inventory).parent
    names = {path: os.path.relpath(path, folder) for path in classify_referenced_files(inventory, loaded).exported}
    contents = Contents(
        cluster=cluster.name,
        made=time.time(),
        by=describe_operator(),
        inventory=_read_backup_file(inventory),
        files={name: _read_backup_file(path) for path, name in names.items()},
        shared=tuple(
            SharedFile(names[path], tuple(names[file] for file in files if file in names))
            for path, files in _list_shared_files(loaded).items()
        ),
        state={
            path.name: _read_backup_file(path)
            for path in _list_exported_state_files(cluster)
            # Skip a key that is really the user's personal SSH key.
            if not personal_files.is_personal_key_in_state_folder(path)
        },
        data=data,
    )

    revisions_file = BackupFile(revisions.format_revisions(_compute_revisions(contents)), contents.made)
    return replace(contents, state={**contents.state, REVISIONS: revisions_file})


def find_state_folder(contents: Contents, inventory: Path | None = None) -> ClusterState:
    """Return the state folder on this machine that belongs to the cluster of an export.

    Several clusters may have the same name, and each has its own folder. The folder is chosen by the first of these
    rules that applies. If `inventory` describes a cluster with the export's name, and this machine has already worked
    with some of that cluster's hosts, that cluster's folder is used. If the export has a record, the folder is found by
    the cluster id in the record. Otherwise the folder is found by the export's list of servers.
    """
    name = contents.cluster
    if inventory and inventory.exists():
        cluster = read_bytes(inventory.read_bytes(), inventory, require_secrets=False).cluster
        if cluster and cluster.name == name:
            # A "route" identifies a host by how SSH reaches it.
            known_routes = read_known_routes(ClusterState(cluster.state_dir))
            if not known_routes.isdisjoint(folders.collect_routes(cluster.hosts)):
                return ClusterState(cluster.state_dir)

    # The first cluster with a given name gets the default folder. Later clusters with that name get further folders.
    default_folder = list_folders_named(name)[0]
    record = extract_record(contents)
    if not record:
        servers = _decode_file(contents.state, default_folder.members.name).splitlines()
        return find_likeliest_folder(name, set(servers), inventory or Path())

    if matching_folder := find_folder_with_id(name, [record.id]):
        return matching_folder

    # No folder has this cluster's id. Older versions of mesosctl stored no record, so a default folder without a record
    # may well belong to this cluster. Use that folder. If the guess is wrong, the import will notice that the CA
    # differs, and refuse. If the default folder has another cluster's record, take an unused folder instead.
    if not read_cached(default_folder):
        return default_folder
    return next(state for state in folders.generate_further_folders(name) if not read_known_routes(state))


def extract_record(contents: Contents) -> Record | None:
    return parse_record(_decode_file(contents.state, _STATE_LAYOUT.record.name))


def record_revisions(contents: Contents, inventory: Path | None = None) -> None:
    """Store the revisions of the files that this machine has just exported or imported. Raises MesosctlError."""
    state = find_state_folder(contents, inventory)
    with lock_state_folder(state):
        recorded = _read_recorded_revisions(state)
        # Revision 0 is only a stand-in for a file without a recorded revision, and is not stored.
        known = {name: revision for name, revision in recorded.items() if revision.number}
        write_private(state.revisions, revisions.format_revisions(known | _find_newer_revisions(contents, recorded)))


@contextmanager
def lock_control_state(contents: Contents, inventory: Path) -> Iterator[None]:
    """Lock the cluster's state folder against other mesosctl commands.

    Raises RefusedError if another command is running.
    """
    # The lock only needs the cluster's name and folder, and there may be no valid inventory yet.
    placeholder = DeclaredCluster(
        name=contents.cluster, hosts=(), path=inventory, state_dir=find_state_folder(contents, inventory).folder
    )
    lock = LocalLock(placeholder, new_run_id(), "state import")
    try:
        yield
    finally:
        lock.release()


def classify_referenced_files(inventory: Path, loaded: Loaded) -> ReferencedFiles:
    """Sort the existing files that the inventory refers to into exported, personal and other files."""
    folder, shared = normalize_path(inventory).parent, _list_shared_files(loaded)
    paths = sorted({normalize_path(path) for path in loaded.files if path.is_file()})

    files = ReferencedFiles(exported=[], personal=[], others=[])
    for path in paths:
        is_nearby = path.is_relative_to(folder) or any(path in nearby for nearby in shared.values())
        if path in shared:
            files.exported.append(path)
        elif personal_files.is_personal(path):
            files.personal.append(path)
        elif is_nearby and path.stat().st_size <= MAX_FILE_BYTES:
            files.exported.append(path)
        else:
            files.others.append(path)
    return files


def _list_shared_files(loaded: Loaded) -> dict[Path, list[Path]]:
    """Return each shared file with the files in or below its folder that it refers to."""
    nearby: dict[Path, list[Path]] = {}
    for shared, files in loaded.shared.items():
        path = normalize_path(shared)
        nearby[path] = sorted(file for file in map(normalize_path, files) if file.is_relative_to(path.parent))
    return nearby


def find_withheld_files(contents: Contents, inventory: Path, accepted: Collection[str]) -> dict[str, Path]:
    """Return the files of an export that an import will not write, as a mapping from their names to local paths.

    These files are personal SSH keys. Exports from mesosctl 0.5.0 and earlier may contain such keys. The user can
    import them with `--accept personal-key`, but even then no existing file in the user's ~/.ssh is replaced.
    """
    files = {}
    for name, path, file in place_files(contents, inventory)[1:]:
        is_in_own_ssh_folder = personal_files.is_in_own_folder(path)
        is_personal = is_in_own_ssh_folder or personal_files.is_exported_key(name, file.content)
        would_replace_own_file = is_in_own_ssh_folder and path.exists()
        if would_replace_own_file or (is_personal and PERSONAL_KEY not in accepted):
            files[name] = path
    return files


def find_missing_files(inventory: Path) -> list[Path]:
    """Return the files that the inventory refers to but this machine lacks, such as tarballs too large to export."""
    loaded = read_bytes(inventory.read_bytes(), inventory, require_secrets=False)
    return [path for path in loaded.files if not os.path.exists(path)]


def describe_export(contents: Contents, inventory: Path, loaded: Loaded) -> Iterator[str]:
    """Yield a line for each group of files that an export includes or leaves out.

    The lines for files that are left out begin with "not".
    """
    yield f"the inventory {inventory}"
    if contents.files:
        yield f"files that it refers to: {', '.join(contents.files)}"
    keys = [name for name in contents.state if name.endswith("ed25519")]
    folder = (loaded.cluster and loaded.cluster.state_dir) or find_state_folder(contents).folder
    yield f"from {folder}: {len(keys)} keys, and {len(contents.state) - len(keys)} other files"
    if loaded.cluster and loaded.cluster.vault and not loaded.cluster.vault.signer:
        yield (
            "not the key of the certificate authority, which this machine lacks. On new hosts the cluster "
            "will be restored under a new authority"
        )
    if names := list_user_names(contents):
        yield f"{plural(len(names), 'user')}: {list_some(names, 'in all')}"

    files = classify_referenced_files(inventory, loaded)
    state_files = _list_exported_state_files(loaded.cluster) if loaded.cluster else []
    if personal := [*files.personal, *filter(personal_files.is_personal_key_in_state_folder, state_files)]:
        yield f"not {', '.join(map(str, personal))}: files from ~/.ssh are personal"
    if files.others:
        yield f"not {', '.join(map(str, files.others))}: copy it yourself if it is needed elsewhere"


def list_registry_names(contents: Contents) -> list[str]:
    """Return the Docker registries for which the exported inventory has credentials.

    The inventory is parsed as plain YAML, because the files that it refers to may not exist on this machine.
    """
    names: set[str] = set()
    for file in (contents.inventory, *(contents.files[shared.name] for shared in contents.shared)):
        try:
            names.update(yaml.safe_load(file.content)["docker"]["logins"])
        except KeyError:
            continue
        except yaml.YAMLError, TypeError:  # `null` also cancels the credentials in the shared files
            break
    return sorted(names)


def list_user_names(contents: Contents) -> list[str]:
    """Return the names of the active users in an export, or none if the list of users is missing or damaged."""
    with suppress(KeyError, ValueError):
        listed = parse_users(contents.state[_STATE_LAYOUT.users.name].content)
        return sorted(user.name for user in listed if user.is_active)
    return []


def plan_import(contents: Contents, inventory: Path, accepted: Collection[str] = ()) -> Iterator[ImportedFile]:
    """Yield the files that must be written so that this machine has everything in an export.

    `inventory` is the path at which the inventory is to be stored. `accepted` has the ids that the user gave to
    `--accept`. Raises RefusedError if this machine's inventory or CA belongs to another cluster, or if the export's
    files are damaged or come from a newer mesosctl.
    """
    # This version of mesosctl writes no `format` file. A future version will write that file if it changes the layout
    # of the state folder.
    if format_number := _decode_file(contents.state, _STATE_LAYOUT.format.name):
        raise RefusedError(
            f"the control machine's files are in format {format_number.strip()}, which this release does not support",
            fix=f"install the mesosctl of {contents.by}, or a newer one",
        )

    loaded = read_bytes(inventory.read_bytes(), inventory, require_secrets=False) if inventory.exists() else None
    if loaded and loaded.cluster and loaded.cluster.name != contents.cluster:
        raise RefusedError(
            f"this is the inventory of {loaded.cluster.name}, but the file belongs to the cluster {contents.cluster}",
            where=str(inventory),
            fix="choose another file with --inventory",
        )

    state = find_state_folder(contents, inventory)
    newer_files = _find_newer_revisions(contents, _read_recorded_revisions(state))
    # An inventory also fails to load if the secrets in the state folder are damaged. So the inventory itself counts as
    # damaged only if the state folder is intact.
    errors = loaded.errors if loaded and not _is_state_folder_damaged(state) else ()
    damaged = {normalize_path(error.file) for error in errors}
    own, *others = place_files(contents, inventory)
    is_damaged = normalize_path(inventory) in damaged
    yield from _plan_edited_file(
        inventory, own.file, "inventory", has_unseen_revision=INVENTORY in newer_files, is_damaged=is_damaged
    )

    withheld = find_withheld_files(contents, inventory, accepted)
    shared_names = {name for shared in contents.shared for name in (shared.name, *shared.refers_to)}
    for name, path, file in others:
        if name in withheld or not path.is_relative_to(normalize_path(inventory).parent):
            continue
        # Each cluster counts revisions of its own. An old export must not undo what another cluster's has brought.
        is_older = name in shared_names and path.exists() and file.modified < path.stat().st_mtime
        is_news = f"./{name}" in newer_files and not is_older
        yield from _plan_edited_file(path, file, "file of the inventory", has_unseen_revision=is_news)

    yield from _plan_vault_files(state, contents, may_replace=vault_merge.OTHER_AUTHORITY in accepted)
    yield from _plan_state_files(state, contents, has_newer_hosts=state.known_hosts.name in newer_files)


def apply(files: Sequence[ImportedFile], contents: Contents, inventory: Path) -> None:
    """Write the files that `plan_import` has yielded. Raises OSError.

    Each file is replaced atomically, so an interrupted import can simply be run again.
    """
    state = find_state_folder(contents, inventory)
    with lock_state_folder(state):
        # Remember for which inventory this folder was imported, so that later commands choose the same folder.
        write_private(state.imported, f"{os.path.realpath(inventory)}\n")

        for change in files:
            # The imported operator's key is now shared with the machine that exported the key. Mark the key as
            # "borrowed", so that `mesosctl keys push` later gives this machine its own key.
            if change.path == state.operator_public:
                write_private(state.borrowed_key, change.file.content)
            change.path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            if change.keeps_old_copy:
                back_up_file(change.path, KEPT_COPY_SUFFIX)
            write_private(change.path, change.file.content)
            os.utime(change.path, (change.file.modified, change.file.modified))

    record_revisions(contents, inventory)


def find_kept_files(contents: Contents, inventory: Path, written: Collection[Path]) -> list[Path]:
    """Return the files that differ from the export, but that the import has not replaced.

    Only the inventory and the files that it refers to are considered. Such a file is kept if it is newer on this
    machine, or if git tracks it.
    """
    differing: list[Path] = []
    for _, path, file in place_files(contents, inventory):
        if path in written or not path.is_file():
            continue
        if path.read_bytes() != file.content:
            differing.append(path)
    return differing


def is_in_git(path: Path) -> bool:
    """Return whether git tracks the file. The result is False if git is not installed."""
    real = path.resolve()
    command = ["git", "--literal-pathspecs", "ls-files", "--error-unmatch", "--", real.name]
    with suppress(OSError):
        return subprocess.run(command, cwd=real.parent, capture_output=True, check=False).returncode == 0
    return False


def _list_exported_state_files(cluster: DeclaredCluster) -> list[Path]:
    state = cluster.state_dir
    return [path for path in sorted(state.iterdir()) if _is_exported(path)] if state.is_dir() else []


def _is_exported(path: Path) -> bool:
    """Return whether an entry of the state folder belongs in an export.

    Locks, hidden and temporary files, copies of replaced files, and folders with downloads are useless on another
    machine.
    """
    return (
        path.is_file()
        and not path.name.startswith(".")
        and not path.name.endswith("lock")
        and ".before-" not in path.name
    )


def _read_backup_file(path: Path) -> BackupFile:
    return BackupFile(path.read_bytes(), path.stat().st_mtime)


def _read_recorded_revisions(state: ClusterState) -> dict[str, Revision]:
    """Return the revisions that this machine has recorded. Looking up an unknown file gives revision 0."""
    return defaultdict(Revision, revisions.parse(_read_if_exists(state.revisions)))


def _find_newer_revisions(contents: Contents, recorded: dict[str, Revision]) -> dict[str, Revision]:
    """Return the revisions in an export that this machine has not seen yet, by file name.

    An export from an old mesosctl has no revision numbers. A file in such an export counts as newer only if this
    machine has recorded no revision of that file.
    """
    has_revision_numbers = REVISIONS in contents.state

    newer: dict[str, Revision] = {}
    for name, revision in _compute_revisions(contents).items():
        is_comparable = has_revision_numbers or not recorded[name].number
        if is_comparable and revision.is_news_to(recorded[name]):
            newer[name] = revision
    return newer


def _compute_revisions(contents: Contents) -> dict[str, Revision]:
    """Return the current revisions of the files that people edit, as they are in an export.

    These files are the inventory, the files that the inventory refers to, and known_hosts.
    """
    files = {INVENTORY: contents.inventory, **{f"./{name}": file for name, file in contents.files.items()}}
    files |= {name: file for name, file in contents.state.items() if name == _STATE_LAYOUT.known_hosts.name}
    recorded = contents.state[REVISIONS].content if REVISIONS in contents.state else b""
    return revisions.compute_current(recorded, {name: file.content for name, file in files.items()})


def _plan_edited_file(
    path: Path, file: BackupFile, what: str, *, has_unseen_revision: bool, is_damaged: bool = False
) -> Iterator[ImportedFile]:
    """Yield the import of a file that people edit, if the local file is missing, older, damaged or empty.

    `has_unseen_revision` says whether the export has a newer revision, which this machine has not seen yet. It is
    ignored if git tracks the file, because changes then arrive through git, and the export may well be outdated. `what`
    names the file in the message for the user.
    """
    has_unseen_revision = has_unseen_revision and not is_in_git(path)
    if not path.exists():
        yield ImportedFile(path, file, f"{what}: new")
        return

    local_content = path.read_bytes()
    may_replace = has_unseen_revision or is_damaged or not local_content
    if may_replace and local_content != file.content:
        how = "replaced" if has_unseen_revision else "damaged, and replaced"
        yield ImportedFile(path, file, _describe_replacement(path, what, how), keeps_old_copy=True)


def _describe_replacement(path: Path, what: str, how: str) -> str:
    return f"{what}: {how}; the current one will be kept as {path.name}{KEPT_COPY_SUFFIX}"


def _is_state_folder_damaged(state: ClusterState) -> bool:
    """Return whether the vault or the list of users in the state folder cannot be read."""
    try:
        vault.read(state)
        users.read(state)
    except MesosctlError:
        return True
    return False


def _read_intact_vault(state: ClusterState) -> Vault | None:
    """Return this machine's vault, or None if it is missing or damaged."""
    with suppress(MesosctlError):
        return vault.read(state)
    return None


def _plan_vault_files(state: ClusterState, contents: Contents, *, may_replace: bool) -> Iterator[ImportedFile]:
    """Yield the imports of the vault and of the files that are derived from it, such as ca.pem.

    The export's vault is first merged with this machine's vault. Raises RefusedError if the export's vault is damaged.
    Also raises if the two vaults have unrelated CAs, unless `may_replace` is true.
    """
    if state.secrets.name not in contents.state:
        return

    try:
        exported_vault = vault.parse(contents.state[state.secrets.name].content)
    except ValueError:
        what = "the certificates and passwords in the file are damaged; nothing was changed"
        raise RefusedError(what, fix="import another file. If there is none: mesosctl recover secrets") from None

    local_vault = _read_intact_vault(state)
    merged = (
        vault_merge.merge_vaults(local_vault, exported_vault, may_replace=may_replace)
        if local_vault
        else exported_vault
    )

    what = "certificates and passwords"
    for path, text in vault.render_vault_files(state, merged).items():
        # `state.secrets` is the vault's own file. Copy the exported file unchanged if possible, because a newer
        # mesosctl may have written fields that this version would drop.
        can_copy_exported_file = path == state.secrets and merged == exported_vault
        file = contents.state[path.name] if can_copy_exported_file else BackupFile(text.encode(), time.time())
        if not path.exists():
            yield ImportedFile(path, file, f"{what}: new")
        elif path != state.secrets and path.read_bytes() != file.content:
            yield ImportedFile(path, file, f"{what}: replaced")
        elif path == state.secrets and merged != local_vault:
            yield ImportedFile(
                path,
                file,
                _describe_replacement(path, what, "replaced" if local_vault else "damaged, and replaced"),
                keeps_old_copy=True,
            )


def _plan_state_files(state: ClusterState, contents: Contents, *, has_newer_hosts: bool) -> Iterator[ImportedFile]:
    """Yield the imports of everything in the state folder except the vault: first the SSH keys, then the other files.

    There are two SSH keys. This machine logs in to the hosts with the operator's key, and the masters log in with the
    nodes' key. `has_newer_hosts` says whether the export's known_hosts is newer than the local known_hosts.
    """
    exported_files = dict(contents.state)
    # The SSH keys that have been replaced or revoked, according to this machine or the export.
    revoked = {
        extract_key(line)
        for line in _merge_lines(state.replaced_keys, _decode_file(exported_files, state.replaced_keys.name))
    }
    if record := read_cached(state):
        revoked.update(record.revoked_keys)

    for private, public, what in (
        (state.operator_key, state.operator_public, OPERATOR_KEY),
        (state.node_key, state.node_public, "nodes' key"),
    ):
        # Take the private key and its companions, such as `.pub`, out of `exported_files`.
        key_files = {
            name: exported_files.pop(name) for name in list(exported_files) if name.partition(".")[0] == private.name
        }
        if private == state.operator_key and state.inventories.exists() and not private.exists():
            # `state.inventories` exists once this machine has worked with the cluster. Such a machine has been able to
            # log in without an operator's key, so it does not need a colleague's key.
            continue
        yield from _plan_ssh_key(private, public, key_files, revoked, what)

    # The vault's files and the revisions are imported elsewhere.
    for name, file in exported_files.items():
        if name not in (state.secrets.name, state.authorities.name, state.password.name, REVISIONS):
            yield from _plan_state_file(state, name, file, has_newer_hosts=has_newer_hosts)


def _plan_ssh_key(
    private: Path, public: Path, key_files: dict[str, BackupFile], revoked: Collection[str], what: str
) -> Iterator[ImportedFile]:
    """Yield the export's files of one SSH key, if this machine's key is missing, damaged or revoked.

    `key_files` has the exported files of this key, by name. Nothing is yielded if the exported key has been revoked.
    """
    local_key = extract_key("\n".join(_read_lines(public)))
    is_exported_key_usable = (
        private.name in key_files and extract_key(_decode_file(key_files, public.name).strip()) not in revoked
    )
    is_local_key_damaged = private.exists() and not _read_if_exists(private).rstrip().endswith(b"PRIVATE KEY-----")
    needs_key = not private.exists() or is_local_key_damaged or local_key in revoked
    if is_exported_key_usable and needs_key:
        for name, file in sorted(key_files.items()):
            yield ImportedFile(
                private.parent / name, file, what, keeps_old_copy=is_local_key_damaged and name == private.name
            )


def _plan_state_file(
    state: ClusterState, name: str, file: BackupFile, *, has_newer_hosts: bool
) -> Iterator[ImportedFile]:
    """Yield the import of one file of the state folder, if the export has anything that the local file lacks.

    A missing file is copied. The five kinds of files in the branches below are merged if both machines have them. Any
    other existing file belongs to an unfinished operation on this machine, such as a drain, and is not changed.
    """
    path, text = state.folder / name, file.content.decode(errors="replace")
    if not path.exists():
        yield ImportedFile(path, file, _describe_addition(name, text.splitlines()))
    elif name == state.secret_keys.name:
        yield from _plan_secret_keys_file(path, file)
    elif name == state.users.name:
        yield from _plan_users_file(path, file)
    elif name == state.replaced_keys.name:
        yield from _plan_line_file(path, _merge_lines(path, text))
    elif name == state.audit.name:
        yield from _plan_line_file(path, sorted(_merge_lines(path, text), key=_parse_audit_time))
    elif name == state.known_hosts.name:
        yield from _plan_line_file(path, _merge_known_hosts(path, file, is_newer=has_newer_hosts))


def _merge_lines(path: Path, exported_text: str) -> list[str]:
    """Return the lines of a local file, followed by the lines of `exported_text` that the local file lacks."""
    return list(_read_lines(path) | dict.fromkeys(exported_text.splitlines()))


def _plan_line_file(path: Path, lines: list[str]) -> Iterator[ImportedFile]:
    """Yield an import that sets a file to `lines`, unless the file already has all these lines.

    If the file would lose a line, a copy of the old file is kept.
    """
    present = _read_lines(path)
    if added := [line for line in lines if line not in present]:
        merged = BackupFile("".join(f"{line}\n" for line in lines).encode(), time.time())
        loses_lines = not set(present) <= set(lines)
        yield ImportedFile(path, merged, _describe_addition(path.name, added), keeps_old_copy=loses_lines)


def _plan_users_file(path: Path, file: BackupFile) -> Iterator[ImportedFile]:
    """Yield the merged list of users, if it differs from the local list. A damaged list counts as empty."""
    ours: Users = ()
    with suppress(ValueError):
        ours = parse_users(path.read_bytes())
    with suppress(ValueError):
        if (merged := merge_users(ours, parse_users(file.content))) != ours:
            yield ImportedFile(path, BackupFile(format_users(merged).encode(), time.time()), "users: updated")


def _plan_secret_keys_file(path: Path, file: BackupFile) -> Iterator[ImportedFile]:
    """Yield the merged file of the keys that encrypt the apps' secrets, if this machine lacks an exported key."""
    present = path.read_bytes()
    ours = parse_keys(present)
    if (merged := merge_keys(ours, parse_keys(file.content))) != ours:
        what = "keys of the apps' secrets: added"
        # `parse_keys` skips what it cannot read. If the parsed keys do not reproduce the file, the file is damaged, and
        # a copy is kept.
        is_damaged = present != format_keys(ours).encode()
        yield ImportedFile(path, BackupFile(format_keys(merged).encode(), time.time()), what, keeps_old_copy=is_damaged)


def _describe_addition(name: str, added: list[str]) -> str:
    """Describe for the user what the state file `name` gains, such as "3 host keys"."""
    if name == _STATE_LAYOUT.secret_keys.name:
        return "keys of the apps' secrets: new"
    if name == _STATE_LAYOUT.users.name:
        return "users: new"
    if name == _STATE_LAYOUT.record.name:
        return "the cluster's record: new"

    number = len(added)
    words = {
        "known_hosts": ("host key", "host keys"),
        "replaced_keys": ("key that was replaced", "keys that were replaced"),
        "audit.jsonl": ("record of the audit log", "records of the audit log"),
    }.get(name)
    if not words:
        return "note"
    singular, plural_form = words
    return f"{number} {singular if number == 1 else plural_form}"


def _merge_known_hosts(path: Path, file: BackupFile, *, is_newer: bool) -> list[str]:
    """Return the merged lines of the local and the exported known_hosts. If both list a host, the newer file wins.

    `is_newer` says whether the exported file is newer than the local file.
    """
    mine, theirs = list(_read_lines(path)), file.content.decode(errors="replace").splitlines()
    if not is_newer:
        return merge_lines(mine, theirs)
    return merge_lines(_keep_local_routes(theirs, mine), mine)


def _keep_local_routes(exported: Sequence[str], local: Sequence[str]) -> list[str]:
    """Return the exported known_hosts lines, with `SYSTEM_ROUTE_COMMENT` added or removed to match the local lines.

    The comment says whether this machine follows its system's ssh_config for a host. Another machine has other files,
    so its export must not change the route to a host that this machine already knows.
    """
    suffix = f" {SYSTEM_ROUTE_COMMENT}"
    known_names = {name for line in local for name in list_names_in_line(line)}
    routed_names = {name for line in local if line.endswith(suffix) for name in list_names_in_line(line)}

    lines = []
    for line in exported:
        names = list_names_in_line(line)
        if not routed_names.isdisjoint(names):
            lines.append(" ".join(line.split()[:3]) + suffix)
        elif not known_names.isdisjoint(names):
            lines.append(line.removesuffix(suffix))
        else:
            lines.append(line)
    return lines


def _read_if_exists(path: Path) -> bytes:
    with suppress(FileNotFoundError):
        return path.read_bytes()
    return b""


def _read_lines(path: Path) -> dict[str, None]:
    """Return the lines of a file as an ordered set, which is empty if the file does not exist."""
    with suppress(FileNotFoundError):
        return dict.fromkeys(path.read_text(encoding="utf-8", errors="replace").splitlines())
    return {}


def _decode_file(files: Mapping[str, BackupFile], name: str) -> str:
    """Return the text of one of an export's files, or "" if it has no such file."""
    return files[name].content.decode(errors="replace") if name in files else ""


def _parse_audit_time(line: str) -> str:
    """Return the time of a line in the audit log for sorting, or "" if the line is damaged."""
    with suppress(ValueError, AttributeError):
        return str(json.loads(line).get("time", ""))
    # A machine that lost power may have left an incomplete last line.
    return ""
