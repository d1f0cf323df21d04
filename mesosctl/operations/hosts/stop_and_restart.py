"""`stop-cluster` and `restart`."""

from __future__ import annotations

import secrets
from collections.abc import Sequence

from mesosctl.errors import UsageError
from mesosctl.model import Cluster, Host
from mesosctl.operations.base import Impact, StepsOperation
from mesosctl.operations.parts import services
from mesosctl.support.text import host_list
from mesosctl.tasks.component import Component


def stopping(cluster: Cluster) -> StepsOperation:
    question = f"Stop these services of {cluster.name}? Tasks will keep running."
    return StepsOperation(
        action="stop-cluster", steps=services.stop_steps(), question=question, known_impact=Impact(is_watched=False)
    )


def restarting(component: Component, selected: Sequence[Host]) -> StepsOperation:
    """Return the operation that restarts a service. Raises UsageError if none of the hosts runs it."""
    hosts = [host.name for host in selected if host.has(component.role)]
    if not hosts:
        raise UsageError(f"no selected host runs {component.service}")
    return StepsOperation(
        action=f"restart {component.service}",
        steps=[services.restart_step(component, secrets.token_hex(4))],
        question=f"Restart {component.service} on {host_list(hosts, 60)}?",
    )
