"""The HTTP routes and operator API calls that each kind of login may use on masters and agents.

Every login (a user name with a password) has a kind, such as `admin`, `deploy` or `read`. An `admin` may use
everything, and the other kinds only what `RIGHTS` lists for them. A request that only reads is written as its path, and
any other as `METHOD path`. All calls of the operator API share the route `POST /api/v1`, so their types are listed too.

Two other modules restrict a login further. `authorization.Permit` limits what the permitted routes and calls show, and
`agent/authorized_view.py` limits the containers that a `deploy` login may enter.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from mesosctl.shared.logins import LoginEntry, LoginKind


class Rights(NamedTuple):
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
    "/monitor/usage /page/agents/usage"
)
"""Routes that only read, whatever the method."""
_ROUTES_FOR_READERS = READ_ONLY_ROUTES | {
    "/quota",
    "/weights",
    "/maintenance/schedule",
    "POST /api/v1",
    "POST /page/agents/{id}/api/v1",
}
"""All routes that a login needs in order to read, including those that can also make changes."""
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

A login that may use it may also connect as a scheduler with libmesos' driver, which sends its messages to other routes.
"""

RIGHTS: Mapping[LoginKind, Rights] = {
    "deploy": Rights(_ROUTES_FOR_READERS, READING_CALLS | _SESSION_CALLS),
    "read": Rights(_ROUTES_FOR_READERS, READING_CALLS),
    "metrics": Rights(_METRICS_ROUTES),
    "ingress": Rights(frozenset()),
    "names": Rights(frozenset()),
    "framework": Rights(frozenset({SCHEDULER_ROUTE})),
    "agent": Rights(frozenset({"POST /internal/agent"})),
}


def may_use(login: LoginEntry, route: str) -> bool:
    return login.kind == "admin" or route in RIGHTS[login.kind].routes


def may_call(login: LoginEntry, call: str) -> bool:
    return login.kind == "admin" or call in RIGHTS[login.kind].calls
