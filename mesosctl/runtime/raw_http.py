"""The pieces of an HTTP client for executors and probes, which send a request and read the start of the answer.

aiohttp is of no use here. It takes too long to import for an executor, and a probe must also see an answer that is not
HTTP.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping
from contextlib import closing
from typing import NamedTuple

_READ_BYTES = 64 * 1024


class ResponseHead(NamedTuple):
    status: int
    headers: dict[str, str]
    """The values by lower-case name."""


def format_request(method: str, path: str, headers: Mapping[str, str]) -> bytes:
    """Return a request without a body, which asks the server to close the connection afterwards."""
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"{method} {path} HTTP/1.1\r\n{lines}Connection: close\r\n\r\n".encode()


async def read_head(reader: asyncio.StreamReader) -> ResponseHead:
    """Read a response up to its body. Raises OSError, EOFError, or ValueError if the response is not valid."""
    try:
        status_line, *lines = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
    except asyncio.LimitOverrunError:
        raise ValueError("The response headers are too long") from None

    if not (status := re.match(r"HTTP/\S* +(\d{3})", status_line)):
        raise ValueError("The response is not HTTP")
    fields = (line.partition(":") for line in lines if line)
    return ResponseHead(int(status[1]), {name.lower(): value.strip() for name, _, value in fields})


async def exchange(
    address: tuple[str, int], message: bytes, *, enough: int, connect_seconds: float, answer_seconds: float
) -> bytes | None:
    """Send `message`, and read the reply until it has `enough` bytes, the connection is closed, or time is up.

    Returns None if the server stays silent until the timeout. Raises OSError if the connection cannot be opened.
    """
    async with asyncio.timeout(connect_seconds):
        reader, writer = await asyncio.open_connection(*address)

    answer = b""
    with closing(writer):
        writer.write(message)
        try:
            async with asyncio.timeout(answer_seconds):
                while len(answer) < enough and (part := await reader.read(_READ_BYTES)):
                    answer += part
        except TimeoutError:
            return answer or None
        except OSError:
            return answer
    return answer
