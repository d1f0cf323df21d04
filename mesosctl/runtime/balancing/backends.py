"""A backend of HAProxy: a route, and the tasks that get its traffic."""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream

ServerSlot = tuple[str, int] | None
"""The address of a task, or None if the slot is free."""


class ProxyBackend(NamedTuple):
    """The tasks behind a route, in a fixed number of slots, which the runtime API can fill and empty."""

    route: IngressRoute
    is_public: bool
    slots: tuple[ServerSlot, ...]

    @property
    def name(self) -> str:
        return backend_name(self.route)


def backend_name(route: IngressRoute) -> str:
    """Ids contain no underscore, so names are unique."""
    return f"{route.app[1:].replace('/', '_')}:{route.index}"


def usable(upstreams: tuple[Upstream, ...], in_use: set[str]) -> list[Upstream]:
    """Without news of a task, it keeps its traffic; an unreachable one only if there is no other."""
    known = [upstream for upstream in upstreams if upstream.state == "ready" or upstream.task in in_use]
    return [upstream for upstream in known if upstream.state != "unreachable"] or known
