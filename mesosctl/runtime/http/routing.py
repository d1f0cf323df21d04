"""Additions to aiohttp's routing, which make the runtime's servers as tolerant as Apache Mesos.

Clients join their URLs from pieces, so a path may have doubled or trailing slashes, or extra segments at its end.
`TolerantPaths` still finds the route for such a path. The module also handles repeated headers, and serves a list of
all routes.
"""

from __future__ import annotations

import re
from functools import cached_property
from itertools import accumulate

from aiohttp import web


class TolerantPaths(web.PlainResource):
    """A fallback resource for the paths that no route of an application matches exactly. Register it last."""

    def __init__(self, router: web.UrlDispatcher, *, allow_extra_segments: bool = False) -> None:
        """Create the fallback for `router`.

        With `allow_extra_segments`, a request's path may continue beyond a route's path, as in Mesos. The longest
        matching route is used.
        """
        # This resource claims the path "/". For every request, aiohttp's router tries the resources at "/" last, so
        # this resource sees exactly the requests that no other route has matched.
        super().__init__("/")
        self._router = router
        self._allow_extra_segments = allow_extra_segments

    @cached_property
    def _plain_resources(self) -> dict[str, list[web.PlainResource]]:
        """The resources without path parameters, by path, except for `/` itself."""
        by_path: dict[str, list[web.PlainResource]] = {}
        for resource in self._router.resources():
            if isinstance(resource, web.PlainResource) and resource.canonical != "/":
                by_path.setdefault(resource.canonical, []).append(resource)
        return by_path

    async def resolve(self, request: web.Request) -> tuple[web.UrlMappingMatchInfo | None, set[str]]:
        """Find the route for a request that has matched no route exactly.

        First remove surplus slashes from the path. If that does not help, remove segments from the path's end.

        As aiohttp expects, this returns the match or None, and the methods that are allowed at the path.
        """
        path = normalize_path(request.rel_url.raw_path)
        if path != request.rel_url.raw_path:
            # Route the request again with the clean path. If no route has that path either, the router ends up in this
            # method a second time, and the code below removes segments.
            clean_match = await self._router.resolve(_clone_with_path(request, path))
            problem = clean_match.http_exception
            if problem is None:
                return clean_match, set()
            return None, problem.allowed_methods if isinstance(problem, web.HTTPMethodNotAllowed) else set()

        if self._allow_extra_segments:
            # For /a/b/c, try /a/b/c, /a/b and /a, but no prefix with more segments than the deepest route has.
            max_depth = max((route.count("/") for route in self._plain_resources), default=0)
            segments = path.split("/")[1:]
            prefixes = list(accumulate(f"/{segment}" for segment in segments[:max_depth]))
            for prefix in reversed(prefixes):
                shortened_request = _clone_with_path(request, prefix)
                if candidates := self._plain_resources.get(shortened_request.rel_url.path):
                    # A path can have several resources, each for other HTTP methods.
                    resolutions = [await resource.resolve(shortened_request) for resource in candidates]
                    first_match = next((match for match, _ in resolutions if match is not None), None)
                    allowed_methods = {method for _, methods in resolutions for method in methods}
                    return first_match, allowed_methods
        return None, set()


def normalize_path(path: str) -> str:
    """Return the path without doubled slashes and without a trailing slash."""
    return "/" + "/".join(filter(None, path.split("/")))


def _clone_with_path(request: web.Request, path: str) -> web.Request:
    return request.clone(rel_url=request.rel_url.with_path(path, encoded=True))


def route_path(request: web.Request) -> str:
    """Return the path of the route that handles a request, with its parameters in braces.

    If no route matches, return the request's own path.
    """
    resource = request.match_info.route.resource
    return request.path if resource is None else resource.canonical


def drop_repeated_headers(request: web.Request) -> web.Request:
    """Return the request with only the last value of each repeated header, as Mesos would read it.

    Some clients add a header that their HTTP library has already set. All `X-Forwarded-…` headers are kept, because
    each proxy adds its own.
    """
    headers = request.headers
    if len(headers) == len({name.lower() for name in headers}):
        return request

    kept = headers.copy()
    for name in {name.lower() for name in headers}:
        if not name.startswith("x-forwarded-"):
            kept[name] = headers.getall(name)[-1]
    return request.clone(headers=kept)


def routing_table_route() -> web.RouteDef:
    """Return a route that lists all routes of its application, so that `mesosctl verify` can try each one."""

    async def table(request: web.Request) -> web.Response:
        return web.json_response(
            [
                {
                    "method": route.method,
                    "route": route.resource.canonical,
                    "example": _make_example_path(route.resource),
                }
                for route in request.app.router.routes()
                if route.resource
            ]
        )

    return web.get("/system/routes", table)


def _make_example_path(resource: web.AbstractResource) -> str:
    """Return a path that a route matches.

    A parameter with fixed alternatives, such as `{kind:apps|pods}`, is replaced by the first of them. Any other
    parameter is replaced by `x`.
    """
    pattern = resource.get_info().get("pattern")
    # Find each parameter's first alternative in the route's regular expression. `(?P<kind>apps|pods)` gives {"kind":
    # "apps"}.
    literals = dict(re.findall(r"\(\?P<(\w+)>([\w/]+)[|)]", pattern.pattern)) if pattern else {}
    return re.sub(r"\{(\w+)\}", lambda parameter: literals.get(parameter[1], "x"), resource.canonical)
