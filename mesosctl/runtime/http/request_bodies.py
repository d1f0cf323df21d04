"""Reads and parses the bodies of HTTP requests. Large bodies are parsed in a thread, to keep the event loop free."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TypeVar

from aiohttp import web

from mesosctl.runtime.http.long_messages import prepare_codec
from mesosctl.runtime.protocol.codec import MediaType, decode
from mesosctl.runtime.protocol.wire import WireMessage

M = TypeVar("M", bound=WireMessage)
T = TypeVar("T")
_LONG_BYTES = 2**17
"""The size from which a body is parsed in a thread.

Some bodies, such as those with numbers written as strings, need a slow parser that takes half a second per megabyte.
"""


async def read_message(request: web.Request, message: type[M], media: MediaType) -> M:
    """Decode the request's body as a Mesos message of the given type. Raises DecodeError."""
    await prepare_codec(message, media)
    return await read_body(request, lambda body: decode(message, body, media))


async def read_body(request: web.Request, read: Callable[[bytes], T], long_bytes: int = _LONG_BYTES) -> T:
    """Return `read(body)` for the request's body. If the body has `long_bytes` or more, `read` runs in a thread."""
    body = await request.read()
    return read(body) if len(body) < long_bytes else await asyncio.to_thread(read, body)
