"""Moves a ZooKeeper server to the directories, port and user that the inventory declares.

Directories, owner of the files, address and port take effect together when the server restarts in its turn. Until then
zoo.cfg has the present ones, so that a server that starts in between, for instance after a reboot, finds its data, and
clients find the server. `move.sh` does the move.
"""

from __future__ import annotations

import functools
import importlib.resources

from mesosctl.facts import Facts
from mesosctl.facts.zookeeper import CONF, ZooKeeperFacts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Command
from mesosctl.templates.filters import sh

DATA_ENTRIES = ("version-2/", "myid", "zookeeper_server.pid", ".mesosctl-log", ".mesosctl-rest", "before-recovery-*/")
LOG_ENTRIES = ("zookeeper.log", "zookeeper.log.*", "zookeeper_audit.log*", "zookeeper.out", "zookeeper-*.out")


def declared(cluster: Cluster) -> dict[str, str]:
    """The declared place of the servers, as settings of zoo.cfg."""
    zookeeper = cluster.zookeeper
    place = {"dataDir": zookeeper.data_dir, "clientPort": str(zookeeper.client_port)}
    if zookeeper.data_log_dir:
        place["dataLogDir"] = zookeeper.data_log_dir
    if address := zookeeper.settings.get("clientPortAddress"):
        place["clientPortAddress"] = address
    return place


def present(cluster: Cluster, facts: Facts) -> dict[str, str] | None:
    """The present place of a host's server, in the same form; None if it has no data yet, or does not have to move."""
    server = facts.zookeeper
    if server.config != "read" or not has_data(server):
        return None

    place = {"dataDir": server.data_dir}
    if server.log_dir != server.data_dir:
        place["dataLogDir"] = server.log_dir
    place |= {key: server.settings[key] for key in ("clientPort", "clientPortAddress") if key in server.settings}

    is_in_place = _with_log_dir(place) == _with_log_dir(declared(cluster))
    return None if is_in_place and _keeps_owner(cluster, facts) else place


def _with_log_dir(place: dict[str, str]) -> dict[str, str]:
    """Without a directory of its own, the transaction log is in the data directory."""
    return {"dataLogDir": place["dataDir"], **place}


def _keeps_owner(cluster: Cluster, facts: Facts) -> bool:
    return owner(facts) in ("", cluster.zookeeper.user)


def has_data(server: ZooKeeperFacts) -> bool:
    """Whether the present server has run."""
    data, log = server.directory(server.data_dir), server.directory(server.log_dir)
    return data.snapshots or log.logs


def owner(facts: Facts) -> str:
    """The user that owns the data of the present server, "" if there are none."""
    server = facts.zookeeper
    return server.directory(server.data_dir).owner.partition(":")[0] if has_data(server) else ""


def move(cluster: Cluster, host: Host, facts: Facts) -> Command | None:
    """The move of a host's server, done while it is stopped; None if there is nothing to do."""
    server, zookeeper = facts.zookeeper, cluster.zookeeper
    current = present(cluster, facts)
    if current is None and not server.moved:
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
        "former_user": owner(facts),
        "user": zookeeper.user,
        "id": str(host.zookeeper_id),
        "manager": facts.init,
    }
    script = "".join(f"{name}={sh(value)}\n" for name, value in variables.items()) + _script()

    return Command(
        name=_title(cluster, facts, current), check=f"{script}zk_moved", apply=f"{script}zk_move", notify=("zookeeper",)
    )


def _title(cluster: Cluster, facts: Facts, current: dict[str, str] | None) -> str:
    """The title of the move, as `plan` shows it."""
    if current is None:
        return "end of an interrupted move of ZooKeeper's data"

    old, new = _with_log_dir(current), _with_log_dir(declared(cluster))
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
        changes.append(f"files from the user {owner(facts)} to {cluster.zookeeper.user}")
    return f"move of ZooKeeper's {', '.join(changes)}"


@functools.cache
def _script() -> str:
    text = importlib.resources.files(__package__).joinpath("move.sh").read_text()
    return "".join(line for line in text.splitlines(keepends=True) if not line.lstrip().startswith("#"))
