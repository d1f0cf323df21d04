"""The Marathon that takes over from another."""

from __future__ import annotations

from typing import Any

from mesosctl.runtime.marathon.core.effects import (
    DeploymentAdded,
    DeploymentRemoved,
    InstanceChanged,
    InstanceRemoved,
    RootChanged,
)
from mesosctl.runtime.marathon.core.structs import Snapshot
from tests.helpers.runtime.marathon_core import World

SLEEP: dict[str, Any] = {"id": "sleep", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32}


def stored(world: World) -> Snapshot:
    """What a store that was told all changes holds."""
    root, instances, deployments = world.marathon.root, {}, {}
    for change in world.effects.changes:
        match change:
            case RootChanged():
                root = change.new
            case InstanceChanged(instance):
                instances[instance.id] = instance
            case InstanceRemoved(id):
                instances.pop(id, None)
            case DeploymentAdded(deployment):
                deployments[deployment.id] = deployment
            case DeploymentRemoved(id):
                deployments.pop(id, None)
    return Snapshot(root, tuple(instances.values()), tuple(deployments.values()))


def successor(world: World) -> World:
    """Another leader, at the same time."""
    return World(snapshot=stored(world), seed=2, start=world.clock.now())
