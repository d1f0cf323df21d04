"""Reads and writes the file in which the control machine keeps a copy of a secured cluster's users.

The file is in the cluster's state directory, on the machine where mesosctl runs. The masters have a copy too.
`model/users.py` defines the format.
"""

from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.model.users import Users, format_users, merge_users, parse_users


def read(state: ClusterState) -> Users:
    """Return the stored users, or none if there is no file. Raises MesosctlError if it is unreadable or damaged."""
    try:
        return parse_users(state.users.read_bytes())
    except FileNotFoundError:
        return ()
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) and error.strerror else "it is damaged"
        fix = f"move {state.users} away. The masters have a copy, which the next run will use"
        raise MesosctlError(f"the list of users cannot be read: {reason}", where=str(state.users), fix=fix) from None


def store_users(cluster: DeclaredCluster) -> None:
    """Merge the cluster's users into the stored ones, and write the file. Raises MesosctlError."""
    state = ClusterState(cluster.state_dir)
    if cluster.users and read(state) != cluster.users:
        with lock_state_folder(state):
            write_private(state.users, format_users(merge_users(read(state), cluster.users)))
