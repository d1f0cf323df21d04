"""Moves a ZooKeeper server to the directories, port and user that the inventory declares.

A server's *place* is a dict of the settings `dataDir`, `dataLogDir`, `clientPort` and `clientPortAddress` of zoo.cfg. A
new place and a new owner of the files take effect together, while the server is stopped during a rolling restart. The
shell script `move.sh` does the move.

Until the move, zoo.cfg keeps the current place. So clients still find the server, and the server still finds its data
if it restarts early, for instance after a reboot.
"""

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF, ZooKeeperFacts
from mesosctl.model import Cluster, Host
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh

DATA_ENTRIES = ("version-2/", "myid", "zookeeper_server.pid", ".mesosctl-log", ".mesosctl-rest", "before-recovery-*/")
"""Patterns for the server's own files in a data directory. Any other file there belongs to another program."""
LOG_ENTRIES = ("zookeeper.log", "zookeeper.log.*", "zookeeper_audit.log*", "zookeeper.out", "zookeeper-*.out")
"""Patterns for the server's files in its directory for log messages."""


def get_declared_place(cluster: Cluster) -> dict[str, str]:
    """Return the place that the inventory declares for all servers."""
    zookeeper = cluster.zookeeper
    place = {"dataDir": zookeeper.data_dir, "clientPort": str(zookeeper.client_port)}
    if zookeeper.data_log_dir:
        place["dataLogDir"] = zookeeper.data_log_dir
    if address := zookeeper.settings.get("clientPortAddress"):
        place["clientPortAddress"] = address
    return place


def find_place_before_move(cluster: Cluster, facts: Facts) -> dict[str, str] | None:
    """Return the server's current place if the server has to move, and otherwise None.

    A change of the user also counts as a move. A server without data never has to move.
    """
    server = facts.zookeeper
    if server.config != "read" or not has_data(server):
        return None

    place = {"dataDir": server.data_dir}
    if server.log_dir != server.data_dir:
        place["dataLogDir"] = server.log_dir
    place |= {key: server.settings[key] for key in ("clientPort", "clientPortAddress") if key in server.settings}

    is_in_place = _with_log_dir(place) == _with_log_dir(get_declared_place(cluster))
    return None if is_in_place and _keeps_owner(cluster, facts) else place


def _with_log_dir(place: dict[str, str]) -> dict[str, str]:
    """Return the place with `dataLogDir` filled in. By default, the transaction log is in the data directory."""
    return {"dataLogDir": place["dataDir"], **place}


def _keeps_owner(cluster: Cluster, facts: Facts) -> bool:
    return get_data_owner(facts) in ("", cluster.zookeeper.user)


def has_data(server: ZooKeeperFacts) -> bool:
    """Whether the host's current server has run, and so has snapshots or a transaction log."""
    data, log = server.get_directory(server.data_dir), server.get_directory(server.log_dir)
    return data.snapshots or log.logs


def get_data_owner(facts: Facts) -> str:
    """Return the user who owns the current server's data, or "" if it has no data."""
    server = facts.zookeeper
    return server.get_directory(server.data_dir).owner.partition(":")[0] if has_data(server) else ""


def build_move_command(cluster: Cluster, host: Host, facts: Facts) -> Command | None:
    """Return the command that moves a host's stopped server, or that finishes an interrupted move.

    Returns None if there is nothing to do. The command uses two functions of `move.sh`: `zk_moved` succeeds if the move
    is complete, and otherwise `zk_move` is run.
    """
    server, zookeeper = facts.zookeeper, cluster.zookeeper
    current = find_place_before_move(cluster, facts)
    was_interrupted = bool(server.moved)
    if current is None and not was_interrupted:
        return None

    variables = {
        "conf": CONF,
        "from_data": server.data_dir,
        "from_log": server.log_dir,
        "to_data": zookeeper.data_dir,
        "to_log": zookeeper.data_log_dir or zookeeper.data_dir,
        "logs": zookeeper.log_dir,
        "data_entries": " ".join(DATA_ENTRIES),
        "log_entries": " ".join(LOG_ENTRIES),
        "former_user": get_data_owner(facts),
        "user": zookeeper.user,
        "id": str(host.zookeeper_id),
        "manager": facts.init,
    }
    script = "".join(f"{name}={sh(value)}\n" for name, value in variables.items())
    script += read_compact_script("tasks/zookeeper/move.sh")

    return Command(
        name=_describe_move(cluster, facts, current),
        check=f"{script}zk_moved",
        apply=f"{script}zk_move",
        notify=("zookeeper",),
    )


def _describe_move(cluster: Cluster, facts: Facts, current: dict[str, str] | None) -> str:
    """Return the title of the move for `mesosctl plan`.

    `current` is the server's current place. It is None if the only remaining work is to finish an interrupted move.
    """
    if current is None:
        return "end of an interrupted move of ZooKeeper's data"

    old, new = _with_log_dir(current), _with_log_dir(get_declared_place(cluster))
    log_moves_with_data = old["dataLogDir"] == old["dataDir"] and new["dataLogDir"] == new["dataDir"]
    if log_moves_with_data:
        del old["dataLogDir"], new["dataLogDir"]

    words = {"dataDir": "data", "dataLogDir": "transaction log", "clientPort": "port", "clientPortAddress": "address"}
    changes = [
        f"{word} from {old.get(key, 'the default')} to {new.get(key, 'the default')}"
        for key, word in words.items()
        if old.get(key) != new.get(key)
    ]
    if not _keeps_owner(cluster, facts):
        changes.append(f"files from the user {get_data_owner(facts)} to {cluster.zookeeper.user}")
    return f"move of ZooKeeper's {', '.join(changes)}"
