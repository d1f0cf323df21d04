"""Routes for paths that contain ids. Ids contain slashes, so the rest of a path is matched from its end."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import NamedTuple

from aiohttp import web

from mesosctl.shared.marathon_model import absolute

Handlers = Mapping[str, Callable[..., Awaitable[web.StreamResponse]]]
"""Handlers by method. They get the request and the groups of the pattern."""
Exists = Callable[[str], bool]

_MATCH = web.RequestKey("path_match", tuple)
_METHODS = ("GET", "OPTIONS", "POST", "PUT", "PATCH", "DELETE")
"""GET includes HEAD."""
APP = "app"
"""The name of a route's parameter that is the id of an app or a pod."""


class Route(NamedTuple):
    name: str
    """Such as `GET /v2/apps/{app}/versions/{name}`."""
    parameters: Mapping[str, str]


def routes_below(
    path: str, patterns: Sequence[tuple[str, Handlers]], first: str = APP, exists: Exists | None = None
) -> list[web.RouteDef]:
    """Routes for `path` and everything below it.

    A pattern is for the rest of the path, with single slashes between steps and none at the end; `/` is an empty rest.
    The first pattern that matches counts. In the name of a route its first group is `first`, any other `name`.

    An id may itself look like a path below an id (`/celery/tasks`), so a pattern whose id `exists` comes first. If none
    does, GET goes to one that can answer 404.
    """
    handle = _Below(path, patterns, first, exists).handle
    return [web.route(method, pattern, handle) for pattern in (path, path + "/{path:.*}") for method in _METHODS]


def route_of(request: web.Request) -> Route | None:
    """The route that will answer a request; None if there is none."""
    match = request.match_info
    if below := _below(match.route):
        return below.route(request)
    if match.route.resource is None:
        return None
    return Route(f"{_method(request.method)} {match.route.resource.canonical}", match)


class _Below:
    def __init__(self, path: str, patterns: Sequence[tuple[str, Handlers]], first: str, exists: Exists | None) -> None:
        self._exists = exists
        self._path = path
        self._patterns = patterns
        self._first = first

    async def handle(self, request: web.Request) -> web.StreamResponse:
        match, handlers = self._match(request)
        if match is None:
            raise web.HTTPNotFound
        handler = handlers.get(_method(request.method))
        if handler is None:
            raise web.HTTPMethodNotAllowed(request.method, [*handlers, *(["HEAD"] if "GET" in handlers else [])])
        return await handler(request, *match.groups())

    def route(self, request: web.Request) -> Route | None:
        (match, handlers), method = self._match(request), _method(request.method)
        if match is None or method not in handlers:
            return None
        return Route(self._name(method, match.re.pattern), {self._first: match[1]} if match.groups() else {})

    def _match(self, request: web.Request) -> tuple[re.Match[str] | None, Handlers]:
        """Decided once, so that a request is answered by the route that it was authorized for."""
        if _MATCH not in request:
            rest = absolute(request.match_info.get("path", ""))
            tried = ((re.fullmatch(pattern, rest, re.DOTALL), handlers) for pattern, handlers in self._patterns)
            matches = [(match, handlers) for match, handlers in tried if match]
            request[_MATCH] = min(matches, key=lambda candidate: self._rank(request, *candidate), default=(None, {}))
        match, handlers = request[_MATCH]
        return match, handlers

    def _rank(self, request: web.Request, match: re.Match[str], handlers: Handlers) -> tuple[bool, bool]:
        if self._exists is None or not match.groups():
            return False, False
        return not self._exists(match[1]), _method(request.method) == "GET" and "GET" not in handlers

    def _name(self, method: str, pattern: str) -> str:
        pattern = pattern.replace("/?", "")
        rest = re.sub(r"\(.*?\)", "{name}", re.sub(r"\(.*?\)", f"/{{{self._first}}}", pattern, count=1))
        return f"{method} {self._path}{rest.rstrip('/')}"


def _below(route: web.AbstractRoute) -> _Below | None:
    owner = getattr(route.handler, "__self__", None)
    return owner if isinstance(owner, _Below) else None


def _method(method: str) -> str:
    return "GET" if method == "HEAD" else method
