"""Rules for all endpoints: JSON in and out, no caching, HEAD and OPTIONS, and requests from pages of other origins."""

from __future__ import annotations

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware

from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.http.routing import route_path
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.events import PATH as EVENTS
from mesosctl.runtime.marathon.api.logging import PATH as LOGGING

MAX_BODY_BYTES = 16 * 2**20
"""The size of a group with ten thousand apps."""
_API = ("/v0/", "/v1/", "/v2/")
_JSON = "application/json"
_PLAIN = "text/plain"
_IDENTITY = "identity"
_TASKS = "/tasks"
"""Paths with these endings are also available as a plain-text table."""
_UNCACHED = {hdrs.CACHE_CONTROL: "no-cache, no-store, must-revalidate", hdrs.PRAGMA: "no-cache", hdrs.EXPIRES: "0"}
_METHODS = "GET, HEAD, OPTIONS, POST, PUT, PATCH, DELETE"
_DAY_SECONDS = "86400"


@web.middleware
async def negotiated(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Refuse requests whose body is not JSON, or whose client does not accept JSON.

    Requests from pages of other sites are refused earlier (`mesosctl.runtime.http.browsers`).
    """
    if route_path(request).startswith((*_API, LOGGING)) and route_path(request) != EVENTS:
        if request.body_exists and not _readable(request):
            raise ApiError(415, "Unsupported Media Type", details="Send Content-Type: application/json, uncompressed")
        if not _wants(request):
            raise ApiError(406, "Not Acceptable")
    return await handler(request)


def wants_text(request: web.Request) -> bool:
    """Whether the client prefers plain text to JSON."""
    for kind in _accepted(request):
        if kind in (_JSON, "*/*"):
            return False
        if kind == _PLAIN:
            return True
    return False


async def uncached(request: web.Request, response: web.StreamResponse) -> None:
    """Signal before a response is sent: forbids caching, because Marathon's answers are true only now."""
    if route_path(request).startswith(_API):
        for name, value in _UNCACHED.items():
            response.headers.setdefault(name, value)


class Origins:
    """`--access_control_allow_origin`: the origins whose pages may send requests."""

    def __init__(self, flags: MarathonFlags) -> None:
        self.allowed = [
            origin.strip() for origin in (flags.access_control_allow_origin or "").split(",") if origin.strip()
        ]

    def middleware(self) -> Middleware:
        """Answer preflight requests, which browsers send without credentials."""

        @web.middleware
        async def preflight(request: web.Request, handler: Handler) -> web.StreamResponse:
            if request.method != "OPTIONS" or not self._allows(request):
                return await handler(request)
            headers = {hdrs.ACCESS_CONTROL_ALLOW_METHODS: _METHODS, hdrs.ACCESS_CONTROL_MAX_AGE: _DAY_SECONDS}
            if wanted := request.headers.get(hdrs.ACCESS_CONTROL_REQUEST_HEADERS):
                headers[hdrs.ACCESS_CONTROL_ALLOW_HEADERS] = wanted
            return web.Response(headers=headers)

        return preflight

    async def announce(self, request: web.Request, response: web.StreamResponse) -> None:
        """Signal before a response is sent: allows the page to read it."""
        if self._allows(request):
            response.headers[hdrs.ACCESS_CONTROL_ALLOW_ORIGIN] = (
                "*" if "*" in self.allowed else request.headers[hdrs.ORIGIN]
            )
            response.headers[hdrs.VARY] = hdrs.ORIGIN

    def _allows(self, request: web.Request) -> bool:
        origin = request.headers.get(hdrs.ORIGIN)
        return origin is not None and ("*" in self.allowed or origin in self.allowed)


def _readable(request: web.Request) -> bool:
    """Whether the body is plain JSON, as far as its headers say."""
    if request.headers.get(hdrs.CONTENT_ENCODING, _IDENTITY) != _IDENTITY:
        return False
    return hdrs.CONTENT_TYPE not in request.headers or _is_json(request.content_type)


def _is_json(content_type: str) -> bool:
    return content_type == _JSON or content_type.endswith("+json")


def _accepted(request: web.Request) -> list[str]:
    """The media types in `Accept`, without parameters."""
    return [
        part.split(";")[0].strip().lower() for part in ",".join(request.headers.getall(hdrs.ACCEPT, ["*/*"])).split(",")
    ]


def _wants(request: web.Request) -> bool:
    as_text = request.method in ("GET", "HEAD") and request.path.rstrip("/").endswith(_TASKS)
    for kind in _accepted(request):
        if kind in ("", "*/*", "application/*") or _is_json(kind) or (as_text and kind in (_PLAIN, "text/*")):
            return True
    return False
