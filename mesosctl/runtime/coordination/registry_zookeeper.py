"""Stores the registry, the master's durable key-value state, in ZooKeeper.

Each value has its own node, `<path>/registry/SHARD/KEY`, so a change writes little and no node grows with the cluster.
The values are spread over 64 shards, because ZooKeeper lists a node's children in one message of at most 1 MB.

The node `registry` holds a counter, which each master increments when it takes over. That write also raises the node's
ZooKeeper version. Every change is a transaction that first checks this version. A master that has lost the lead
therefore cannot change anything, even if it was frozen and has not noticed the loss.
"""

from __future__ import annotations

import asyncio
import logging
import zlib
from collections.abc import Callable, Iterable, Iterator
from operator import methodcaller
from typing import Any
from urllib.parse import quote, unquote

from kazoo.exceptions import BadVersionError, ConnectionLoss, KazooException, NoNodeError, UnimplementedError

from mesosctl.runtime.background import keep_running
from mesosctl.runtime.coordination.protection import Protection, protect_root
from mesosctl.runtime.coordination.registry import Changes, DeposedError, TooLargeError
from mesosctl.runtime.coordination.session import ZooKeeperSession
from mesosctl.runtime.stored_data import read_counter

log = logging.getLogger(__name__)

SHARDS = 64
MAX_TRANSACTION_BYTES = 512 * 1024
READS_AT_ONCE = 256
"""How many nodes are read concurrently.

The number cannot be much higher. The ZooKeeper client library kazoo blocks its caller if too many requests are waiting
to be sent.
"""
NODES_PER_REQUEST = 64
"""How many nodes are read with one `multiRead` request."""
RETRY_SECONDS = 0.1
MAX_CONNECTION_LOSSES = 5
"""After this many lost connections in a row, a change above `MAX_TRANSACTION_BYTES` fails as too large.

ZooKeeper rejects a request above its limit `jute.maxbuffer` (1 MB) by closing the connection. A single rejection looks
just like a network failure, so only repeated losses show that the size is the cause.
"""

Operation = Callable[[Any], None]
"""A function that adds one operation to a transaction of kazoo."""


