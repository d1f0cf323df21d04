"""The servers of a cluster that mesosctl has named. They tell its inventory from a copy that lists other hosts."""

from __future__ import annotations

from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState, lines_of


def of(cluster: Cluster) -> set[str]:
    """Each server's address, and the way to it: two networks may use the same addresses."""
    return {
        " via ".join(filter(None, (host.address, host.ssh.address, host.ssh.jump)))
        for host in cluster.hosts
        if host.is_server
    }


def read(state: ClusterState) -> set[str]:
    """Empty for a cluster that was named by its operator."""
    return set(lines_of(state.members))
