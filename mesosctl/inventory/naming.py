"""Writes the name that `mesosctl.inventory.unnamed` has derived into the inventory, so that the file can move."""

from __future__ import annotations

from mesosctl.errors import MesosctlError
from mesosctl.inventory import edit
from mesosctl.model import DeclaredCluster, folders
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.state import ClusterState, lines_of


def claim(cluster: DeclaredCluster, *, is_new: bool = False) -> str:
    """Give an unnamed inventory its name for good, and note the servers of a cluster that was named in this way.

    `is_new` says that another edit has just written the name. Returns what the operator should know, or "". Several
    processes may call this at once. Raises MesosctlError if the cluster's state cannot be written.
    """
    state, servers = ClusterState(cluster.state_dir), folders.server_routes(cluster)
    is_new = is_new or cluster.origins.is_unnamed
    if not is_new and (not state.members.exists() or set(lines_of(state.members)) == servers):
        return ""
    with state_folder(state):
        try:
            data = edit.read(cluster.path)
            name = edit.name_in(data)
            if name is None:
                edit.write(cluster.path, edit.with_name(cluster.path, data, cluster.name))
        except (OSError, MesosctlError):
            return (
                f"the cluster's name could not be written into {cluster.path}. Add `name: {cluster.name}` before you "
                "move the file or change its masters"
            )
        if name in (None, cluster.name):
            write_private(state.members, "".join(f"{server}\n" for server in sorted(servers)))
    return (
        f"the cluster is named {cluster.name}; {cluster.path.name} now says so. Commit that line"
        if name is None
        else ""
    )
