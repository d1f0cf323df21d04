"""Safety checks that protect the data of each ZooKeeper server, including a server that mesosctl did not install.

The checks cover servers that mesosctl did not install (*foreign* servers), unreadable or incomplete data, moves to
another directory, and changes of server ids and ports. `zookeeper_members.py` checks changes of the ensemble's members.
"""

from collections.abc import Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF, Peer, ZooKeeperFacts, ZooKeeperProcess
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.zookeeper import place as zookeeper_place
from mesosctl.tasks.zookeeper.members import find_configured_ensembles

SPARE_MB = 64
"""The space that must remain free on the target file system after data has been moved there."""


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    for host in cluster.with_role(Role.ZOOKEEPER):
        if host.name in facts:
            yield from _check_foreign_server(cluster, host, facts[host.name])
            yield from _check_readable(host, facts[host.name].zookeeper)
            yield from _check_transaction_log(host, facts[host.name].zookeeper)
            yield from _check_data_move(cluster, host, facts[host.name])
    yield from check_server_ids(cluster, facts)
    yield from _check_peer_ports(cluster, facts)


def _check_foreign_server(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Problem]:
    """Refuse a foreign ZooKeeper if it conflicts with mesosctl's server, or if mesosctl would move its data.

    A running foreign server is allowed if mesosctl's service can simply replace that server. The general check for
    other programs' files and ports (`ownership.py`) cannot judge this, because it does not know ZooKeeper's
    configuration.
    """
    server = facts.zookeeper
    for process in server.processes:
        is_managed = process.config == f"{CONF}/zoo.cfg" and (server.ours or process.unit == "zookeeper.service")
        if not is_managed and _collides(cluster, process) and not _can_take_over(cluster, facts, process):
            yield Problem(
                "zookeeper-foreign",
                (host.name,),
                f"a ZooKeeper that mesosctl did not install is running here: {process.unit or 'no service'}, process "
                f"{process.pid}, port {process.port or 'unknown'}, data in {process.data_dir or 'an unknown place'}",
                "give the role zookeeper to another host. To take this server over, set zookeeper.client_port, "
                "zookeeper.data_dir and zookeeper.user to its values",
            )
            return

    if not server.ours and zookeeper_place.find_place_before_move(cluster, facts) is not None:
        yield Problem(
            "zookeeper-foreign",
            (host.name,),
            f"a ZooKeeper that mesosctl did not install is set up here, with its data in {server.data_dir}",
            "give the role zookeeper to another host; to use its data for this cluster, accept this: the data are kept",
            may_be_accepted=True,
        )


def _can_take_over(cluster: Cluster, facts: Facts, process: ZooKeeperProcess) -> bool:
    """Whether mesosctl's service can replace a running server without changing its port, data directory or user."""
    zookeeper = cluster.zookeeper
    has_same_data_and_port = (process.data_dir, process.port) == (zookeeper.data_dir, str(zookeeper.client_port))
    return has_same_data_and_port and zookeeper_place.find_place_before_move(cluster, facts) is None


def _collides(cluster: Cluster, process: ZooKeeperProcess) -> bool:
    """Whether `bootstrap` would change a foreign server, or could not start a second server beside it.

    A port or data directory that could not be determined ("") counts as a collision.
    """
    zookeeper = cluster.zookeeper
    ports = {str(port) for port in (zookeeper.client_port, zookeeper.peer_port, zookeeper.election_port)}
    return (
        process.config == f"{CONF}/zoo.cfg"
        or process.unit == "zookeeper.service"
        or process.port in {"", *ports}
        or process.data_dir in {"", zookeeper.data_dir, zookeeper.data_log_dir or zookeeper.data_dir}
    )


def _get_inventory_key(cluster: Cluster, path: str) -> str:
    """Return the key of the inventory that declares the directory `path`."""
    return "zookeeper.data_dir" if path == cluster.zookeeper.data_dir else "zookeeper.data_log_dir"


def _check_readable(host: Host, server: ZooKeeperFacts) -> Iterator[Problem]:
    """Refuse an unreadable zoo.cfg or data directory, because mesosctl cannot tell whether there is data to lose."""
    if server.config == "unreadable":
        yield Problem(
            "zookeeper-unknown",
            (host.name,),
            f"{CONF}/zoo.cfg cannot be read, or has no absolute path for the data, so this run might lose data",
            "repair that file; or remove it, if no ZooKeeper ever ran here",
        )

    for directory in server.directories.values():
        if directory.read_error:
            yield Problem(
                "zookeeper-unknown",
                (host.name,),
                f"cannot tell whether this run would lose data in {directory.path}: {directory.read_error}",
                "fix that (check the disk, and whether root can read it), then run this again",
            )


