"""The HTTP routes and operator API calls that each kind of login may use on masters and agents.

An `admin` may use everything. The other kinds may use only what `RIGHTS` lists for them.

A bare path, such as `/quota`, permits only requests that read. Any other request must be listed with its method, as in
`POST /api/v1`. All calls of Mesos' operator API share that one route, so the permitted call types are listed too.

Two other modules restrict a login further. `authorization.Permit` limits what the responses show.
`agent/authorized_view.py` limits the containers that a `deploy` login may enter.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from mesosctl.shared.logins import LoginEntry, LoginKind


class Rights(NamedTuple):
    """What one kind of login may use."""

    routes: frozenset[str]
    calls: frozenset[str] = frozenset()
    """Types of calls of the operator API."""


def _split_names(text: str) -> frozenset[str]:
    return frozenset(text.split())


_METRICS_ROUTES = _split_names(
    "/metrics/snapshot /metrics/prometheus /monitor/statistics /system/stats.json /slaves /set-aside"
)
READ_ONLY_ROUTES = _METRICS_ROUTES | _split_names(
    "/state /state-summary /frameworks /tasks /roles /containers /volumes /flags /maintenance/status "
    "/files/browse /files/read /files/download /page/agents/unreachable /page/agents/{id}/{path} "
    "/monitor/usage /monitor/listeners /page/agents/usage"
)
"""The routes that never change anything, whatever the request's HTTP method."""
_ROUTES_FOR_READERS = READ_ONLY_ROUTES | {
    "/quota",
    "/weights",
    "/maintenance/schedule",
    "POST /api/v1",
    "POST /page/agents/{id}/api/v1",
}
"""All routes that a login needs for reading.

The routes in braces could also change something. For the bare paths, only requests that read are permitted. For the
operator API (`/api/v1`), only the calls in `Rights.calls` are permitted.
"""
READING_CALLS = _split_names(
    "GET_HEALTH GET_VERSION GET_METRICS GET_FLAGS GET_LOGGING_LEVEL GET_STATE GET_MASTER GET_AGENT GET_AGENTS "
    "GET_FRAMEWORKS GET_EXECUTORS GET_TASKS GET_CONTAINERS GET_OPERATIONS GET_RESOURCE_PROVIDERS GET_ROLES GET_WEIGHTS "
    "GET_QUOTA GET_MAINTENANCE_SCHEDULE GET_MAINTENANCE_STATUS SUBSCRIBE LIST_FILES READ_FILE"
)
"""Calls that change nothing."""
_SESSION_CALLS = _split_names(
    "LAUNCH_NESTED_CONTAINER_SESSION ATTACH_CONTAINER_INPUT ATTACH_CONTAINER_OUTPUT WAIT_NESTED_CONTAINER "
    "WAIT_CONTAINER KILL_NESTED_CONTAINER KILL_CONTAINER REMOVE_NESTED_CONTAINER REMOVE_CONTAINER"
)
"""Calls that run a command in a task's container, and control that command."""
SCHEDULER_ROUTE = "POST /api/v1/scheduler"
"""The route of the scheduler API.

Schedulers that use the older libmesos driver send their messages to other routes. A login that may use this route may
also use the driver's routes.
"""

RIGHTS: Mapping[LoginKind, Rights] = {
    "deploy": Rights(_ROUTES_FOR_READERS, READING_CALLS | _SESSION_CALLS),
    "read": Rights(_ROUTES_FOR_READERS, READING_CALLS),
    "metrics": Rights(_METRICS_ROUTES),
    # These two kinds are for the load balancer and the DNS service, which may use nothing on masters and agents.
    "ingress": Rights(frozenset()),
    "names": Rights(frozenset()),
    "framework": Rights(frozenset({SCHEDULER_ROUTE})),
    "agent": Rights(frozenset({"POST /internal/agent"})),
}


def may_use(login: LoginEntry, route: str) -> bool:
    return login.kind == "admin" or route in RIGHTS[login.kind].routes


def may_call(login: LoginEntry, call: str) -> bool:
    return login.kind == "admin" or call in RIGHTS[login.kind].calls
