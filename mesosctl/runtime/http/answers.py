"""Builds the HTTP responses of the runtime's servers, in the formats that Apache Mesos uses.

JSON is wrapped in a function call if the request has `?jsonp=`. A large body is compressed if the client accepts gzip.
`long_response` is for very large bodies, which must not block the event loop. It takes the body as `Parts`, a sequence
of byte strings.
"""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import NamedTuple

import msgspec
from aiohttp import hdrs, web

from mesosctl.runtime.http.long_bodies import Parts, PartsPayload, compress, sum_lengths

GZIP_MINIMUM_BYTES = 1024
"""The smallest body that is compressed, as in Apache Mesos."""
_LARGE_BODY_BYTES = 2**18
"""From this size on, `long_response` compresses a body in a thread, or writes it in blocks."""
_GZIP_LEVEL = 1
"""The fastest level of gzip, which is five times as fast as the usual level.

Even this level shrinks the JSON state of thousands of tasks to a fortieth of its size.
"""

TEXT_CONTENT_TYPE = "text/plain; charset=utf-8"

_json = msgspec.json.Encoder()


class Encoded(NamedTuple):
    """A value that has already been encoded as JSON, and must not be encoded again."""

    json: Parts
    """The JSON text, as a sequence of byte strings."""


@contextmanager
def pause_garbage_collection() -> Iterator[None]:
    """Pause Python's garbage collector inside the `with` block.

    Building a large response creates millions of objects. That would trigger many collections, which waste time because
    none of these objects is garbage yet.
    """
    enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if enabled:
            gc.enable()


def text_response(status: int, text: str, headers: Mapping[str, str] | None = None) -> web.Response:
    """Return a plain-text response. The text may be empty."""
    return web.Response(status=status, text=text, headers={hdrs.CONTENT_TYPE: TEXT_CONTENT_TYPE, **(headers or {})})


def empty_response(status: int, headers: Mapping[str, str] | None = None) -> web.Response:
    """Return a response with `Content-Length: 0` and no content type."""
    response = web.Response(status=status, headers=headers)
    response.headers[hdrs.CONTENT_LENGTH] = "0"
    return response


def json_response(request: web.Request, value: object) -> web.Response:
    """Return a response with `value` (structs, dicts, lists, strings, numbers) as JSON.

    If the request has `?jsonp=NAME`, the body is a JavaScript call of that function instead.
    """
    body, content_type = encode_json_body(request, value)
    return body_response(request, b"".join(body), content_type)


async def long_response(request: web.Request, body: Parts, content_type: str) -> web.Response:
    """Return a response like `body_response`, for a body that may be very large.

    A large body is compressed in a thread, or written in blocks, so that the event loop keeps running.
    """
    if (size := sum_lengths(body)) < _LARGE_BODY_BYTES:
        return body_response(request, b"".join(body), content_type)
    if _accepts_gzip(request):
        return _compressed_response(await asyncio.to_thread(compress, body, _GZIP_LEVEL), content_type)
    return web.Response(body=PartsPayload(body, content_type), headers={hdrs.CONTENT_LENGTH: str(size)})


def body_response(request: web.Request, body: bytes, content_type: str, status: int = 200) -> web.Response:
    """Return a response with `body`, which is compressed if it is large and the client accepts gzip."""
    if len(body) >= GZIP_MINIMUM_BYTES and _accepts_gzip(request):
        return _compressed_response(compress((body,), _GZIP_LEVEL), content_type, status)
    return web.Response(status=status, body=body, headers={hdrs.CONTENT_TYPE: content_type})


def encode_json_body(request: web.Request, value: object) -> tuple[Parts, str]:
    """Encode `value` as JSON, or as JSONP if the request asks for that, and return the body and its content type."""
    body = value.json if isinstance(value, Encoded) else (_json.encode(value),)
    callback = request.query.get("jsonp")
    if callback is None:
        return body, "application/json"
    return (callback.encode() + b"(", *body, b")"), "text/javascript"


def _accepts_gzip(request: web.Request) -> bool:
    return "gzip" in request.headers.get(hdrs.ACCEPT_ENCODING, "")


def _compressed_response(body: bytes, content_type: str, status: int = 200) -> web.Response:
    headers = {hdrs.CONTENT_TYPE: content_type, hdrs.CONTENT_ENCODING: "gzip"}
    return web.Response(status=status, body=body, headers=headers)