def _check_transaction_log(host: Host, server: ZooKeeperFacts) -> Iterator[Problem]:
    """Refuse to start a stopped server that has snapshots, but nothing in its separate log directory.

    The log may be on a disk that is not mounted, and the server would start without its latest changes.
    """
    data, log = server.get_directory(server.data_dir), server.get_directory(server.log_dir)
    is_stopped = server.started and server.mode == "silent"  # mesosctl has started it before, and it does not answer
    has_lost_log = server.log_dir != server.data_dir and data.commits and not log.logs
    if is_stopped and has_lost_log:
        yield Problem(
            "zookeeper-data",
            (host.name,),
            f"its ZooKeeper is stopped, and {server.log_dir} has no transaction log: it would start from a snapshot, "
            "without later changes",
            "mount the disk or restore the directory, then run this again",
            may_be_accepted=True,
        )


def _check_data_move(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Problem]:
    """Refuse to move a server's data to a directory that has another ZooKeeper's data, or too little space.

    The transaction log ("log") and all other data ("rest") move separately, and are checked in turn.
    """
    server = facts.zookeeper
    if zookeeper_place.find_place_before_move(cluster, facts) is None:
        return

    zookeeper = cluster.zookeeper
    for kind, old, new in (
        ("rest", server.data_dir, zookeeper.data_dir),
        ("log", server.log_dir, zookeeper.data_log_dir or zookeeper.data_dir),
    ):
        source, target = server.get_directory(old), server.get_directory(new)
        # Nothing moves if both paths lead to the same directory, for example through a symlink.
        if old == new or (source.identity and source.identity == target.identity):
            continue

        # Data that is already in the target normally belongs to another ZooKeeper. There are two exceptions. First, an
        # interrupted move may have put the data there. `server.moved` lists the unfinished moves, as a mapping from
        # (target, kind) to source. Second, the server may already use the target for its other kind of data. For
        # example, the log may move into the directory that has the server's snapshots.
        is_from_interrupted_move = (new, kind) in server.moved or server.moved.get((old, kind)) == new
        is_own_directory = new in (server.data_dir, server.log_dir)
        has_foreign_logs = target.logs and (kind == "log" or not is_own_directory)
        has_foreign_snapshots = target.snapshots and (kind == "rest" or not is_own_directory)
        if (has_foreign_logs or has_foreign_snapshots) and not is_from_interrupted_move:
            yield Problem(
                "zookeeper-directory",
                (host.name,),
                f"the data would move from {old} to {new}, which holds another ZooKeeper's data",
                f"choose an empty directory ({_get_inventory_key(cluster, new)}), or move away the contents of {new}",
            )
            return

        if source.mount != target.mount and target.free_mb < server.size_mb + SPARE_MB:
            yield Problem(
                "zookeeper-space",
                (host.name,),
                f"the data would move from {old} to {new}: they take {server.size_mb} MB, and {target.mount} has "
                f"{target.free_mb} MB free",
                f"free some space, or choose another directory ({_get_inventory_key(cluster, new)})",
            )
            return


