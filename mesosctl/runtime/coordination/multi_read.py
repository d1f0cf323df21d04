"""The request `multiRead` of ZooKeeper 3.6, which kazoo lacks. Requests, not bytes, are what makes reading slow."""

from __future__ import annotations

from collections.abc import Sequence

from kazoo.exceptions import EXCEPTIONS
from kazoo.protocol.serialization import GetData, MultiHeader, Transaction, int_struct, read_buffer, stat_struct


class MultiRead:
    """A request for the contents of several nodes, in the form that kazoo's connection sends."""

    type = 22

    def __init__(self, paths: Sequence[str]) -> None:
        self._paths = paths

    def serialize(self) -> bytes:
        return bytes(Transaction([GetData(path, None) for path in self._paths]).serialize())

    def deserialize(self, answer: bytes, offset: int) -> list[bytes | Exception]:
        """Return the content of each node, or why it cannot be read."""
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
