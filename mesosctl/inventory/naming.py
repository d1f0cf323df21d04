"""Writes the cluster's name into an inventory that has none.

The name selects the cluster's state folder on this machine. As long as the inventory has no name,
`mesosctl.inventory.unnamed` derives one from the file's path and its masters. Once the name is in the file, the file
can be moved and the masters can change.
"""

from __future__ import annotations

from mesosctl.errors import MesosctlError
from mesosctl.inventory import edit
from mesosctl.model import DeclaredCluster, folders
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState, read_lines_or_empty


def persist_name(cluster: DeclaredCluster, *, is_new: bool = False) -> str:
    """Write the derived name into an unnamed inventory. Return a message for the operator, or "" if there is none.

    A cluster that was named in this way has a file `members` in its state folder, with the SSH routes to its ZooKeeper,
    master and Marathon hosts. This function also keeps that file up to date. `is_new` says that another edit has just
    written the name, so the file must be created.

    Several processes may call this at once. Raise MesosctlError if the cluster's state folder cannot be written.
    """
    state, servers = ClusterState(cluster.state_dir), folders.server_routes(cluster)
    is_new = is_new or cluster.origins.is_unnamed
    if not is_new:
        are_members_outdated = state.members.exists() and set(read_lines_or_empty(state.members)) != servers
        if not are_members_outdated:
            return ""

    with lock_state_folder(state):
        try:
            data = edit.read(cluster.path)
            name_in_file = edit.read_cluster_name(data)
            if name_in_file is None:
                edit.write(cluster.path, edit.with_name(cluster.path, data, cluster.name))
        except (OSError, MesosctlError):
            return (
                f"the cluster's name could not be written into {cluster.path}. Add `name: {cluster.name}` before you "
                "move the file or change its masters"
            )
        if name_in_file in (None, cluster.name):
            write_private(state.members, "".join(f"{server}\n" for server in sorted(servers)))

    return (
        f"the cluster is named {cluster.name}; {cluster.path.name} now says so. Commit that line"
        if name_in_file is None
        else ""
    )
