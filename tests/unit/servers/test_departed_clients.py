"""A client that has left takes its memory with it. A master collects garbage rarely, so no cycle may hold it."""

from __future__ import annotations

import asyncio
import gc
import weakref

from aiohttp import web

from mesosctl.runtime.http.server import serve
from mesosctl.runtime.http.stream import RecordStream
from mesosctl.runtime.tls import load_server_tls
from tests.helpers.sites.authority import Authority


def test_the_buffers_of_a_tls_stream_are_freed_without_a_garbage_collection(tmp_path):
    secure = load_server_tls(Authority(tmp_path).variables())
    stream, protocols = RecordStream(), []

    async def subscribe(request: web.Request) -> web.StreamResponse:
        protocols.append(weakref.ref(request.transport._ssl_protocol))
        return await stream.run(request, {"Content-Type": "application/json"})

    async def come_and_go() -> None:
        app = web.Application()
        app.router.add_get("/", subscribe)
        runner = await serve(app, "127.0.0.1", 0, secure)
        reader, writer = await asyncio.open_connection(*runner.addresses[0], ssl=secure.client.context)
        writer.write(b"GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        await reader.readuntil(b"\r\n\r\n")
        writer.transport.abort()
        try:
            async with asyncio.timeout(30):
                while protocols[0]() is not None:
                    await asyncio.sleep(0.01)
        finally:
            await runner.cleanup()

    gc.disable()
    try:
        asyncio.run(come_and_go())
    finally:
        gc.enable()
    assert stream.closed
