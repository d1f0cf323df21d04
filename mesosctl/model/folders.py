"""Finds a cluster's folder on the control machine. Each cluster has its own, even if several have the same name.

The first cluster of a name has the folder NAME, which earlier releases read too. Its namesakes have NAME+2, NAME+3 and
so on. An inventory has no id, so its hosts lead to the folder. If they lead to none, the choice is only a guess until
the hosts have told their id (`mesosctl.tasks.record.folder`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import count

from mesosctl.model import DeclaredCluster, Host
from mesosctl.model.state import ClusterState, route, state_home


def routes(hosts: Iterable[Host]) -> set[str]:
    return {route(host.entry, host.ssh.address, host.ssh.jump) for host in hosts}


def server_routes(cluster: DeclaredCluster) -> set[str]:
    return routes(host for host in cluster.hosts if host.is_server)


def further(name: str) -> Iterator[ClusterState]:
    """The folders that a further cluster of this name could have, without end. No cluster has `+` in its name."""
    return (ClusterState(state_home() / f"{name}+{number}") for number in count(2))
