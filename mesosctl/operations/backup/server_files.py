"""Reads the data of a ZooKeeper server directly from its files, over SSH.

Recovery needs this, because a server that has lost its quorum answers no client. The server's state is its newest
complete snapshot, plus the later transactions in its logs. A "zxid" is the id of a transaction. An "epoch" is the
number of a leader's term.

Snapshots and logs use ZooKeeper's Jute encoding. See zookeeper.jute, `FileSnap` and `FileTxnLog` in ZooKeeper's source
code. The parts that are read here have not changed since ZooKeeper 3.4.
"""

import base64
import gzip
import struct
import zlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from shlex import quote

from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import Run
from mesosctl.errors import MesosctlError
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.zookeeper import ZooKeeperFacts
from mesosctl.model import Cluster, Host
from mesosctl.operations.backup.contents import Data, Nodes, Znode

# ZooKeeper's codes for the types of transactions.
_CREATE = (1, 15)
_CREATE_CONTAINER_OR_TTL = (19, 21)
"""The transactions that create container nodes and nodes with a time to live. Their records have no "ephemeral"
flag.
"""
_DELETE = (2, 20)
_SET = 5
_MULTI = 14
_ERROR = -1

_END_OF_ENTRY = b"B"
_FILE_HEADER_BYTES = 16
"""The size of the header of a snapshot or a log: a magic number, a version and a database id."""
_SESSION_BYTES = 12
"""The size of one session in a snapshot: its id and its timeout."""


class DamagedFiles(MesosctlError):
    """The files are so damaged that a ZooKeeper server could not start with them."""


@dataclass(frozen=True, slots=True)
class ServerState:
    """A ZooKeeper server's data, and the position of that data in the history of transactions."""

    epoch: int
    zxid: int
    """The id of the last transaction.

    To choose a leader, ZooKeeper compares servers first by epoch and then by zxid.
    """
    nodes: dict[str, bytes]
    """The content of each node by its path. Ephemeral nodes are left out."""

    def extract_data(self, cluster: Cluster) -> Data:
        """Return the trees of Mesos and Marathon, in the form that a backup has them."""
        return Data(
            mesos=self._select_subtree(cluster.mesos.zk_path), marathon=self._select_subtree(cluster.marathon.zk_path)
        )

    def _select_subtree(self, root: str) -> Nodes:
        return {
            path[len(root) :]: Znode(data) for path, data in self.nodes.items() if f"{path}/".startswith(f"{root}/")
        }


def fetch(run: Run, host: Host, server: ZooKeeperFacts) -> ServerState:
    """Read the state of a host's ZooKeeper server from its files. Raises DamagedFiles or TransportError."""

    # `ask_one` runs a shell script on the host. The script reports values in lines of the form `$n NAME VALUE`, where
    # `$n` is a random marker. The shell function `tell NAME VALUE` prints such a line. `.all(NAME)` returns all values
    # with that name.
    def run_script(body: str) -> PrintedValues:
        return ask_one(run, host, body, PrintedValues, timeout=run.options.host_timeout)

    def download_file(path: str) -> bytes:
        # Compress the file, encode it as long base64 lines, and report each line as a value named `part`.
        lines = run_script(f'gzip -1 -c <{quote(path)} | base64 -w 32768 | sed "s/^/$n part /"; echo\n').all("part")
        try:
            return gzip.decompress(base64.b64decode("".join(lines)))
        except OSError, EOFError, ValueError:
            raise DamagedFiles(f"{path} cannot be read") from None

    # List the files in the server's folders for snapshots and logs. Each path is reported as a value named `file`.
    patterns = " ".join(f"{quote(folder)}/version-2/*" for folder in dict.fromkeys((server.data_dir, server.log_dir)))
    return load(run_script(f'for _file in {patterns}; do tell file "$_file"; done\n').all("file"), download_file)


def load(paths: Sequence[str], read_file: Callable[[str], bytes]) -> ServerState:
    """Rebuild a server's state by loading its newest complete snapshot and replaying the later transactions.

    `paths` lists the server's files, and `read_file` returns the content of a file. Only the needed files are read.
    Raises DamagedFiles.
    """
    zxid, nodes = _load_newest_snapshot(_list_by_zxid(paths, "snapshot"), read_file)

    # A log is named after its first transaction, so start with the last log that began before the snapshot.
    logs = _list_by_zxid(paths, "log")
    first_needed = max((number for number, _ in logs if number <= zxid), default=0)
    for path in (path for number, path in logs if number >= first_needed):
        for number, kind, record in _parse_transactions(path, read_file(path)):
            # A snapshot is written while transactions go on, so it may already include some transactions after its own
            # zxid. Replaying such a transaction does no harm.
            if number > zxid:
                zxid = number
                _replay(nodes, kind, record)

    # The upper 32 bits of a zxid are its epoch. The file `currentEpoch` may have a later epoch.
    epoch_texts = [read_file(path).strip() for path in paths if PurePosixPath(path).name == "currentEpoch"]
    epoch = max([zxid >> 32, *(int(text) for text in epoch_texts if text.isdigit())])
    return ServerState(epoch, zxid, nodes)


