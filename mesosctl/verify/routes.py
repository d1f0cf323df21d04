"""Checks that a master, an agent or Marathon rejects HTTP requests that have no credentials.

`mesosctl verify` uses this on a secured cluster. It tries every route in the table that the server itself publishes,
except the few that are meant to be public.
"""

from testinfra.host import Host

from mesosctl.model import Role
from mesosctl.verify.http import fetch_anonymous_statuses

_PUBLIC_MESOS_ROUTES = {"/", "/page/{name}", "/health", "/version"}
PUBLIC_ROUTES = {
    Role.MASTER: _PUBLIC_MESOS_ROUTES | {"/redirect"},
    Role.AGENT: _PUBLIC_MESOS_ROUTES,
    Role.MARATHON: set[str](),
}
"""The routes that need no credentials, by role. A test checks that they equal the servers' own lists."""
PREFIXES = {Role.MASTER: "/master", Role.AGENT: "/slave(1)", Role.MARATHON: ""}
"""The prefix under which each server may also serve its routes."""


def find_unprotected_routes(host: Host, url: str, role: Role, table: list[dict[str, str]]) -> list[str]:
    """Request each non-public route without credentials, and return those that respond with anything but 401.

    The requests are sent from `host` to the server at `url`, whose routes are listed in `table`. Each row has a `route`
    (the path's pattern), a `method` (`*` for any), and an `example` of a path that matches.
    """
    protected = [route for route in table if route["route"].removeprefix(PREFIXES[role]) not in PUBLIC_ROUTES[role]]
    requests = [f"{route['method'].replace('*', 'GET')} {route['example']}" for route in protected]
    statuses = fetch_anonymous_statuses(host, url, requests)
    assert len(statuses) == len(requests), f"{role} answered only {len(statuses)} of {len(requests)} requests"
    return [f"{request} ({status})" for request, status in zip(requests, statuses, strict=True) if status != 401]