class ZooKeeperStorage:
    """The implementation of `registry.Storage` on ZooKeeper."""

    def __init__(
        self, session: ZooKeeperSession, path: str, election: str | None = None, *, protects_root: bool = False
    ) -> None:
        """Store the registry below `path`. The caller opens and closes `session`.

        `election` is the path of the nodes for the leader election, if they are not directly below `path`. If
        `election` is given, clients without credentials cannot read the registry (see `Protection`). With
        `protects_root`, such clients also cannot create nodes at the top of ZooKeeper's tree.
        """
        self._session = session
        self._root = f"{path}/registry"
        self._protection = Protection(session, path, election)
        self._protects_root = protects_root
        self._protection_task: asyncio.Task[None] | None = None
        # The version that the node `registry` got when this master took over. A different version means that another
        # master has taken over since.
        self._root_version = -1
        self._existing_paths: set[str] = set()
        """The paths of the value nodes that exist. A write must know whether to create a node or to set it."""

    async def take_over(self) -> dict[str, bytes]:
        """Lock out earlier masters by incrementing the counter, and return all values.

        If the nodes were created before the cluster had ZooKeeper credentials, they are given ACLs in the background.
        """
        needs_protection = await self._protection.check_if_needed()
        if needs_protection or self._protects_root:
            self._protection_task = keep_running(lambda: self._protect(needs_protection))

        await self._session.ensure_path(self._root, self._protection.acl)
        content, state = await self._session.get(self._root)
        takeover_count = read_counter(content, f"The ZooKeeper node {self._root}") + 1
        self._root_version = state.version + 1
        await self._commit([methodcaller("set_data", self._root, b"%d" % takeover_count, version=state.version)])

        await self._make_shards()
        shards = await asyncio.gather(*map(self._list_shard, range(SHARDS)))
        paths = [path for shard in shards for path in shard]
        self._existing_paths = set(paths)
        keys = [unquote(path.rpartition("/")[2]) for path in paths]
        return dict(zip(keys, await self._read_nodes(paths), strict=True))

    async def apply(self, changes: Changes) -> None:
        """Write changes in as many transactions as their size requires, and retry each after a lost connection."""
        for part in _split_changes(changes):
            losses = 0
            while True:
                if losses:
                    await self._refresh_existing_paths(part)
                try:
                    await self._commit([self._add_version_check, *self._build_operations(part)])
                    break
                except ConnectionLoss:
                    losses += 1
                    size = sum(len(value or b"") for value in part.values())
                    if losses >= MAX_CONNECTION_LOSSES and size > MAX_TRANSACTION_BYTES:
                        raise TooLargeError(
                            f"ZooKeeper closed the connection on a value of {size} bytes ({next(iter(part))}):"
                            f" raise jute.maxbuffer on its servers"
                        ) from None
                    await asyncio.sleep(RETRY_SECONDS)

            for key, value in part.items():
                path = self._get_node_path(key)
                if value is None:
                    self._existing_paths.discard(path)
                else:
                    self._existing_paths.add(path)

    async def close(self) -> None:
        if self._protection_task:
            self._protection_task.cancel()

    async def _read_nodes(self, paths: list[str]) -> list[bytes]:
        """Return the contents of nodes, in order. Uses `multiRead` for many nodes, if the server supports it."""
        # A ZooKeeper server before 3.6 drops the connection when it gets `multiRead`. So try that request only if there
        # are many nodes to read.
        read = self._read_together if len(paths) > READS_AT_ONCE else self._read_singly
        contents: list[bytes] = []
        # `len(contents)` is the number of nodes that have been read, so this takes the next unread paths. After an
        # error, the same paths are taken again.
        while part := paths[len(contents) : len(contents) + READS_AT_ONCE]:
            try:
                contents += await read(part)
            except (UnimplementedError, ConnectionLoss):
                read = self._read_singly
                await asyncio.sleep(RETRY_SECONDS)
        return contents

    async def _read_together(self, paths: list[str]) -> list[bytes]:
        groups = [paths[start : start + NODES_PER_REQUEST] for start in range(0, len(paths), NODES_PER_REQUEST)]
        answers = await asyncio.gather(*map(self._session.get_many, groups))
        return [content for answer in answers for content in answer]

    async def _read_singly(self, paths: list[str]) -> list[bytes]:
        return [content for content, _ in await asyncio.gather(*map(self._session.get, paths))]

    def _add_version_check(self, transaction: Any) -> None:
        """Make a transaction fail if another master has taken over the registry."""
        transaction.check(self._root, self._root_version)

    def _build_operations(self, changes: Changes) -> Iterator[Operation]:
        for key, value in changes.items():
            path = self._get_node_path(key)
            if value is None:
                if path in self._existing_paths:
                    yield methodcaller("delete", path)
            elif path in self._existing_paths:
                yield methodcaller("set_data", path, value)
            else:
                yield methodcaller("create", path, value, acl=self._protection.acl)

    async def _refresh_existing_paths(self, changes: Changes) -> None:
        """Check again which of the changed keys have nodes.

        This is needed after a lost connection, because the transaction may have been applied although its answer was
        lost.
        """
        for path in map(self._get_node_path, changes):
            while True:
                try:
                    stat = await self._session.exists(path)
                    break
                except ConnectionLoss:
                    await asyncio.sleep(RETRY_SECONDS)
            if stat is None:
                self._existing_paths.discard(path)
            else:
                self._existing_paths.add(path)

    async def _commit(self, operations: Iterable[Operation]) -> None:
        """Run operations as one transaction. The first operation must check the version of the node `registry`.

        Raises DeposedError if that check fails, and OSError if any other operation fails.
        """
        results = await self._session.transaction([*operations])
        if isinstance(results[0], BadVersionError | NoNodeError):
            raise DeposedError("Another master has taken over the registry")
        for result in results:
            if isinstance(result, KazooException):
                raise OSError(f"ZooKeeper rejected a change to the registry: {result!r}")

    async def _protect(self, protects_own_path: bool) -> None:
        if protects_own_path:
            await self._protection.run()
        if self._protects_root:
            await protect_root(self._session)

    async def _make_shards(self) -> None:
        present = set(await self._session.children(self._root))
        missing = [f"{self._root}/{_shard_name(shard)}" for shard in range(SHARDS) if _shard_name(shard) not in present]
        if missing:
            creations = [methodcaller("create", path, b"", acl=self._protection.acl) for path in missing]
            await self._commit([self._add_version_check, *creations])

    async def _list_shard(self, shard: int) -> list[str]:
        parent = f"{self._root}/{_shard_name(shard)}"
        return [f"{parent}/{name}" for name in await self._session.children(parent)]

    def _get_node_path(self, key: str) -> str:
        name = quote(key, safe="")
        return f"{self._root}/{_shard_name(zlib.crc32(key.encode()) % SHARDS)}/{name}"


def _shard_name(shard: int) -> str:
    return f"{shard:02x}"


def _split_changes(changes: Changes) -> Iterator[Changes]:
    """Split the changes into parts that fit into one transaction each."""
    part: dict[str, bytes | None] = {}
    size = 0
    for key, value in changes.items():
        # Estimate the size of the operation, with room for the escaping of the key and for the path, ACL and headers.
        operation_size = 2 * len(key) + len(value or b"") + 200
        if part and size + operation_size > MAX_TRANSACTION_BYTES:
            yield part
            part, size = {}, 0
        part[key] = value
        size += operation_size
    if part:
        yield part
