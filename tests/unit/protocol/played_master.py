"""A master that the test plays for a scheduler."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from aiohttp import web

from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.codec import MediaType, decode, encode
from mesosctl.runtime.protocol.recordio import frame
from mesosctl.runtime.protocol.scheduler import Call, Event
from tests.helpers.runtime.fake_server import served

INFO = FrameworkInfo(user="root", name="played", failover_timeout=60.0)
SUBSCRIBED = Event(type=Event.Type.SUBSCRIBED, subscribed=Event.Subscribed(FrameworkID("f1"), 15.0))


class PlayedMaster:
    """Answers the n-th subscription with the n-th script: a status with a text or a place to go, or events.

    A stream ends with its script, but the last one, which stays open.
    """

    def __init__(self, *scripts: tuple[int, str] | list[Event]) -> None:
        self._scripts = list(scripts)
        self.subscriptions: list[Call] = []
        self.calls: list[tuple[str | None, Call]] = []
        self.headers: list[dict[str, str]] = []
        self.called = asyncio.Event()
        self.answer: tuple[int, str] | None = (202, "")
        """To calls; None: there never is one."""
        self.address = ""

    async def handle(self, request: web.Request) -> web.StreamResponse:
        media = MediaType(request.headers["Content-Type"])
        assert request.headers["Accept"] == media
        self.headers.append(dict(request.headers))
        call = decode(Call, await request.read(), media)
        if call.type is not Call.Type.SUBSCRIBE:
            self.calls.append((request.headers.get("Mesos-Stream-Id"), call))
            self.called.set()
            if self.answer is None:
                await asyncio.Event().wait()
            assert self.answer
            return web.Response(status=self.answer[0], text=self.answer[1])
        self.subscriptions.append(call)
        script = self._scripts.pop(0)
        if isinstance(script, tuple):
            status, text = script
            headers = {"Location": text} if status == 307 else {}
            return web.Response(status=status, text=text, headers=headers)
        stream_id = f"stream-{len(self.subscriptions)}"
        response = web.StreamResponse(headers={"Content-Type": media, "Mesos-Stream-Id": stream_id})
        await response.prepare(request)
        for event in script:
            await response.write(frame(encode(event, media)))
        if not self._scripts:
            await asyncio.Event().wait()
        return response


@asynccontextmanager
async def serving(master: PlayedMaster, tls: ssl.SSLContext | None = None) -> AsyncIterator[None]:
    async with served("/api/v1/scheduler", master.handle, tls) as port:
        master.address = f"127.0.0.1:{port}"
        yield
