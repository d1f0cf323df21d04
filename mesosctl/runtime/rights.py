"""What each kind of login may do on masters and agents. Whatever is not listed here is for `admin` alone.

A route is written as its path if it only reads, and as `METHOD path` otherwise. `authorization.Permit` limits what the
listed routes and calls show, and `agent/authorized_view.py` the containers that `deploy` may enter.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from mesosctl.shared.logins import LoginEntry, LoginKind


class Rights(NamedTuple):
    routes: frozenset[str]
    calls: frozenset[str] = frozenset()
    """Types of calls of the operator API."""


def _names(text: str) -> frozenset[str]:
    return frozenset(text.split())


_METRICS = _names("/metrics/snapshot /metrics/prometheus /monitor/statistics /system/stats.json /slaves /set-aside")
VIEWS = _METRICS | _names(
    "/state /state-summary /frameworks /tasks /roles /containers /volumes /flags /maintenance/status "
    "/files/browse /files/read /files/download /page/agents/unreachable /page/agents/{id}/{path} "
    "/monitor/usage /page/agents/usage"
)
"""Routes that only read, whatever the method."""
_READ_ROUTES = VIEWS | {"/quota", "/weights", "/maintenance/schedule", "POST /api/v1", "POST /page/agents/{id}/api/v1"}
READING_CALLS = _names(
    "GET_HEALTH GET_VERSION GET_METRICS GET_FLAGS GET_LOGGING_LEVEL GET_STATE GET_MASTER GET_AGENT GET_AGENTS "
    "GET_FRAMEWORKS GET_EXECUTORS GET_TASKS GET_CONTAINERS GET_OPERATIONS GET_RESOURCE_PROVIDERS GET_ROLES GET_WEIGHTS "
    "GET_QUOTA GET_MAINTENANCE_SCHEDULE GET_MAINTENANCE_STATUS SUBSCRIBE LIST_FILES READ_FILE"
)
"""Calls that change nothing."""
_SESSION_CALLS = _names(
    "LAUNCH_NESTED_CONTAINER_SESSION ATTACH_CONTAINER_INPUT ATTACH_CONTAINER_OUTPUT WAIT_NESTED_CONTAINER "
    "WAIT_CONTAINER KILL_NESTED_CONTAINER KILL_CONTAINER REMOVE_NESTED_CONTAINER REMOVE_CONTAINER"
)
SCHEDULER_ROUTE = "POST /api/v1/scheduler"
"""Also stands for the messages of schedulers on libmesos' driver."""

RIGHTS: Mapping[LoginKind, Rights] = {
    "deploy": Rights(_READ_ROUTES, READING_CALLS | _SESSION_CALLS),
    "read": Rights(_READ_ROUTES, READING_CALLS),
    "metrics": Rights(_METRICS),
    "ingress": Rights(frozenset()),
    "names": Rights(frozenset()),
    "framework": Rights(frozenset({SCHEDULER_ROUTE})),
    "agent": Rights(frozenset({"POST /internal/agent"})),
}


def may_use(login: LoginEntry, route: str) -> bool:
    return login.kind == "admin" or route in RIGHTS[login.kind].routes


def may_call(login: LoginEntry, call: str) -> bool:
    return login.kind == "admin" or call in RIGHTS[login.kind].calls
