"""Carries a cluster's state folder over to the cluster's new name.

Commands use the folder of the former name until the servers have recorded the new one, so a refused or dry run creates
nothing. The folder is then copied, and the original is marked as superseded.
"""

import os
import shutil
from contextlib import suppress
from dataclasses import replace
from itertools import chain

from mesosctl.model import DeclaredCluster, folders
from mesosctl.model.known_hosts import merge_lines
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.record import Record, find_folder_with_id, list_cached_records, read_cached
from mesosctl.model.state import ClusterState, is_inventory_listed, list_folders_named, read_lines_or_empty
from mesosctl.security import vault

_SOFTWARE_CACHES = ("bundles", "downloads")


def list_former_folders(cluster: DeclaredCluster) -> list[tuple[ClusterState, Record]]:
    """Return the folders that the cluster may have had under another name, with their records, the newest first.

    This judges only by the inventory. The caller must compare each record's id with the one on the servers.
    """
    own, servers = ClusterState(cluster.state_dir), folders.server_routes(cluster)
    own_record = read_cached(own)
    has_own_folder = own_record and own_record.routes & servers and not own.superseded.exists()
    if has_own_folder or cluster.origins.is_unnamed:
        return []

    current = [(state, record) for state, record in list_cached_records() if not state.superseded.exists()]
    ids_with_this_name = {record.id for state, record in current if state.cluster_name == cluster.name}
    candidates = []
    for state, record in current:
        is_related = record.routes & servers or is_inventory_listed(cluster.path, state.inventories)
        if is_related and record.id not in ids_with_this_name:
            candidates.append((state, record))
    return sorted(candidates, key=lambda candidate: candidate[1].revision, reverse=True)


def is_renaming_intended(cluster: DeclaredCluster) -> bool:
    """Whether the cluster uses its former folder, and the name was changed in the cluster's own inventory.

    A new name in another file is more likely a copy for a second cluster, whose addresses were not changed.
    """
    state = ClusterState(cluster.state_dir)
    return state.cluster_name != cluster.name and is_inventory_listed(cluster.path, state.inventories)


def copy_former_folder(cluster: DeclaredCluster, record: Record) -> ClusterState:
    """Copy the folder that the cluster uses to one of its present name, and return that. Raises MesosctlError.

    If NAME belongs to another cluster, the copy becomes NAME+2. An interrupted copy is repeated by the next command.
    """
    source = ClusterState(cluster.state_dir)
    with lock_state_folder(source):
        existing = find_folder_with_id(cluster.name, [record.id])
        candidates = chain(list_folders_named(cluster.name)[:1], folders.generate_further_folders(cluster.name))
        target = existing or next(filter(_is_unused, candidates))
        # Another process may have made the copy in the meantime.
        if not existing or existing.superseded.exists():
            with lock_state_folder(target):
                _copy_files(source, target)
                _link_software_caches(source, target)
        write_private(source.superseded, f"{target.folder}\n")
    return target


def _is_unused(state: ClusterState) -> bool:
    """Whether a folder is missing, or has only what `hosts trust`, plans and refused commands leave behind."""
    leftovers = {state.known_hosts, state.audit, state.lock, state.superseded}
    leftovers.update(state.folder / name for name in _SOFTWARE_CACHES)
    return not os.path.lexists(state.folder) or (state.folder.is_dir() and leftovers >= set(state.folder.iterdir()))


def _copy_files(source: ClusterState, target: ClusterState) -> None:
    """Give `target` the files of `source`. It keeps its own audit log and its keys of further hosts."""
    paths = set(source.folder.iterdir()) - {source.lock, source.superseded}
    contents: dict[str, str | bytes] = {path.name: path.read_bytes() for path in paths if path.is_file()}
    host_keys = merge_lines(read_lines_or_empty(source.known_hosts), read_lines_or_empty(target.known_hosts))
    audit = dict.fromkeys((*read_lines_or_empty(source.audit), *read_lines_or_empty(target.audit)))
    contents[target.known_hosts.name] = "".join(f"{line}\n" for line in host_keys)
    contents[target.audit.name] = "".join(f"{line}\n" for line in audit)

    # A cluster that returns to an earlier name must not get back what it has deleted since, such as a drain's note.
    if target.superseded.exists():
        left_at = target.superseded.stat().st_mtime_ns
        for path in set(target.folder.iterdir()) - {target.lock, target.superseded}:
            if path.name not in contents and path.is_file() and path.stat().st_mtime_ns <= left_at:
                path.unlink()
    else:
        write_private(target.superseded, f"{source.folder}\n")

    # The record claims the folder for this cluster, and the marker keeps it out of use until it is complete.
    write_private(target.record, source.record.read_bytes())
    for name, content in contents.items():
        write_private(target.folder / name, content)
    target.superseded.unlink()


def _link_software_caches(source: ClusterState, target: ClusterState) -> None:
    """Share the cached archives through hard links. An archive that cannot be linked is fetched again when needed."""
    for name in _SOFTWARE_CACHES:
        with suppress(OSError):
            shutil.copytree(source.folder / name, target.folder / name, copy_function=os.link, dirs_exist_ok=True)


def recover_ca_key(cluster: DeclaredCluster) -> ClusterState | None:
    """Copy a missing CA key from another folder of the same cluster, and return that folder, or None if none has it.

    The key stays behind if Ansible or an earlier release renames a cluster.
    """
    own = ClusterState(cluster.state_dir)
    record = read_cached(own) if cluster.vault and not cluster.vault.signer else None
    if not record:
        return None

    for state, other_record in list_cached_records():
        former = vault.read(state) if state != own and other_record.id == record.id else None
        if not former:
            continue
        with_key = {old.authority.certificate: old.authority for old in former.generations if old.authority.key}
        with lock_state_folder(own):
            stored = vault.read(own)
            if stored and not stored.signer:
                generations = tuple(
                    replace(generation, authority=with_key.get(generation.authority.certificate, generation.authority))
                    for generation in stored.generations
                )
                if (completed := replace(stored, generations=generations)).signer:
                    vault.write(own, completed)
                    return state
    return None
