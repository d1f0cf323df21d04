"""Facts about the ZooKeeper server on a host, whether or not mesosctl installed it.

The facts cover the server's configuration, its state and the content of its data directories. mesosctl needs them to
avoid changes that would lose data. `facts/zookeeper.sh` collects the facts. `variables` supplies that script's input,
and `read` parses its output.
"""

import re
from collections.abc import Mapping
from dataclasses import field
from typing import NamedTuple

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.frozen import frozen

CONF = "/etc/zookeeper/conf"
"""The configuration directory of the server that mesosctl manages, and of Debian's packages."""

_SERVER = re.compile(r"(\[[^\]]+\]|[^:;\[]+)(?::(\d+))?(?::(\d+))?")
"""Matches `ADDRESS[:PEER_PORT[:ELECTION_PORT]]`, where an IPv6 address stands in brackets."""
_EPOCH = re.compile(r"0x[0-9a-f]{1,8}|[1-9][0-9]{0,9}")


class Peer(NamedTuple):
    """A `server.N` line of zoo.cfg: the address and ports at which the other servers reach server N."""

    address: str
    peer_port: int
    election_port: int


@frozen(kw_only=True)
class DataDirectory:
    """The content of a data directory that the inventory or the current configuration refers to.

    ZooKeeper keeps its snapshots and transaction logs in the subdirectory `version-2`.
    """

    path: str
    snapshots: bool = False
    """Whether a server has used the directory for snapshots.

    This is also true if `version-2` exists, but has no snapshot in it yet.
    """
    logs: bool = False
    """Whether it has transaction logs."""
    commits: bool = False
    """Whether clients have written data."""
    identity: str = ""
    """The directory's device and inode, or "" if the directory is missing.

    This value shows whether two paths lead to the same directory.
    """
    owner: str = ""
    """The `USER:GROUP` of its `version-2`, or of the directory itself if there is no `version-2`."""
    mount: str = ""
    """The mount point of its file system."""
    free_mb: int = 0
    myid: str = ""
    """The server's id from the file `myid`, or ""."""
    read_error: str = ""
    """Why the directory cannot be read. It is "" if the directory is readable or missing."""

    @property
    def holds_data(self) -> bool:
        return self.snapshots or self.logs or bool(self.myid)


class DataTree(NamedTuple):
    """The number of znodes that a server has after its last transaction, whose id is `zxid`."""

    version: str
    zxid: str
    nodes: int


class ZooKeeperProcess(NamedTuple):
    """A running ZooKeeper server. A field is "" if it could not be determined."""

    pid: str
    unit: str
    port: str
    config: str
    data_dir: str


