"""The one reader for the bodies of requests to masters, agents and Marathon.

`enforce_limits` runs before every handler. It reads the body and checks it against the server's limits (see
`request_limits.py`), so a new route needs no checks of its own. Handlers then parse the body with the functions below.
Large bodies are checked and parsed in a thread, to keep the event loop free.
"""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import AsyncGenerator, Callable
from functools import partial
from typing import Any, TypeVar
from urllib.parse import parse_qsl

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.http.long_messages import prepare_codec
from mesosctl.runtime.http.request_limits import (
    CALL_LIMITS,
    MAX_HEADERS,
    MAX_LINE_BYTES,
    RequestLimits,
    check_form,
    check_protobuf,
)
from mesosctl.runtime.http.routing import route_path
from mesosctl.runtime.memory import collect_garbage_soon
from mesosctl.runtime.protocol.codec import MediaType, decode
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.recordio import RecordDecoder
from mesosctl.runtime.protocol.wire import WireMessage

M = TypeVar("M", bound=WireMessage)
T = TypeVar("T")

_LIMITS = web.AppKey("request_limits", RequestLimits)
_BODY = web.RequestKey("body", bytes)
_LONG_BYTES = 2**17
"""The size from which a body is parsed in a thread.

Some bodies, such as those with numbers written as strings, need a slow parser that takes half a second per megabyte.
"""
_MESOS_APIS = ("/api/v1", "/api/v1/scheduler", "/api/v1/executor")
"""The routes that also accept protobuf or RecordIO. Every other body is checked as JSON, whatever its content type."""
_GZIP_OR_ZLIB = 32 + zlib.MAX_WBITS


def create_limited_application(limits: RequestLimits, middlewares: list[Middleware]) -> web.Application:
    """Return an application with these limits. The caller must put `enforce_limits` before its handlers."""
    # aiohttp would go on unpacking a compressed body after it has been refused.
    parser: dict[str, Any] = {"auto_decompress": False, "max_headers": MAX_HEADERS}
    parser |= {"max_line_size": MAX_LINE_BYTES, "max_field_size": MAX_LINE_BYTES}
    app = web.Application(middlewares=middlewares, client_max_size=limits.size, handler_args=parser)
    app[_LIMITS] = limits
    return app


@web.middleware
async def enforce_limits(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Read the request's body, and call the handler unless the body exceeds a limit. Raises Refusal.

    This must run after authentication, so that strangers cannot make the server hold large bodies.
    """
    if not request.body_exists:
        return await handler(request)

    route = route_path(request)
    media = request.content_type if route.endswith(_MESOS_APIS) else MediaType.JSON
    is_stream = media == MediaType.RECORDIO or route.endswith(agent_protocol.PATH)
    limits = request.config_dict[_LIMITS]
    try:
        # `read_records` checks each record of a stream. `read_message` checks protobuf, which takes the message's type.
        if not is_stream:
            request[_BODY] = await _receive_body(request, limits)
        if not is_stream and media != MediaType.PROTOBUF:
            await read_body(request, limits.check_json)
        return await handler(request)
    except Exception:
        # An exception and its traceback are often part of a reference cycle, which keeps the parsed body alive.
        collect_garbage_soon(max(request.content.total_bytes, len(request.get(_BODY, b""))))
        raise


async def _receive_body(request: web.Request, limits: RequestLimits) -> bytes:
    """Return the body, unpacked if it is compressed. A body that is announced as too large is not even read."""
    limits.check_size(request.content_length or 0)
    try:
        body = await request.read()
    except web.HTTPRequestEntityTooLarge:
        limits.check_size(limits.size + 1)
        raise
    except web.RequestPayloadError:
        raise Refusal(400, "The body is malformed or incomplete.") from None

    encoding = request.headers.get(hdrs.CONTENT_ENCODING, "identity").lower()
    if encoding == "identity":
        return body
    if encoding not in ("gzip", "deflate"):
        raise Refusal(415, "Expecting 'Content-Encoding' to be gzip, deflate or absent")
    return await asyncio.to_thread(_unpack_body, body, limits)


def _unpack_body(packed: bytes, limits: RequestLimits) -> bytes:
    unpacker = zlib.decompressobj(_GZIP_OR_ZLIB)
    try:
        body = unpacker.decompress(packed, limits.size + 1)
    except zlib.error as error:
        raise Refusal(400, f"Failed to decompress the body: {error}") from None
    limits.check_size(len(body))
    if unpacker.unused_data or not unpacker.eof:
        raise Refusal(400, "Failed to decompress the body: it is not exactly one compressed stream")
    return body


async def read_body(request: web.Request, read: Callable[[bytes], T], long_bytes: int = _LONG_BYTES) -> T:
    """Return `read(body)` for the request's body. If the body has `long_bytes` or more, `read` runs in a thread."""
    return await _parse(request.get(_BODY, b""), read, long_bytes)


async def read_message(request: web.Request, message: type[M], media: MediaType) -> M:
    """Decode the request's body as a Mesos message of the given type. Raises DecodeError and Refusal."""
    return await decode_message(message, request.get(_BODY, b""), media)


async def decode_message(message: type[M], body: bytes, media: MediaType = MediaType.PROTOBUF) -> M:
    """Decode a body, a record of a stream, or a message from a driver of libmesos. Raises DecodeError and Refusal."""

    def check_and_decode(body: bytes) -> M:
        if media is MediaType.PROTOBUF:
            check_protobuf(message, body)
        return decode(message, body, media)

    await prepare_codec(message, media)
    return await _parse(body, check_and_decode)


async def read_form(request: web.Request) -> dict[str, str]:
    """Return the fields of a URL-encoded form, whose values may be JSON. Raises Refusal."""
    return await read_body(request, partial(_parse_form, request.config_dict[_LIMITS]))


def _parse_form(limits: RequestLimits, body: bytes) -> dict[str, str]:
    check_form(body)
    form = dict(parse_qsl(body.decode("utf-8", "replace"), keep_blank_values=True))
    for value in form.values():
        limits.check_json(value.encode())
    return form


async def read_records(
    request: web.Request, media: MediaType, limits: RequestLimits = CALL_LIMITS
) -> AsyncGenerator[bytes, None]:
    """Yield the records of a RecordIO stream as they arrive. `media` is their encoding.

    Raises RecordError or Refusal for a bad record, and OSError or RequestPayloadError if the connection breaks.
    """
    records = RecordDecoder(limits.size)
    async for chunk in request.content.iter_any():
        for record in records.feed(chunk):
            if media is MediaType.JSON:
                await _parse(record, limits.check_json)
            yield record


async def _parse(body: bytes, read: Callable[[bytes], T], long_bytes: int = _LONG_BYTES) -> T:
    return read(body) if len(body) < long_bytes else await asyncio.to_thread(read, body)
