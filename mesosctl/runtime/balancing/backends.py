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
    """Return the tasks that get requests: the ready ones, and those in use whose health is unknown.

    If there are none, all unreachable tasks get them. Agents are lost one after another, so keeping only those in use
    would send an app's whole load to its last task.
    """
    serving = [
        upstream
        for upstream in upstreams
        if upstream.state == "ready" or (upstream.state == "unknown" and upstream.task in in_use)
    ]
    return serving or [upstream for upstream in upstreams if upstream.state == "unreachable"]
