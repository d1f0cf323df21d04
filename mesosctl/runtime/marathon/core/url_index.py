"""Finds the route that answers a URL, by the rules with which the ingress chooses one."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from mesosctl.shared.marathon_model.ingress import IngressClaim, IngressRoute


def split_route(route: IngressRoute) -> Iterator[tuple[IngressClaim, IngressRoute]]:
    """Yield each claim of a route, with a copy of the route that has only this claim."""
    for host in route.hosts:
        for path in route.paths or [""]:
            part = replace(route, hosts=(host,), paths=(path,) if path else (), port=None)
            yield min(part.claims), part
    if route.port:
        part = replace(route, hosts=(), paths=())
        yield min(part.claims), part


class UrlIndex:
    def __init__(self, routes: Iterable[IngressRoute]) -> None:
        self.urls: dict[IngressClaim, IngressRoute] = {}
        """The routes, split by claim. Of a deployment group, it has a member with instances."""
        for route in sorted(routes, key=lambda route: route.instances > 0):
            self.urls.update(split_route(route))
        self._by_name: dict[str, list[IngressClaim]] = defaultdict(list)
        for claim in self.urls:
            self._by_name[claim.name].append(claim)

    def find(self, url: IngressClaim) -> IngressRoute | None:
        """Return the route that gets the requests for a URL: that with the highest weight, then the longest path."""
        claims = (one for one in self._by_name[url.name] if f"{url.path}/".startswith(f"{one.path.rstrip('/')}/"))
        best = max(claims, key=lambda claim: (self.urls[claim].weight, len(claim.path)), default=None)
        return self.urls[best] if best else None
