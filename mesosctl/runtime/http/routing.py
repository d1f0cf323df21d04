"""Finds routes for paths with additional slashes or parts, because clients build their URLs from pieces."""

from __future__ import annotations

import re
from functools import cached_property
from itertools import accumulate

from aiohttp import web


class TolerantPaths(web.PlainResource):
    """Resolves the paths that no other resource of an application matches. Register it last."""

    def __init__(self, router: web.UrlDispatcher, *, longer: bool = False) -> None:
        """`longer`: the path may continue after that of a route, as in Mesos. The longest matching route counts."""
        super().__init__("/")  # the router looks there last, whatever the path
        self._router = router
        self._longer = longer

    @cached_property
    def _plain(self) -> dict[str, list[web.PlainResource]]:
        """Return the routes without parameters, except `/` itself."""
        by_path: dict[str, list[web.PlainResource]] = {}
        for resource in self._router.resources():
            if isinstance(resource, web.PlainResource) and resource.canonical != "/":
                by_path.setdefault(resource.canonical, []).append(resource)
        return by_path

    async def resolve(self, request: web.Request) -> tuple[web.UrlMappingMatchInfo | None, set[str]]:
        path = tidy(request.rel_url.raw_path)
        if path != request.rel_url.raw_path:
            meant = await self._router.resolve(_for_path(request, path))  # returns here if the route does not exist
            problem = meant.http_exception
            if problem is None:
                return meant, set()
            return None, problem.allowed_methods if isinstance(problem, web.HTTPMethodNotAllowed) else set()
        if self._longer:
            depth = max((path.count("/") for path in self._plain), default=0)
            for beginning in reversed([*accumulate(f"/{step}" for step in path.split("/")[1 : depth + 1])]):
                shorter = _for_path(request, beginning)
                if candidates := self._plain.get(shorter.rel_url.path):
                    resolutions = [
                        await resource.resolve(shorter) for resource in candidates
                    ]  # one resource for each set of methods
                    answer = next((match for match, _ in resolutions if match is not None), None)
                    return answer, set[str]().union(*(allowed for _, allowed in resolutions))
        return None, set()


def tidy(path: str) -> str:
    """Return the path with single slashes, and none at its end."""
    return "/" + "/".join(filter(None, path.split("/")))


def _for_path(request: web.Request, path: str) -> web.Request:
    return request.clone(rel_url=request.rel_url.with_path(path, encoded=True))


def route_path(request: web.Request) -> str:
    """Return the path of the route that answers a request, with its parameters in braces, or the request's own path."""
    resource = request.match_info.route.resource
    return request.path if resource is None else resource.canonical


def with_last_headers(request: web.Request) -> web.Request:
    """Return the request as Mesos reads it: of several headers with the same name, the last one counts.

    Clients add a header to one that their library has set. `X-Forwarded-…` headers stay, because each proxy adds its
    own.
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
                {"method": route.method, "route": route.resource.canonical, "example": _example(route.resource)}
                for route in request.app.router.routes()
                if route.resource
            ]
        )

    return web.get("/system/routes", table)


def _example(resource: web.AbstractResource) -> str:
    """Return a path that a route matches. A parameter is `x`, or the first of its alternatives."""
    pattern = resource.get_info().get("pattern")
    literals = dict(re.findall(r"\(\?P<(\w+)>([\w/]+)[|)]", pattern.pattern)) if pattern else {}
    return re.sub(r"\{(\w+)\}", lambda parameter: literals.get(parameter[1], "x"), resource.canonical)
