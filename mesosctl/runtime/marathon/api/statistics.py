"""Counts an app's tasks by state and health, and computes their lifetimes, for Marathon's REST API.

The counts appear in an app's JSON as `tasksRunning` and so on. With `?embed=apps.taskStats`, the JSON also has
statistics for subsets of the tasks, which are chosen by their version and their start time.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from statistics import mean, median
from typing import Any

from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Condition, Instance
from mesosctl.shared.marathon_model import App, config_version, parse_version

Json = dict[str, Any]

STAGED = frozenset({Condition.PROVISIONED, Condition.STAGING, Condition.STARTING})


def count_tasks(marathon: Marathon, instances: Sequence[Instance]) -> dict[str, int]:
    """Return the fields `tasksStaged`, `tasksRunning`, `tasksHealthy` and `tasksUnhealthy` for these instances."""
    return {f"tasks{name.capitalize()}": number for name, number in _count_by_state(marathon, instances).items()}


def compute_task_statistics(marathon: Marathon, app: App, instances: Sequence[Instance]) -> Json:
    """Return an app's `taskStats`: the statistics of four subsets of its tasks. Empty subsets are omitted."""
    scaled_at = parse_version(app.versionInfo.lastScalingAt) if app.versionInfo else 0.0
    latest_config_version = config_version(app)

    subsets = {
        "startedAfterLastScaling": [
            instance for instance in instances if instance.task and instance.task.staged_at >= scaled_at
        ],
        "withLatestConfig": [
            instance for instance in instances if config_version(instance.app) == latest_config_version
        ],
        "withOutdatedConfig": [
            instance for instance in instances if config_version(instance.app) != latest_config_version
        ],
        "totalSummary": instances,
    }

    return {name: {"stats": _compute_subset_statistics(marathon, subset)} for name, subset in subsets.items() if subset}


def _compute_subset_statistics(marathon: Marathon, instances: Sequence[Instance]) -> Json:
    """Return the counts by state of these instances, and the average and median lifetime of their started tasks."""
    view: Json = {"counts": _count_by_state(marathon, instances)}
    now = time.time()
    lifetimes = [
        max(0.0, now - instance.task.started_at)
        for instance in instances
        if instance.task and instance.task.started_at is not None
    ]
    if lifetimes:
        view["lifeTime"] = {"averageSeconds": mean(lifetimes), "medianSeconds": median(lifetimes)}
    return view


def _count_by_state(marathon: Marathon, instances: Sequence[Instance]) -> dict[str, int]:
    running = [instance for instance in instances if instance.condition is Condition.RUNNING]
    health = [_judge_health(marathon, instance) for instance in running]
    return {
        "staged": sum(instance.condition in STAGED for instance in instances),
        "running": len(running),
        "healthy": health.count(True),
        "unhealthy": health.count(False),
    }


def _judge_health(marathon: Marathon, instance: Instance) -> bool | None:
    """Return whether the instance counts as healthy, or None if that is not known.

    If a health check fails during the grace period, `marathon.healthy` ignores the failure and returns None. These
    statistics count such an instance as unhealthy, as the original Marathon does.
    """
    healthy = marathon.healthy(instance)
    if healthy is None and any(result and not result.alive for result in marathon.health(instance)):
        return False
    return healthy
