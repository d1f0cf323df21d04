"""Lists the only HTTP routes of the master, the agent and Marathon that need no authentication.

None of them reveals anything about what runs in the cluster.
"""

from __future__ import annotations

from collections.abc import Mapping

_MASTER_AND_AGENT_ROUTES = frozenset({"/", "/page/{name}", "/health", "/version"})

PUBLIC: Mapping[str, frozenset[str]] = {
    "master": _MASTER_AND_AGENT_ROUTES | {"/redirect"},
    "agent": _MASTER_AND_AGENT_ROUTES,
    "marathon": frozenset(),
}
"""The public routes of each service, written as in its routing table, without the prefix `/master` or `/slave(1)`."""
