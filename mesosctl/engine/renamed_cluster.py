"""Recognizes a cluster whose inventory has got another name, so that it keeps this machine's keys."""

from pathlib import Path
from typing import NamedTuple

from mesosctl.engine.catch_up import gather_verified_facts
from mesosctl.engine.lock import refuse_if_locked
from mesosctl.errors import RefusedError
from mesosctl.inventory.load import read
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import DeclaredCluster
from mesosctl.model.record import Record, merge_records, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.tasks import identity
from mesosctl.tasks.record import recall, renaming


class FolderChange(NamedTuple):
    """Tells the caller to read the inventory again, with this `state_dir`."""

    state_dir: Path | None = None
    """The folder of the former name, or None for the folder that the inventory's name selects."""
    note: str = ""


def follow_renaming(declared: DeclaredCluster) -> FolderChange | None:
    """Find the keys that the cluster has under a former name, or return None if there are none.

    The servers are asked for the cluster's id only if a folder of another name looks like this cluster's.
    """
    if source := renaming.recover_ca_key(declared):
        return FolderChange(note=f"copied the key of the cluster's CA from {source.folder}")

    for state, cached in renaming.list_former_folders(declared):
        # The trusted host keys, and perhaps the only key that logs in, are in that folder.
        loaded = read(declared.path, require_secrets=False, state_dir=state.folder)
        if not loaded.cluster:
            continue
        cluster = resolve_cluster(loaded.cluster)
        records = recall.list_server_records(cluster, gather_verified_facts(cluster, identity.servers(cluster)))
        if records and records[0].id == cached.id:
            return finish_renaming(cluster, merge_records(records)) or FolderChange(state_dir=state.folder)
    return None


def finish_renaming(cluster: DeclaredCluster, record: Record | None = None) -> FolderChange | None:
    """Copy the former name's folder, which `cluster` uses, if the record has the new name. Otherwise return None.

    `record` defaults to the cached one.
    """
    record = record or read_cached(ClusterState(cluster.state_dir))
    if not record or record.name != cluster.name:
        return None
    try:
        refuse_if_locked(cluster)
    except RefusedError:
        # The command that renames the cluster is still writing to the folder, and will copy it when it ends.
        return None

    target = renaming.copy_former_folder(cluster, record)
    return FolderChange(note=f"copied the cluster's keys and passwords from {cluster.state_dir} to {target.folder}")
