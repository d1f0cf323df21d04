"""Adds ZooKeeper's `multiRead` request (since 3.6), which reads many nodes at once, to the client library kazoo.

The time that it takes to read the registry depends on the number of requests, not on the number of bytes.
`ZooKeeperSession.get_many` sends this request.
"""

from __future__ import annotations

from collections.abc import Sequence

from kazoo.exceptions import EXCEPTIONS
from kazoo.protocol.serialization import GetData, MultiHeader, Transaction, int_struct, read_buffer, stat_struct


class MultiRead:
    """A request for the contents of several nodes. It has the interface that kazoo's connection expects of requests."""

    # The operation code of `multiRead` in ZooKeeper's protocol.
    type = 22

    def __init__(self, paths: Sequence[str]) -> None:
        self._paths = paths

    def serialize(self) -> bytes:
        return bytes(Transaction([GetData(path, None) for path in self._paths]).serialize())

    def deserialize(self, answer: bytes, offset: int) -> list[bytes | Exception]:
        """Return, for each node, its content or the exception that says why it cannot be read."""
        results: list[bytes | Exception] = []
        while True:
            header, offset = MultiHeader.deserialize(answer, offset)
            if header.done:
                return results
            if header.type == GetData.type:
                content, offset = read_buffer(answer, offset)
                results.append(content or b"")
                offset += stat_struct.size
            else:
                (code,) = int_struct.unpack_from(answer, offset)
                results.append(EXCEPTIONS[code]())
                offset += int_struct.size
