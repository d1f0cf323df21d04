"""The HTTP rules that apply to all endpoints of Marathon's REST API.

- Requests and responses are JSON.
- Responses must not be cached.
- Web pages of other origins may use the API only if a flag allows them (CORS).

`server.py` installs these rules as middlewares, and as hooks that run before a response is sent.
"""

from __future__ import annotations

from aiohttp import hdrs, web
from aiohttp.typedefs import Handler, Middleware

from mesosctl import __version__
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.http.request_limits import RequestLimits
from mesosctl.runtime.http.routing import route_path
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.events import PATH as EVENTS
from mesosctl.runtime.marathon.api.logging import PATH as LOGGING
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model.answers.origin import RELEASE_HEADER
from mesosctl.shared.marathon_model.field_table import REQUEST_VALUES

MAX_BODY_BYTES = 16 * 2**20
"""The largest request body that is accepted. It is about the size of a group with ten thousand apps."""
_MAX_DEPTH = 200
"""The deepest nesting of a request. Each nested group takes two levels."""
_API_PREFIXES = ("/v0/", "/v1/", "/v2/")
_JSON = "application/json"
_PLAIN = "text/plain"
_IDENTITY = "identity"
_TASKS_SUFFIX = "/tasks"
"""Paths with this ending are also available as a plain-text table."""
_UNCACHED = {hdrs.CACHE_CONTROL: "no-cache, no-store, must-revalidate", hdrs.PRAGMA: "no-cache", hdrs.EXPIRES: "0"}
_METHODS = "GET, HEAD, OPTIONS, POST, PUT, PATCH, DELETE"
_PREFLIGHT_MAX_AGE_SECONDS = "86400"


def make_request_limits(limits: ServerLimits) -> RequestLimits:
    remedy = "Send it in several parts, or have an operator raise the limit with --limits."
    return RequestLimits(MAX_BODY_BYTES, _MAX_DEPTH, limits.get_value(REQUEST_VALUES), remedy)


@web.middleware
async def require_json(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Refuse requests whose body is not JSON, or whose client does not accept JSON.

    This applies to `/v0`, `/v1`, `/v2` and `/logging`, but not to the event stream. The check is not meant to stop
    cross-site requests from browsers. An earlier middleware, from `mesosctl.runtime.http.browsers`, refuses those.
    """
    if route_path(request).startswith((*_API_PREFIXES, LOGGING)) and route_path(request) != EVENTS:
        if request.body_exists and not _has_json_body(request):
            raise ApiError(415, "Unsupported Media Type", details="Send Content-Type: application/json, uncompressed")
        if not _accepts_our_formats(request):
            raise ApiError(406, "Not Acceptable")
    return await handler(request)


@web.middleware
async def add_release_header(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Tell the client this Marathon's release, which saves it a request before each change."""
    response = await handler(request)
    if not response.prepared:
        response.headers[RELEASE_HEADER] = __version__
    return response


def prefers_plain_text(request: web.Request) -> bool:
    """Return whether plain text comes before JSON in the request's `Accept` header."""
    for media_type in _list_accepted_types(request):
        if media_type in (_JSON, "*/*"):
            return False
        if media_type == _PLAIN:
            return True
    return False


async def forbid_caching(request: web.Request, response: web.StreamResponse) -> None:
    """Add headers that forbid caching to a response of the API, because Marathon's state changes all the time.

    aiohttp calls this just before it sends a response.
    """
    if route_path(request).startswith(_API_PREFIXES):
        for name, value in _UNCACHED.items():
            response.headers.setdefault(name, value)


class CorsPolicy:
    """Implements CORS for the origins in `--access_control_allow_origin`, whose web pages may use the API."""

    def __init__(self, flags: MarathonFlags) -> None:
        self.allowed = [
            origin.strip() for origin in (flags.access_control_allow_origin or "").split(",") if origin.strip()
        ]

    def middleware(self) -> Middleware:
        """Return a middleware that answers CORS preflight requests, which browsers send without credentials."""

        @web.middleware
        async def preflight(request: web.Request, handler: Handler) -> web.StreamResponse:
            if request.method != "OPTIONS" or not self._allows(request):
                return await handler(request)

            headers = {
                hdrs.ACCESS_CONTROL_ALLOW_METHODS: _METHODS,
                hdrs.ACCESS_CONTROL_MAX_AGE: _PREFLIGHT_MAX_AGE_SECONDS,
            }
            if requested_headers := request.headers.get(hdrs.ACCESS_CONTROL_REQUEST_HEADERS):
                headers[hdrs.ACCESS_CONTROL_ALLOW_HEADERS] = requested_headers
            return web.Response(headers=headers)

        return preflight

    async def add_cors_headers(self, request: web.Request, response: web.StreamResponse) -> None:
        """Add the headers that let a page of an allowed origin read the response. aiohttp calls this before sending."""
        if self._allows(request):
            response.headers[hdrs.ACCESS_CONTROL_ALLOW_ORIGIN] = (
                "*" if "*" in self.allowed else request.headers[hdrs.ORIGIN]
            )
            response.headers[hdrs.VARY] = hdrs.ORIGIN

    def _allows(self, request: web.Request) -> bool:
        origin = request.headers.get(hdrs.ORIGIN)
        return origin is not None and ("*" in self.allowed or origin in self.allowed)


def _has_json_body(request: web.Request) -> bool:
    """Return whether the body is uncompressed JSON, judging by the headers. A missing content type counts as JSON."""
    if request.headers.get(hdrs.CONTENT_ENCODING, _IDENTITY) != _IDENTITY:
        return False
    return hdrs.CONTENT_TYPE not in request.headers or _is_json(request.content_type)


def _is_json(content_type: str) -> bool:
    return content_type == _JSON or content_type.endswith("+json")


def _list_accepted_types(request: web.Request) -> list[str]:
    """Return the media types in the `Accept` header, in their order and without parameters."""
    accept = ",".join(request.headers.getall(hdrs.ACCEPT, ["*/*"]))
    return [part.split(";")[0].strip().lower() for part in accept.split(",")]


def _accepts_our_formats(request: web.Request) -> bool:
    """Return whether the client accepts JSON, or accepts plain text and asks for a list of tasks."""
    has_text_form = request.method in ("GET", "HEAD") and request.path.rstrip("/").endswith(_TASKS_SUFFIX)
    for media_type in _list_accepted_types(request):
        if media_type in ("", "*/*", "application/*") or _is_json(media_type):
            return True
        if has_text_form and media_type in (_PLAIN, "text/*"):
            return True
    return False
