"""The handler of `/v2/events` in Marathon's REST API, which streams the event bus as server-sent events.

`?event_type=`, which can be repeated, selects the kinds of events. An event about a deployment contains the
deployment's plan, which includes the definitions of all apps. `?plan-format=light` leaves those definitions out.
"""

from __future__ import annotations

import asyncio
import contextlib

from aiohttp import hdrs, web

from mesosctl.runtime.marathon.api.compatibility import adapt_json_for_client
from mesosctl.runtime.marathon.api.context import Context, Endpoint
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.redaction import redact_json
from mesosctl.runtime.marathon.api.rights import get_non_admin_login

PATH = "/v2/events"
HEARTBEAT_SECONDS = 15.0
MEDIA_TYPE = "text/event-stream"


class Events(Endpoint):
    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._bus = context.bus

    def routes(self) -> list[web.RouteDef]:
        return [web.get(PATH, self.attach)]

    async def attach(self, request: web.Request) -> web.StreamResponse:
        """Stream events to the client until it disconnects or its subscription ends.

        For users who are not admins, sensitive values in the events are hidden. While there are no events, an empty
        line is sent every `HEARTBEAT_SECONDS`.
        """
        accepted = request.headers.get(hdrs.ACCEPT, "")
        if MEDIA_TYPE not in accepted:
            raise ApiError(405, f"Accept {MEDIA_TYPE} to attach to the event stream")

        kinds = frozenset(request.query.getall("event_type", []))
        wants_light_plans = "light" in request.query.getall("plan-format", [])
        response = web.StreamResponse(
            headers={hdrs.CONTENT_TYPE: f"{MEDIA_TYPE};charset=utf-8", hdrs.CACHE_CONTROL: "no-cache"}
        )

        def disconnect() -> None:
            if request.transport:
                request.transport.abort()

        if not wants_light_plans and self._context.core:
            # A complete plan contains all apps. Encoding thousands of apps at once would block the event loop when the
            # first plan is published. So encode the apps now, a few at a time.
            await self._bus.encode_tree_in_advance(self._context.core.root)
        # If the client reads too slowly, the bus calls `disconnect`.
        subscription = self._bus.subscribe(kinds, light=wants_light_plans, cut_off=disconnect)
        remote = request.remote or ""
        non_admin_login = get_non_admin_login(request)

        try:
            await response.prepare(request)
            self._bus.publish_now("event_stream_attached", remoteAddress=remote)
            with contextlib.suppress(ConnectionError):
                while True:
                    try:
                        async with asyncio.timeout(HEARTBEAT_SECONDS):
                            event = await subscription.next()
                    except TimeoutError:
                        await response.write(b"\r\n")
                        continue

                    if event is None:
                        break
                    kind, data = event
                    if non_admin_login:
                        data = await redact_json(data, non_admin_login)
                    data = adapt_json_for_client(request, data)
                    await response.write(b"event: %b\r\ndata: %b\r\n\r\n" % (kind.encode(), data))
        finally:
            self._bus.unsubscribe(subscription)
            self._bus.publish_now("event_stream_detached", remoteAddress=remote)
        return response
