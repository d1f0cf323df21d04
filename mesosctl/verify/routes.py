"""Tries the routes of a master, an agent or Marathon without a login."""

from __future__ import annotations

from testinfra.host import Host

from mesosctl.model import Role
from mesosctl.verify.http import anonymous_statuses

_OF_MESOS = {"/", "/page/{name}", "/health", "/version"}
PUBLIC = {Role.MASTER: _OF_MESOS | {"/redirect"}, Role.AGENT: _OF_MESOS, Role.MARATHON: set[str]()}
"""The routes that need no login. A test keeps them equal to the runtime's."""
PREFIXES = {Role.MASTER: "/master", Role.AGENT: "/slave(1)", Role.MARATHON: ""}


def open_routes(host: Host, url: str, role: Role, table: list[dict[str, str]]) -> list[str]:
    """The routes of a server's table that are not public, and that answer a stranger with anything but 401."""
    closed = [route for route in table if route["route"].removeprefix(PREFIXES[role]) not in PUBLIC[role]]
    requests = [f"{route['method'].replace('*', 'GET')} {route['example']}" for route in closed]
    statuses = anonymous_statuses(host, url, requests)
    assert len(statuses) == len(requests), f"{role} answered only {len(statuses)} of {len(requests)} requests"
    return [f"{request} ({status})" for request, status in zip(requests, statuses, strict=True) if status != 401]
