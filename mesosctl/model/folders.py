"""Helpers for choosing the folder in which the machine that runs mesosctl keeps a cluster's state.

Each cluster has its own folder, even if several have the same name. The first has the folder NAME, which earlier
releases of mesosctl read too. The others have NAME+2, NAME+3 and so on.

An inventory does not contain the cluster's id, so the folder is recognized by the "routes" of its hosts. A route is a
host's address as the inventory lists it (`host.entry`), together with the way in which SSH reaches it. If no folder
matches, the choice is only a guess until the hosts have reported the cluster's id (see `mesosctl.tasks.record.folder`).
"""

from collections.abc import Iterable, Iterator
from itertools import count

from mesosctl.model import DeclaredCluster, Host
from mesosctl.model.state import ClusterState, format_route, state_home


def collect_routes(hosts: Iterable[Host]) -> set[str]:
    return {format_route(host.entry, host.ssh.address, host.ssh.jump) for host in hosts}


def server_routes(cluster: DeclaredCluster) -> set[str]:
    """Return the routes of the hosts that run ZooKeeper, a master or Marathon."""
    return collect_routes(host for host in cluster.hosts if host.is_server)


def generate_further_folders(name: str) -> Iterator[ClusterState]:
    """Yield NAME+2, NAME+3 and so on without end: the possible folders for another cluster with this name.

    They cannot clash with the first folder of another cluster, because no name contains `+`.
    """
    return (ClusterState(state_home() / f"{name}+{number}") for number in count(2))
