"""The HTTP endpoints that masters and agents both serve: health, version, flags, metrics, files and logging.

These are Mesos' older endpoints, with one path each, as opposed to the operator API at `/api/v1`. They treat every HTTP
method like a GET.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from inspect import isawaitable

from aiohttp import hdrs, web

from mesosctl.runtime import prometheus
from mesosctl.runtime.http.answers import (
    body_response,
    empty_response,
    encode_json_body,
    long_response,
    pause_garbage_collection,
    text_response,
)
from mesosctl.runtime.http.audit import amend_audit_entry
from mesosctl.runtime.http.authentication import permit_of
from mesosctl.runtime.http.file_endpoints import file_routes
from mesosctl.runtime.http.log_level import MAX_LEVEL, LogLevel
from mesosctl.runtime.http.operator_calls import CommonContext
from mesosctl.runtime.http.routing import routing_table_route
from mesosctl.runtime.http.system import system_stats
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.version import describe_version
from mesosctl.shared.durations import parse_mesos_duration

_VALID_LOG_LEVELS = frozenset(str(level) for level in range(MAX_LEVEL + 1))
_LONGEST_SECONDS = 2**63 / 1e9
"""The longest duration that Mesos can represent, as it counts nanoseconds in 64 bits."""


def view_route(path: str, view: Callable[[web.Request], object]) -> web.RouteDef:
    """Return a route that calls `view` with the request, and responds with the result as JSON.

    `view` may return an awaitable. It may also raise Refusal, which the server turns into an HTTP error response.
    """

    async def handler(request: web.Request) -> web.StreamResponse:
        # Building a large result creates many objects but no garbage, so collecting would only waste time. The
        # collector is resumed before any `await`, so that other requests are not affected.
        with pause_garbage_collection():
            content = view(request)
            body_and_type = None if isawaitable(content) else encode_json_body(request, content)
        if isawaitable(content):
            body_and_type = encode_json_body(request, await content)
        assert body_and_type is not None
        return await long_response(request, *body_and_type)

    return web.route(hdrs.METH_ANY, path, handler)


def add_json_aliases(routes: Iterable[web.RouteDef], *paths: str) -> list[web.RouteDef]:
    """Return `routes`, plus an alias with the suffix `.json` for each of `paths`.

    Before Mesos 1.8, `/state` could also be requested as `/state.json`, for example.
    """
    current_routes = [*routes]
    aliases = (
        web.RouteDef(route.method, f"{route.path}.json", route.handler, route.kwargs)
        for route in current_routes
        if route.path in paths
    )
    return [*current_routes, *aliases]


def common_routes(
    context: CommonContext, render_app_metrics: Callable[[], Awaitable[str]] | None = None
) -> list[web.RouteDef]:
    """Return the routes that masters and agents share. `context` supplies the server's flags, metrics and files."""

    async def get_metrics(request: web.Request) -> object:
        if "timeout" in request.query:
            # The timeout is only validated. It is not needed, because the response comes at once.
            _parse_query_duration(request.query["timeout"], "timeout")
        return dict(sorted((await context.metrics()).items()))

    async def get_prometheus_metrics(request: web.Request) -> web.StreamResponse:
        text = prometheus.format_mesos_metrics(await context.metrics())
        if render_app_metrics:
            text += await render_app_metrics()
        return body_response(request, text.encode(), prometheus.CONTENT_TYPE)

    async def toggle(request: web.Request) -> web.StreamResponse:
        # A request without a query only reads the log level. A request with a query sets the level, so it is audited as
        # a change and needs permission.
        amend_audit_entry(request, is_change=bool(request.query))
        if request.query:
            permit_of(request).require("set_log_level")
        return _toggle_log_level(context.log_level, request)

    files = file_routes(context.files)
    return [
        web.route(hdrs.METH_ANY, "/health", _handle_health),
        view_route("/version", lambda request: describe_version()),
        view_route("/flags", lambda request: {"flags": context.flags}),
        view_route("/metrics/snapshot", get_metrics),
        web.route(hdrs.METH_ANY, "/metrics/prometheus", get_prometheus_metrics),
        view_route("/system/stats.json", lambda request: system_stats()),
        web.route(hdrs.METH_ANY, "/logging/toggle", toggle),
        routing_table_route(),
        *add_json_aliases(files, *(route.path for route in files)),
    ]


async def _handle_health(request: web.Request) -> web.StreamResponse:
    return empty_response(200)


def _toggle_log_level(log_level: LogLevel, request: web.Request) -> web.Response:
    """Respond with the current log level, or change the level to the query's `level` for the query's `duration`."""
    level, duration = request.query.get("level"), request.query.get("duration")
    if level is None and duration is None:
        return text_response(200, f"{log_level.level}\n")

    if level is None:
        raise Refusal(400, "Expecting 'level=value' in query.\n")
    if duration is None:
        raise Refusal(400, "Expecting 'duration=value' in query.\n")
    if level not in _VALID_LOG_LEVELS:
        raise Refusal(400, f"Invalid level '{level}'.\n")

    log_level.set(int(level), _parse_query_duration(duration, "duration"))
    return empty_response(200)


def _parse_query_duration(text: str, name: str) -> float:
    """Parse the query parameter `name` as a duration, into seconds. Raises Refusal (400) if it is not valid."""
    try:
        seconds = parse_mesos_duration(text)
    except ValueError as error:
        raise Refusal(400, f"Failed to parse {name}: {error}.\n") from None
    if abs(seconds) >= _LONGEST_SECONDS:
        raise Refusal(400, f"Failed to parse {name}: '{text}' is out of range.\n")
    return seconds