class _Jute:
    """Reads Jute-encoded values one after another. Its methods raise struct.error at the end of the data."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.position = 0

    def take(self, size: int) -> bytes:
        if self.position + size > len(self._data):
            raise struct.error("truncated")
        self.position += size
        return self._data[self.position - size : self.position]

    def integer(self, size: int = 4) -> int:
        return int.from_bytes(self.take(size), signed=True)

    def buffer(self) -> bytes:
        """Read a length and then that many bytes. The length -1 stands for null, and gives no bytes."""
        return self.take(max(0, self.integer()))

    def text(self) -> str:
        return self.buffer().decode(errors="replace")

    def skip_acl(self) -> None:
        for _ in range(self.integer()):
            self.integer(), self.buffer(), self.buffer()  # permissions, scheme and id


def _list_by_zxid(paths: Sequence[str], kind: str) -> list[tuple[int, str]]:
    """Return the zxid and the path of each file that is named `KIND.ZXID`, oldest first. The zxid is hexadecimal."""
    files: list[tuple[int, str]] = []
    for path in paths:
        parts = PurePosixPath(path).name.split(".")
        if parts[0] != kind or len(parts) < 2:
            continue
        is_hexadecimal = parts[1] and not parts[1].strip("0123456789abcdef")
        if is_hexadecimal:
            files.append((int(parts[1], 16), path))
    return sorted(files)


def _load_newest_snapshot(
    snapshots: Sequence[tuple[int, str]], read_file: Callable[[str], bytes]
) -> tuple[int, dict[str, bytes]]:
    """Return the zxid and the nodes of the newest intact snapshot, or an empty state if there are no snapshots.

    Raises DamagedFiles if there are snapshots, but none is intact.
    """
    for zxid, path in reversed(snapshots):
        if (nodes := _parse_snapshot(path, read_file(path))) is not None:
            return zxid, nodes
    if snapshots:
        raise DamagedFiles(f"no snapshot in {PurePosixPath(snapshots[0][1]).parent} is complete and readable")
    return 0, {}


def _parse_snapshot(path: str, data: bytes) -> dict[str, bytes] | None:
    """Return the content of each persistent node in a snapshot, by path. Return None if the snapshot is damaged."""
    try:
        data = gzip.decompress(data) if path.endswith(".gz") else data
        jute, nodes = _Jute(data), {}
        if not jute.take(_FILE_HEADER_BYTES).startswith(b"ZKSN"):
            return None

        # Skip the sessions, and then the table of ACLs.
        jute.take(_SESSION_BYTES * max(0, jute.integer()))
        for _ in range(jute.integer()):
            jute.integer(8)
            jute.skip_acl()

        # The root node has the name "", and the name "/" marks the end of the nodes.
        while (name := jute.text()) != "/":
            content = jute.buffer()
            # Skip the node's ACL number, transaction ids, times and versions.
            jute.take(52)
            # Only an ephemeral node has a positive owner, which is a session id. A container node has a negative owner.
            owner = jute.integer(8)
            if owner <= 0:
                nodes[name] = content
            # Skip the zxid of the last change to the node's children.
            jute.integer(8)

        computed_checksum = zlib.adler32(data[: jute.position])
        return nodes if computed_checksum == jute.integer(8) else None
    except struct.error, OSError, EOFError, zlib.error:
        return None


def _parse_transactions(path: str, data: bytes) -> Iterator[tuple[int, int, _Jute]]:
    """Yield a tuple for each transaction in a log: its zxid, its type, and a reader for the rest of its record.

    The log ends where its zero padding begins, or where a crash has cut it off. Raises DamagedFiles for a wrong
    checksum.
    """
    log = _Jute(data)
    try:
        log.take(_FILE_HEADER_BYTES)
        while True:
            checksum, entry = log.integer(8), log.buffer()
            if not entry or log.take(1) != _END_OF_ENTRY:
                return
            if zlib.adler32(entry) != checksum:
                raise DamagedFiles(f"{path} has a transaction with a wrong checksum")
            record = _Jute(entry)
            # The header has the session id, the client's request number, the zxid, the time and the type.
            _, _, zxid, _, kind = struct.unpack(">qiqqi", record.take(32))
            yield zxid, kind, record
    except struct.error:
        return


def _replay(nodes: dict[str, bytes], kind: int, record: _Jute) -> None:
    """Apply one transaction to `nodes`. Ephemeral nodes and failed multi-transactions are ignored."""
    if kind in (*_CREATE, *_CREATE_CONTAINER_OR_TTL):
        path, content = record.text(), record.buffer()
        record.skip_acl()
        is_ephemeral = kind in _CREATE and bool(record.integer(1))
        if not is_ephemeral:
            nodes[path] = content
    elif kind in _DELETE:
        nodes.pop(record.text(), None)
    elif kind == _SET:
        if (path := record.text()) in nodes:
            nodes[path] = record.buffer()
    elif kind == _MULTI:
        parts = [(record.integer(), record.buffer()) for _ in range(record.integer())]
        if all(part_kind != _ERROR for part_kind, _ in parts):
            for part_kind, content in parts:
                _replay(nodes, part_kind, _Jute(content))
