"""The control machine's copy of a cluster's users."""

from __future__ import annotations

from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.model.users import Users, format_users, merge_users, parse_users


def read(state: ClusterState) -> Users:
    """Raises MesosctlError."""
    try:
        return parse_users(state.users.read_bytes())
    except FileNotFoundError:
        return ()
    except (OSError, ValueError) as error:
        reason = (isinstance(error, OSError) and error.strerror) or "it is damaged"
        fix = f"move {state.users} away. The masters have a copy, which the next run will use"
        raise MesosctlError(f"the list of users cannot be read: {reason}", where=str(state.users), fix=fix) from None


def keep(cluster: DeclaredCluster) -> None:
    """Store the cluster's users. Raises MesosctlError."""
    state = ClusterState(cluster.state_dir)
    if cluster.users and read(state) != cluster.users:
        with state_folder(state):
            write_private(state.users, format_users(merge_users(read(state), cluster.users)))
