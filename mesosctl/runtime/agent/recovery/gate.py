"""Keeps clients and executors waiting until the agent has recovered."""

from __future__ import annotations

import asyncio

from aiohttp import web
from aiohttp.typedefs import Handler, Middleware

from mesosctl.runtime.http.audit import describe
from mesosctl.runtime.http.routing import route_path
from mesosctl.runtime.protocol.errors import Refusal

_ALWAYS = ("/health", "/version", "/flags", "/metrics/", "/logging/", "/page/")
_LATE = "/api/v1"


class RecoveryGate:
    """Answers requests with 503 until it is opened.

    Calls of `/api/v1` wait instead: the default executor uses them to wait for the end of its tasks, and one of an
    earlier release, which may still be running, would take a 503 for that end.
    """

    def __init__(self, prefix: str) -> None:
        """`prefix`: an optional prefix of all paths."""
        self._opened = asyncio.Event()
        self._prefix = prefix

    def open(self) -> None:
        self._opened.set()

    def middleware(self) -> Middleware:
        @web.middleware
        async def gate(request: web.Request, handler: Handler) -> web.StreamResponse:
            path = route_path(request).removeprefix(self._prefix)
            if path == _LATE:
                await self._opened.wait()
            if self._opened.is_set() or path.startswith(_ALWAYS):
                return await handler(request)
            # Executors knock until the gate opens. Nobody has been asked for a login, and nothing was attempted.
            describe(request, changes=False)
            raise Refusal(503, "Agent has not finished recovery")

        return gate
