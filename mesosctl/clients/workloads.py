"""Reads and scales Marathon's apps and pods alike, for operations that move their instances."""

from __future__ import annotations

from collections.abc import Sequence

from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.specs import is_pod, with_instances
from mesosctl.clients.state import AppState, states


def read(marathon: MarathonClient) -> dict[str, AppState]:
    """All apps and pods, by id."""
    deployments = marathon.deployments()
    return states([*marathon.apps(embed=("tasks", "readiness")), *marathon.pods()], deployments=deployments)


def scale(marathon: MarathonClient, app: AppState, instances: int) -> None:
    """Set the number of instances. Replaces a deployment that only scales, and raises Locked for any other."""
    if is_pod(app.spec):
        marathon.update_pod(with_instances(app.spec, instances), force=app.is_scaling)
    else:
        marathon.update(app.id, {"instances": instances}, force=app.is_scaling)


def retire(marathon: MarathonClient, app: AppState, ids: Sequence[str]) -> None:
    """Kill these instances, and scale down by as many. Raises as `scale` does."""
    if is_pod(app.spec):
        # Pods have no call for both. Marathon scales down by the instances that it has just begun to start.
        marathon.remove_pod_instances(app.id, ids)
        scale(marathon, app, app.wanted - len(ids))
    else:
        marathon.kill(ids, scale=True, force=app.is_scaling)
