"""Lets the ingress (HAProxy) reach tasks on its own host that listen only at a loopback address.

Marathon gives each task its agent's host name in `$HOST`, and many commands bind to that name. Debian resolves the
host's own name to 127.0.1.1. Such a task therefore refuses connections at the host's real address, which the ingress
normally uses.

These tasks are recognized by their listening sockets. A test connection would not be reliable, because Docker's proxy
accepts connections at every loopback address, even for a wrong container port.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import msgspec

from mesosctl.shared.marathon_model.answers.serving import route_key
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream

LocalTasks = Mapping[str, Collection[str]]
"""Maps the id of each task on this host to the loopback addresses that its agent's name resolves to."""

_ALL_ADDRESSES = ("0.0.0.0", "::")


def find_loopback_only(
    routes: Sequence[IngressRoute], local_tasks: LocalTasks, listening: Collection[tuple[str, int]]
) -> dict[str, list[Upstream]]:
    """Return the upstreams that listen only at a loopback address, by `route_key`.

    Each returned upstream has the loopback address as its `host`. `listening` has the address and the port of each
    listening socket of this host.
    """
    redirected: dict[str, list[Upstream]] = {}
    for route in routes:
        for upstream in route.upstreams:
            if upstream.task not in local_tasks:
                continue
            if any((address, upstream.port) in listening for address in (upstream.host, *_ALL_ADDRESSES)):
                continue

            bound = [address for address in local_tasks[upstream.task] if (address, upstream.port) in listening]
            if bound:
                at_loopback = msgspec.structs.replace(upstream, host=min(bound))
                redirected.setdefault(route_key(route.app, route.index), []).append(at_loopback)
    return redirected


def redirect_upstreams(route: IngressRoute, loopback_only: Mapping[str, Sequence[Upstream]]) -> IngressRoute:
    """Return the route with the loopback addresses filled in. `loopback_only` is the result of `find_loopback_only`."""
    by_task = {upstream.task: upstream for upstream in loopback_only.get(route_key(route.app, route.index), ())}
    if not by_task:
        return route
    upstreams = tuple(by_task.get(upstream.task, upstream) for upstream in route.upstreams)
    return msgspec.structs.replace(route, upstreams=upstreams)