@frozen(kw_only=True)
class ZooKeeperFacts:
    """Facts about a ZooKeeper server on a host, whoever installed it."""

    config: str = "absent"
    """The state of the server's configuration file: `absent`, `read` or `unreadable`.

    A file that sets no data directory counts as unreadable.

    The file is normally /etc/zookeeper/conf/zoo.cfg. But a running server may use the inventory's data directory with a
    configuration file at another path. That other file is then read instead.
    """
    settings: Mapping[str, str] = field(default_factory=dict)
    """The settings in the configuration file."""
    ours: bool = False
    """Whether mesosctl wrote the configuration file."""
    records: frozenset[str] = frozenset()
    """The paths of the ZooKeeper files and directories that mesosctl has created or replaced on the host."""
    started: bool = False
    """Whether mesosctl has started a server here, and has not removed it since."""
    pending: bool = False
    """Whether an interrupted run of mesosctl has changed the configuration, and has not restarted the server yet."""
    mode: str = ""
    """The server's state, which is one of:

    - `leader`, `follower`, `observer` or `standalone`, as the server reports it.
    - `idle`: the server runs, but has not joined an ensemble.
    - `unknown`: the server runs, but its configuration forbids it to report its state.
    - `silent`: the server does not answer, for instance because it is stopped.
    - "": the host has no ZooKeeper configuration.
    """
    version: str = ""
    """Version of the server that answered."""
    trees: Mapping[int, DataTree] = field(default_factory=dict)
    """The data of all servers at one moment, by id. Only a leader reports them, and only if their sizes differ."""
    epoch: int = 0
    """The number of the latest election that the server's files mention, or 0 if they mention none."""
    has_empty_log: bool = False
    """Whether the server does not serve, and has a transaction log without a header."""
    is_log_volatile: bool = False
    """Whether the inventory's folder for log messages is in memory, so that it is missing after a reboot."""
    directories: Mapping[str, DataDirectory] = field(default_factory=dict)
    """The data directories, by path."""
    moved: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """The moves of data between directories that mesosctl has begun and not finished.

    Each key is the target directory and the kind of files: `log` for transaction logs, or `rest` for all other files.
    The value is the source directory.
    """
    size_mb: int = 0
    """The size of the data.

    The size is only measured if the data must be moved, because the inventory declares new data directories.
    """
    processes: tuple[ZooKeeperProcess, ...] = ()
    without_snapshot: frozenset[str] = frozenset()
    """The directories that have a `version-2` with no snapshot in it.

    A transaction log that goes back to the very first transaction needs no snapshot. If mesosctl has marked a
    directory's log as complete in this way, the directory is not listed.
    """
    acl_ids: frozenset[str] = field(default=frozenset(), repr=False)
    """The ZooKeeper logins of mesosctl clusters that appear in the data's access lists, as `USER:DIGEST`.

    These logins show which cluster has left the data behind. The data is searched only if mesosctl has not started a
    server on this host.
    """
    foreign_scripts: frozenset[str] = frozenset()
    """The scripts, such as `zkCli.sh`, that mesosctl would install but that the host already has from elsewhere."""

    @property
    def data_dir(self) -> str:
        """The snapshot directory of the installed server, or ""."""
        return self.settings.get("dataDir", "").rstrip("/")

    @property
    def log_dir(self) -> str:
        """The directory that holds the installed server's transaction log, or "".

        This is normally `dataLogDir`. But someone may have set `dataLogDir` without moving the logs. The logs are then
        still in `dataDir`, so `dataDir` is returned. ZooKeeper 3.5 and later refuses to start in that case.
        """
        configured_dir = self.settings.get("dataLogDir", self.data_dir).rstrip("/")
        logs_were_left_behind = self.get_directory(self.data_dir).logs and not self.get_directory(configured_dir).logs
        return self.data_dir if logs_were_left_behind else configured_dir

    @property
    def lacks_snapshot(self) -> bool:
        """Whether the server has a transaction log, but no snapshot to apply it to."""
        return self.data_dir in self.without_snapshot and self.get_directory(self.log_dir).logs

    @property
    def serves(self) -> bool:
        """Whether the server is part of an ensemble or serves alone. The mode `unknown` counts as serving."""
        return self.mode not in ("", "idle", "silent")

    @property
    def peers(self) -> dict[int, Peer]:
        """The ensemble that the server is configured for, empty for a standalone server."""
        peers = {}
        for key, value in self.settings.items():
            number = key.removeprefix("server.")
            match = _SERVER.match(value)
            if key.startswith("server.") and number.isdigit() and match:
                # 2888 and 3888 are ZooKeeper's usual ports.
                peers[int(number)] = Peer(
                    address=match[1].strip(), peer_port=int(match[2] or 2888), election_port=int(match[3] or 3888)
                )
        return peers

    def get_directory(self, path: str) -> DataDirectory:
        """Return the facts of a data directory. For an unknown path, return the facts of an empty directory."""
        return self.directories.get(path, DataDirectory(path=path))


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/zookeeper.sh` reads."""
    data = cluster.zookeeper.data_dir
    log = cluster.zookeeper.data_log_dir or cluster.zookeeper.data_dir
    is_server = host.has(Role.ZOOKEEPER)
    return {
        "zk_conf": CONF,
        "zk_proc": "/proc",
        "zk_data": data if is_server else "",
        "zk_log": log if is_server else "",
        "zk_messages": cluster.zookeeper.log_dir,
    }


def read(answer: PrintedValues) -> ZooKeeperFacts:
    """Parse the output of `facts/zookeeper.sh`, which consists of `KEY VALUE` lines."""
    config, _, ours = answer.first("zookeeper_config").partition(" ")
    mode, version, *_ = [*answer.first("zookeeper_answer").split(" "), ""]
    records = frozenset(path for _, path in answer.pairs("zookeeper_record"))
    unread = dict(answer.pairs("zookeeper_unread"))

    moved: dict[tuple[str, str], str] = {}
    for path, text in answer.pairs("zookeeper_moved"):
        kind, _, source = text.partition(" ")
        moved[path, kind] = source

    return ZooKeeperFacts(
        config=config or "absent",
        settings=dict(answer.pairs("zookeeper_setting")),
        ours=bool(config) and (bool(ours) or f"{CONF}/zoo.cfg" in records),
        records=records,
        started=bool(answer.first("zookeeper_started")),
        pending=bool(answer.first("zookeeper_pending")),
        mode=mode or ("silent" if config else ""),
        version=version,
        trees={
            int(number): DataTree(release, zxid, int(nodes))
            for number, _, release, zxid, nodes in map(str.split, answer.all("zookeeper_tree"))
        },
        epoch=max((int(text, 0) for text in answer.all("zookeeper_epoch") if _EPOCH.fullmatch(text)), default=0),
        has_empty_log=bool(answer.first("zookeeper_empty_log")),
        is_log_volatile=bool(answer.first("zookeeper_volatile_log")),
        directories={
            path: _parse_directory(path, text, unread.get(path, ""))
            for path, text in answer.pairs("zookeeper_directory")
        },
        moved=moved,
        size_mb=int(answer.first("zookeeper_size") or 0),
        processes=tuple(_parse_process(text) for text in answer.all("zookeeper_process")),
        without_snapshot=frozenset(answer.all("zookeeper_no_snapshot")),
        acl_ids=frozenset(answer.all("zookeeper_acl_id")),
        foreign_scripts=frozenset(answer.all("zookeeper_foreign_script")),
    )


def _parse_directory(path: str, text: str, read_error: str) -> DataDirectory:
    # The last word, `myid`, is missing if the directory has no such file. The added "" replaces it.
    snapshots, logs, commits, identity, owner, mount, free, myid = [*text.split(" "), ""][:8]
    return DataDirectory(
        path=path,
        snapshots=snapshots == "1",
        logs=logs == "1",
        commits=commits == "1",
        identity=identity.strip("-"),
        owner=owner,
        mount=mount,
        free_mb=int(free),
        myid=myid,
        read_error=read_error,
    )


def _parse_process(text: str) -> ZooKeeperProcess:
    """Parse the five fields of a process. The script prints `-` for a field that it could not determine."""
    return ZooKeeperProcess(*("" if word == "-" else word for word in text.strip().split(" ", 4)))
