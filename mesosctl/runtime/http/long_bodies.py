"""Helpers for large HTTP bodies that are kept as a sequence of byte strings, called `Parts`.

Joining the parts into one string would block the event loop while they are copied. These functions measure, compress
and send a body without joining all of it.
"""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import Awaitable, Callable, Iterator, Sequence

from aiohttp.abc import AbstractStreamWriter
from aiohttp.payload import Payload

Parts = Sequence[bytes]

_BLOCK_BYTES = 2**17
_GZIP_WBITS = 16 + zlib.MAX_WBITS
"""The value of zlib's `wbits` that selects the gzip format."""


def sum_lengths(parts: Parts) -> int:
    return sum(map(len, parts))


def join_into_blocks(parts: Parts) -> Iterator[bytes]:
    """Yield the parts' bytes in blocks of about 128 KiB. A socket handles such blocks better than many small parts."""
    pending: list[bytes] = []
    size = 0
    for part in parts:
        pending.append(part)
        size += len(part)
        if size >= _BLOCK_BYTES:
            yield b"".join(pending)
            pending, size = [], 0
    if pending:
        yield b"".join(pending)


async def write_all(parts: Parts, write: Callable[[bytes], Awaitable[None]]) -> None:
    """Write the parts to a client, block by block.

    Other asyncio tasks get to run after each block, even if the client is so fast that `write` never waits.
    """
    for block in join_into_blocks(parts):
        await write(block)
        await asyncio.sleep(0)


def compress(parts: Parts, level: int) -> bytes:
    """Compress the parts with gzip. This blocks, so call it in a thread if they are large."""
    compressor = zlib.compressobj(level, wbits=_GZIP_WBITS)
    return b"".join((*map(compressor.compress, join_into_blocks(parts)), compressor.flush()))


class PartsPayload(Payload):
    """An aiohttp response body that is written from parts, block by block."""

    def __init__(self, parts: Parts, content_type: str) -> None:
        super().__init__(parts, content_type=content_type)
        self._size = sum_lengths(parts)

    def decode(self, encoding: str = "utf-8", errors: str = "strict") -> str:
        return b"".join(self._value).decode(encoding, errors)

    async def write(self, writer: AbstractStreamWriter) -> None:
        await write_all(self._value, writer.write)
