"""Chooses the ports between ZooKeeper's servers that the firewall's check connects to."""

from collections.abc import Mapping

from mesosctl.model import Cluster, Host, Role


def list_peer_ports_to_probe(cluster: Cluster, node: Host, modes: Mapping[str, str]) -> list[tuple[Host, int]]:
    """Return the other ZooKeeper servers' ports to which the quorum does not prove a route from `node`.

    ZooKeeper logs an error for each connection to those ports that does not come from a peer. `modes` has each server's
    mode by its name.
    """
    in_quorum = {name for name, mode in modes.items() if mode in ("leader", "follower")}
    targets = []
    for server in cluster.with_role(Role.ZOOKEEPER):
        if server.name == node.name:
            continue
        if not {node.name, server.name} <= in_quorum:
            targets += [(server, cluster.zookeeper.peer_port), (server, cluster.zookeeper.election_port)]
        elif modes[server.name] == "follower":
            # This route is needed only when the follower becomes the leader. Until then, nothing listens or logs there.
            targets.append((server, cluster.zookeeper.peer_port))
    return targets
