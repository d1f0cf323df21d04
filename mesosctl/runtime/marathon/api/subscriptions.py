"""The handlers of `/v2/eventSubscriptions` in Marathon's REST API, which list, add and remove webhooks.

Marathon posts its events to each of these callback URLs, and keeps the list in its store. The endpoint only works if
Marathon was started with `--event_subscriber http_callback`.
"""

from __future__ import annotations

from aiohttp import web

from mesosctl.runtime.marathon.api.context import Endpoint, make_json_response
from mesosctl.runtime.marathon.api.errors import ApiError

PATH = "/v2/eventSubscriptions"
HTTP_CALLBACK = "http_callback"


class Subscriptions(Endpoint):
    def routes(self) -> list[web.RouteDef]:
        return [web.get(PATH, self.list), web.post(PATH, self.add), web.delete(PATH, self.remove)]

    async def list(self, request: web.Request) -> web.Response:
        self._require_callbacks()
        return make_json_response(request, {"callbackUrls": self._context.callbacks.urls})

    async def add(self, request: web.Request) -> web.Response:
        url = self._read_callback_url(request)
        self._context.callbacks.add(url)
        return await self._save_and_respond(request, url, "subscribe_event")

    async def remove(self, request: web.Request) -> web.Response:
        url = self._read_callback_url(request)
        self._context.callbacks.remove(url)
        return await self._save_and_respond(request, url, "unsubscribe_event")

    async def _save_and_respond(self, request: web.Request, url: str, event_type: str) -> web.Response:
        """Store the changed list of URLs, publish an event of the type `event_type`, and respond with that event."""
        context = self._context
        changed_records = context.archive.set_subscribers(context.callbacks.urls)
        context.writer.write(changed_records, then=lambda: None)
        await context.writer.flush()

        event = {"clientIp": request.remote or "", "callbackUrl": url}
        context.bus.publish_now(event_type, **event)
        return make_json_response(request, {**event, "eventType": event_type})

    def _read_callback_url(self, request: web.Request) -> str:
        """Return the URL in `?callbackUrl=`. Raise ApiError if it is not an HTTP(S) URL, or if callbacks are off."""
        self._require_callbacks()
        url = request.query.get("callbackUrl", "")
        if not url.startswith(("http://", "https://")):
            raise ApiError(
                422,
                "Object is not valid",
                details=[{"path": "/callbackUrl", "errors": ["is not an http or https URL"]}],
            )
        return url

    def _require_callbacks(self) -> None:
        """Raise ApiError unless this Marathon is the leader and has HTTP callbacks enabled."""
        # Reading this property raises unless this Marathon leads. Only the leader has the subscriptions.
        _ = self._context.marathon
        if self._context.flags.event_subscriber != HTTP_CALLBACK:
            raise ApiError(400, "http event callback system is not running on this Marathon instance")
