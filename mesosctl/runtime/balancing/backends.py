"""Describes an HAProxy backend, and chooses the tasks that get its traffic.

Each backend serves one route, which is one published port of a Marathon app. The app's tasks are the route's upstreams.
The ingress and the service for DNS names and virtual IPs both use this module.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream

ServerSlot = tuple[str, int] | None
"""The host and port of the task in one of a backend's `server` lines, or None if the slot is free."""


class ProxyBackend(NamedTuple):
    """A route and the tasks that serve it.

    The tasks occupy a fixed number of server slots, which HAProxy's runtime API can fill and empty without a reload.
    """

    route: IngressRoute
    is_public: bool
    """Whether everybody may reach the route's host names. Otherwise only internal networks may."""
    slots: tuple[ServerSlot, ...]

    @property
    def name(self) -> str:
        return backend_name(self.route)


def backend_name(route: IngressRoute) -> str:
    """Return the name of a route's backend, such as `shop_web:0` for the first port of `/shop/web`.

    The name is unique, because app ids cannot contain underscores.
    """
    return f"{route.app[1:].replace('/', '_')}:{route.index}"


def select_upstreams(upstreams: tuple[Upstream, ...], in_use: set[str]) -> list[Upstream]:
    """Return the tasks that should get requests. `in_use` has the ids of the tasks that get requests now.

    A task qualifies if it is ready. It also qualifies if it is already in use and its state is "unknown", which means
    that a new Marathon leader has not checked its health yet.

    If no task qualifies, all unreachable tasks are returned, even those not in use. The master loses contact with
    agents one after another, and each loss takes a task out of use. Returning only the tasks in use would therefore
    send an app's whole load to the task that was lost last.
    """
    serving: list[Upstream] = []
    for upstream in upstreams:
        keeps_its_traffic = upstream.state == "unknown" and upstream.task in in_use
        if upstream.state == "ready" or keeps_its_traffic:
            serving.append(upstream)
    return serving or [upstream for upstream in upstreams if upstream.state == "unreachable"]