def check_server_ids(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to change a server's id. The server would forget its votes, and could vote twice."""
    configured_ensembles = find_configured_ensembles(cluster, facts)
    for host in cluster.with_role(Role.ZOOKEEPER):
        if host.name in facts:
            yield from _check_myid(cluster, host, facts[host.name], configured_ensembles)

    # The check above needs a host's `myid`, which is unknown if the host is unreachable or has no such file. For such
    # hosts, find the host's id in the other servers' zoo.cfg, and compare that id with the inventory. zoo.cfg may list
    # the host by its `address` or by its `entry`, the name that the inventory uses for SSH.
    hosts_by_address = {
        bracket_ipv6(alias): host for host in cluster.with_role(Role.ZOOKEEPER) for alias in (host.entry, host.address)
    }
    reported: set[str] = set()
    for ensemble in configured_ensembles:
        for server_id, peer in ensemble.items():
            peer_host = hosts_by_address.get(peer.address)
            if not peer_host or peer_host.zookeeper_id == server_id or peer_host.name in reported:
                continue
            if _get_myid(cluster, facts.get(peer_host.name)):
                continue

            reported.add(peer_host.name)
            yield Problem(
                "zookeeper-id",
                (peer_host.name,),
                f"the ensemble knows {peer.address} as server {server_id}, the inventory says {peer_host.zookeeper_id}",
                f"set zookeeper_id: {server_id}",
            )


def _check_myid(
    cluster: Cluster, host: Host, facts: Facts, configured_ensembles: Sequence[Mapping[int, Peer]]
) -> Iterator[Problem]:
    """Refuse a host whose file `myid` contradicts the inventory or zoo.cfg. The advice says which value to correct.

    `configured_ensembles` has each distinct list of servers in the hosts' zoo.cfg files.
    """
    myid = _get_myid(cluster, facts)
    if not myid:
        return

    path = f"{facts.zookeeper.data_dir or cluster.zookeeper.data_dir}/myid"
    addresses = {bracket_ipv6(host.entry), bracket_ipv6(host.address)}
    configured_ids = {
        server_id
        for ensemble in configured_ensembles
        for server_id, peer in ensemble.items()
        if peer.address in addresses
    }
    matches_inventory = int(myid) == host.zookeeper_id

    if len(configured_ids) == 1 and int(myid) not in configured_ids:
        [configured_id] = configured_ids
        # `myid` contradicts zoo.cfg. Advise correcting `myid` in two cases. In the first, the inventory agrees with
        # zoo.cfg. In the second, the inventory's id is merely a copy of the wrong `myid`. That happens if the inventory
        # lists its hosts by role (`has_role_lists`), and so declares no ids. mesosctl then takes each host's id from
        # its `myid`, unless another server has that id.
        is_id_taken_from_myid = cluster.origins.has_role_lists and not any(
            int(myid) in ensemble for ensemble in configured_ensembles
        )
        if configured_id == host.zookeeper_id or is_id_taken_from_myid:
            yield Problem(
                "zookeeper-id",
                (host.name,),
                f"its ZooKeeper has the id {myid} in {path}, but zoo.cfg gives its address the id {configured_id}",
                f"write {configured_id} into {path} on that host, and run this again. If the machine is really another "
                "server, correct its address instead; if it is a clone of one, empty its ZooKeeper data directory",
            )
            return

    if matches_inventory:
        return
    if cluster.origins.has_role_lists:
        what = f"its ZooKeeper has the id {myid} in {path}, which belongs to another server of the ensemble"
        fix = "check its address. If it is a clone of that server, empty its ZooKeeper data directory"
    else:
        what = f"its ZooKeeper has the id {myid} in {path}, the inventory says {host.zookeeper_id}"
        fix = (
            f"set zookeeper_id: {myid}, or remove the host from the ensemble and empty its data "
            "directory before it returns with another id"
        )
    yield Problem("zookeeper-id", (host.name,), what, fix)


def _get_myid(cluster: Cluster, facts: Facts | None) -> str:
    """Return the content of a host's file `myid`, or "" if it is unknown.

    The file is looked up in the server's current data directory, or in the inventory's if the server has none yet.
    """
    if facts is None:
        return ""
    server = facts.zookeeper
    return server.get_directory(server.data_dir or cluster.zookeeper.data_dir).myid


def _check_peer_ports(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Refuse to change the peer or election port of a running ensemble.

    The servers restart one at a time, and would not find each other while their ports differ.
    """
    zookeeper = cluster.zookeeper
    new_ports = (zookeeper.peer_port, zookeeper.election_port)
    members = {host.zookeeper_id for host in cluster.with_role(Role.ZOOKEEPER)}
    serving = [host_facts.zookeeper for host_facts in facts.values() if host_facts.zookeeper.serves]

    for server in serving:
        old_ports = {(peer.peer_port, peer.election_port) for number, peer in server.peers.items() if number in members}
        changing_ports = old_ports - {new_ports}
        if len(server.peers) > 1 and changing_ports:
            peer_port, election_port = min(changing_ports)
            yield Problem(
                "zookeeper-ports",
                (),
                f"the ports between the servers would change from {peer_port} and {election_port} to {new_ports[0]} "
                f"and {new_ports[1]}: restarted one at a time, the servers would not find each other",
                "run `mesosctl stop-cluster`, `mesosctl bootstrap`, then `mesosctl start-cluster`; or keep "
                "zookeeper.peer_port and zookeeper.election_port",
            )
            return
