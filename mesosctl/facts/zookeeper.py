"""Facts about a ZooKeeper server on a host, whoever installed it. `facts/zookeeper.sh` collects them."""

from __future__ import annotations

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


class Peer(NamedTuple):
    """A `server.N` line: the server's address for the others."""

    address: str
    peer_port: int
    election_port: int


@frozen(kw_only=True)
class DataDirectory:
    """Content of a directory that the inventory or the present configuration names."""

    path: str
    snapshots: bool = False
    """There is a `version-2`, with or without snapshots."""
    logs: bool = False
    """There are transaction logs."""
    commits: bool = False
    """Clients have written data."""
    identity: str = ""
    """The same for two paths of one directory; "" if it does not exist."""
    owner: str = ""
    """USER:GROUP of its `version-2`, or of itself if it has none."""
    mount: str = ""
    """The mount point of its file system."""
    free_mb: int = 0
    myid: str = ""
    unread: str = ""
    """Why it cannot be read, "" if it can, or is missing."""

    @property
    def holds_data(self) -> bool:
        return self.snapshots or self.logs or bool(self.myid)


class ZooKeeperProcess(NamedTuple):
    """A running ZooKeeper server; "" for what could not be found out."""

    pid: str
    unit: str
    port: str
    config: str
    data_dir: str


@frozen(kw_only=True)
class ZooKeeperFacts:
    """Facts about a ZooKeeper server on a host, whoever installed it."""

    config: str = "absent"
    """/etc/zookeeper/conf/zoo.cfg: `absent`, `read`, or `unreadable`, also if it names no data directory. If a server
    that was set up elsewhere has the data that the inventory names, its file is read instead."""
    settings: Mapping[str, str] = field(default_factory=dict)
    """The settings of that file."""
    ours: bool = False
    """mesosctl wrote that file."""
    records: frozenset[str] = frozenset()
    """Paths that mesosctl has created or replaced on the host, as far as they belong to ZooKeeper."""
    started: bool = False
    """mesosctl has started a server here, and not removed it since."""
    pending: bool = False
    """The server has not been restarted since its configuration was changed: an earlier run was interrupted."""
    mode: str = ""
    """The server's state as it reports it: `leader`, `follower`, `observer`, `standalone`; `idle` while it is in no
    ensemble; `unknown` if it may not tell; `silent` if it does not answer, for instance because it is stopped; ""
    without a configuration."""
    version: str = ""
    """Version of the server that answered."""
    directories: Mapping[str, DataDirectory] = field(default_factory=dict)
    """By path."""
    moved: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """Origin of files that an interrupted move has brought here, by directory and kind (`log`, `rest`)."""
    size_mb: int = 0
    """Size of the data, if the inventory names other directories for them."""
    processes: tuple[ZooKeeperProcess, ...] = ()
    without_snapshot: frozenset[str] = frozenset()
    """Directories whose `version-2` has neither a snapshot nor the note that it needs none."""
    acl_ids: frozenset[str] = field(default=frozenset(), repr=False)
    """The logins of a secured cluster that its data have ever belonged to, as `USER:DIGEST`. They are only searched for
    where mesosctl's server is not installed."""
    foreign_scripts: frozenset[str] = frozenset()
    """The names, such as `zkCli.sh`, of the scripts that mesosctl would install but the host has from somebody else."""

    @property
    def data_dir(self) -> str:
        """The snapshot directory of the installed server, or ""."""
        return self.settings.get("dataDir", "").rstrip("/")

    @property
    def log_dir(self) -> str:
        """The directory of that server's transaction log, or "".

        It differs from the configured one if `dataLogDir` was changed without moving the files. ZooKeeper 3.5 and later
        does not start then.
        """
        named = self.settings.get("dataLogDir", self.data_dir).rstrip("/")
        left = self.directory(self.data_dir).logs and not self.directory(named).logs
        return self.data_dir if left else named

    @property
    def lacks_snapshot(self) -> bool:
        """Whether the server has a transaction log, but no snapshot to apply it to."""
        return self.data_dir in self.without_snapshot and self.directory(self.log_dir).logs

    @property
    def serves(self) -> bool:
        """Whether the server takes part in an ensemble or serves alone; one that may not tell counts as serving."""
        return self.mode not in ("", "idle", "silent")

    @property
    def peers(self) -> dict[int, Peer]:
        """The ensemble that the server is configured for, empty for a standalone server."""
        peers = {}
        for key, value in self.settings.items():
            number = key.removeprefix("server.")
            match = _SERVER.match(value)
            if number != key and number.isdigit() and match:
                peers[int(number)] = Peer(match[1].strip(), int(match[2] or 2888), int(match[3] or 3888))
        return peers

    def directory(self, path: str) -> DataDirectory:
        """The content of a directory."""
        return self.directories.get(path, DataDirectory(path=path))


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """The shell variables that `facts/zookeeper.sh` reads."""
    data, log = cluster.zookeeper.data_dir, cluster.zookeeper.data_log_dir or cluster.zookeeper.data_dir
    member = host.has(Role.ZOOKEEPER)
    return {"zk_conf": CONF, "zk_proc": "/proc", "zk_data": data if member else "", "zk_log": log if member else ""}


def read(answer: PrintedValues) -> ZooKeeperFacts:
    """The facts in a host's answer."""
    config, _, ours = answer.first("zookeeper_config").partition(" ")
    mode, _, version = answer.first("zookeeper_answer").partition(" ")
    records = frozenset(path for _, path in answer.pairs("zookeeper_record"))
    unread = dict(answer.pairs("zookeeper_unread"))
    return ZooKeeperFacts(
        config=config or "absent",
        settings=dict(answer.pairs("zookeeper_setting")),
        ours=bool(config) and (bool(ours) or f"{CONF}/zoo.cfg" in records),
        records=records,
        started=bool(answer.first("zookeeper_started")),
        pending=bool(answer.first("zookeeper_pending")),
        mode=mode or ("silent" if config else ""),
        version=version,
        directories={
            path: _directory(path, text, unread.get(path, "")) for path, text in answer.pairs("zookeeper_directory")
        },
        moved={(path, text.split(" ")[0]): text.partition(" ")[2] for path, text in answer.pairs("zookeeper_moved")},
        size_mb=int(answer.first("zookeeper_size") or 0),
        processes=tuple(_process(text) for text in answer.all("zookeeper_process")),
        without_snapshot=frozenset(answer.all("zookeeper_no_snapshot")),
        acl_ids=frozenset(answer.all("zookeeper_acl_id")),
        foreign_scripts=frozenset(answer.all("zookeeper_foreign_script")),
    )


def _directory(path: str, text: str, unread: str) -> DataDirectory:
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
        unread=unread,
    )


def _process(text: str) -> ZooKeeperProcess:
    return ZooKeeperProcess(*("" if word == "-" else word for word in text.strip().split(" ", 4)))
