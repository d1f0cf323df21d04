"""Lists the only HTTP routes of the master, the agent and Marathon that need no authentication.

None of them reveals anything about what runs in the cluster.
"""

from __future__ import annotations

from collections.abc import Mapping

_OF_MESOS = frozenset({"/", "/page/{name}", "/health", "/version"})

PUBLIC: Mapping[str, frozenset[str]] = {
    "master": _OF_MESOS | {"/redirect"},
    "agent": _OF_MESOS,
    "marathon": frozenset(),
}
"""The public routes of each service, written as in its routing table, without the prefix `/master` or `/slave(1)`."""
