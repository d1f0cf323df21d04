"""Routes the requests to Marathon's API whose paths contain the id of an app, a pod or a group.

An id can contain slashes, as in `/v2/apps/shop/web/tasks`, so aiohttp's router cannot tell where the id ends.
`make_routes_below` therefore sends everything below a prefix to one handler. That handler matches the rest of the path
against regular expressions.

`rights.py` authorizes a request before it is handled. It calls `find_route` to learn which route the request will take.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import NamedTuple

from aiohttp import web

from mesosctl.shared.marathon_model import make_absolute

Handlers = Mapping[str, Callable[..., Awaitable[web.StreamResponse]]]
"""The handlers of one pattern, by HTTP method. Each is called with the request and the pattern's captured groups."""
Exists = Callable[[str], bool]
"""Tells whether an id exists."""

_MATCH = web.RequestKey("path_match", tuple)
_METHODS = ("GET", "OPTIONS", "POST", "PUT", "PATCH", "DELETE")
"""The methods to register. aiohttp adds HEAD to GET by itself."""
APP = "app"
"""The name of the route parameter that holds the id of an app or a pod."""


class Route(NamedTuple):
    """The route that a request takes, and the values of its parameters."""

    name: str
    """The method and the path with placeholders, such as `GET /v2/apps/{app}/versions/{name}`."""
    parameters: Mapping[str, str]


def make_routes_below(
    path: str, patterns: Sequence[tuple[str, Handlers]], first: str = APP, exists: Exists | None = None
) -> list[web.RouteDef]:
    """Return the aiohttp routes that dispatch `path`, and everything below it, to the handlers in `patterns`.

    Each pattern is a regular expression for the rest of the path. Before matching, repeated and trailing slashes are
    removed, and an empty rest becomes `/`. Normally the first pattern that matches is used.

    A pattern's first captured group is the id, and `first` is the name for that group in `Route.name`. Any other group
    is called `name`. With `first="app"`, the pattern `(/.+)/versions/([^/]+)` below `/v2/apps` is named
    `/v2/apps/{app}/versions/{name}`.

    A path can be ambiguous: `/celery/tasks` may mean the app `/celery/tasks`, or the tasks of the app `/celery`. If
    `exists` is given, the pattern whose id exists is preferred. If neither id exists, a GET request goes to a pattern
    that has a GET handler, so that the response is 404 and not 405.
    """
    handle = _PatternDispatcher(path, patterns, first, exists).handle
    return [web.route(method, pattern, handle) for pattern in (path, path + "/{path:.*}") for method in _METHODS]


def find_route(request: web.Request) -> Route | None:
    """Return the route that will handle a request, or None if there is none."""
    match = request.match_info
    if dispatcher := _find_dispatcher(match.route):
        return dispatcher.route(request)
    if match.route.resource is None:
        return None
    return Route(f"{_normalize_method(request.method)} {match.route.resource.canonical}", match)


class _PatternDispatcher:
    """The handler for all paths below one prefix. It passes each request to the handler of the matching pattern."""

    def __init__(self, path: str, patterns: Sequence[tuple[str, Handlers]], first: str, exists: Exists | None) -> None:
        self._exists = exists
        self._path = path
        self._patterns = patterns
        self._id_parameter = first

    async def handle(self, request: web.Request) -> web.StreamResponse:
        match, handlers = self._match_request(request)
        if match is None:
            raise web.HTTPNotFound
        handler = handlers.get(_normalize_method(request.method))
        if handler is None:
            raise web.HTTPMethodNotAllowed(request.method, [*handlers, *(["HEAD"] if "GET" in handlers else [])])
        return await handler(request, *match.groups())

    def route(self, request: web.Request) -> Route | None:
        """Return the route that the request will take, or None if no pattern or no method matches."""
        match, handlers = self._match_request(request)
        method = _normalize_method(request.method)
        if match is None or method not in handlers:
            return None

        name = self._format_route_name(method, match.re.pattern)
        parameters = {self._id_parameter: match[1]} if match.groups() else {}
        return Route(name, parameters)

    def _match_request(self, request: web.Request) -> tuple[re.Match[str] | None, Handlers]:
        """Return the best match for the request's path and the handlers of its pattern, or `(None, {})`.

        The result is cached in the request. Otherwise, if an app were created or deleted meanwhile, a request could be
        authorized for one route and then handled by another.
        """
        if _MATCH not in request:
            rest = make_absolute(request.match_info.get("path", ""))
            tried = ((re.fullmatch(pattern, rest, re.DOTALL), handlers) for pattern, handlers in self._patterns)
            matches = [(match, handlers) for match, handlers in tried if match]
            request[_MATCH] = min(
                matches, key=lambda candidate: self._rank_match(request, *candidate), default=(None, {})
            )
        match, handlers = request[_MATCH]
        return match, handlers

    def _rank_match(self, request: web.Request, match: re.Match[str], handlers: Handlers) -> tuple[bool, bool]:
        """Return a sort key for the match. The best match has the smallest key.

        Matches whose id exists come first. As a tie-breaker for a GET request, patterns with a GET handler come first.
        """
        if self._exists is None or not match.groups():
            return False, False
        is_unknown_id = not self._exists(match[1])
        lacks_get_handler = _normalize_method(request.method) == "GET" and "GET" not in handlers
        return is_unknown_id, lacks_get_handler

    def _format_route_name(self, method: str, pattern: str) -> str:
        """Turn a pattern into the name of its route, by replacing each captured group with a placeholder."""
        # Some patterns allow an optional slash, `/?`, which does not belong in the name.
        pattern = pattern.replace("/?", "")
        # The first group, the id, includes its leading slash, so the slash is put back before the placeholder.
        with_id_placeholder = re.sub(r"\(.*?\)", f"/{{{self._id_parameter}}}", pattern, count=1)
        rest = re.sub(r"\(.*?\)", "{name}", with_id_placeholder)
        return f"{method} {self._path}{rest.rstrip('/')}"


def _find_dispatcher(route: web.AbstractRoute) -> _PatternDispatcher | None:
    """Return the dispatcher that handles an aiohttp route, or None if it is an ordinary route."""
    owner = getattr(route.handler, "__self__", None)
    return owner if isinstance(owner, _PatternDispatcher) else None


def _normalize_method(method: str) -> str:
    return "GET" if method == "HEAD" else method
