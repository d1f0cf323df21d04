"""Describes an HAProxy backend, and chooses the tasks that get its traffic.

Each backend serves one route, which is one published port of a Marathon app. The app's tasks are the route's upstreams.
Two services use this module: the ingress, which routes requests from outside the cluster, and the service for DNS names
and virtual IPs.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream

ServerSlot = tuple[str, int] | None
"""The host and port of the task in one `server` line of a backend, or None if that line is unused."""


class ProxyBackend(NamedTuple):
    """A route and the tasks that serve it.

    The backend has a fixed number of `server` lines, called slots. HAProxy's runtime API can put a task into a slot, or
    take it out, without a reload.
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

    A task qualifies if it is ready. A task that is in use also qualifies while its state is "unknown", which means that
    a new Marathon leader has not checked its health yet.

    If no task qualifies, the last resort is the unreachable tasks. The Mesos master has lost contact with their agents,
    but they may well still be running. All of them are returned, not just those in use. The master loses agents one
    after another, so only the task that was lost last would still be in use, and it would get the app's whole load.
    """
    serving: list[Upstream] = []
    for upstream in upstreams:
        keeps_its_traffic = upstream.state == "unknown" and upstream.task in in_use
        if upstream.state == "ready" or keeps_its_traffic:
            serving.append(upstream)
    return serving or [upstream for upstream in upstreams if upstream.state == "unreachable"]
