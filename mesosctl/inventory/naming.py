"""Writes the cluster's name into an inventory that has none.

The name selects the folder in which this machine stores the cluster's state. As long as the inventory has no name,
mesosctl derives a name from the file's path and the masters' addresses. Once the name is in the file, the operator can
move the file and change the masters without losing that state.
"""

from mesosctl.errors import MesosctlError
from mesosctl.inventory import edit
from mesosctl.model import DeclaredCluster, folders
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState, read_lines_or_empty
from mesosctl.support import user_files


def persist_name(cluster: DeclaredCluster, *, is_new: bool = False) -> str:
    """Write the derived name into an unnamed inventory. Return a message for the operator, or "" if there is none.

    For a cluster that is named in this way, the function also writes the file `members` in the state folder, and keeps
    it up to date. The file lists the cluster's ZooKeeper, master and Marathon hosts. It marks the name as taken, so
    that a cluster with other hosts never gets the same name.

    Pass `is_new` if the inventory was unnamed until an earlier edit of the same command wrote the name. `members` must
    still be created then.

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
            data = user_files.read_bytes(cluster.path, user_files.SETTINGS)
            name_in_file = edit.read_cluster_name(data)
            if name_in_file is None:
                edit.write(cluster.path, edit.with_name(cluster.path, data, cluster.name))
        except OSError, MesosctlError:
            return (
                f"the cluster's name could not be written into {cluster.path}. Add `name: {cluster.name}` before you "
                "move the file or change its masters"
            )
        # If another process has written a different name in the meantime, this state folder no longer belongs to the
        # file.
        if name_in_file in (None, cluster.name):
            write_private(state.members, "".join(f"{server}\n" for server in sorted(servers)))

    return (
        f"the cluster is named {cluster.name}. Keep the new `name` line in {cluster.path.name}, which identifies it"
        if name_in_file is None
        else ""
    )
