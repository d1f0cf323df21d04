"""`?embed=apps.taskStats`: statistics of an app's tasks, by version and by start time."""

from __future__ import annotations

import time
from collections.abc import Sequence
from statistics import mean, median
from typing import Any

from mesosctl.marathon_model import App, config_version, seconds
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Condition, Instance

Json = dict[str, Any]

STAGED = frozenset({Condition.PROVISIONED, Condition.STAGING, Condition.STARTING})


def counts(marathon: Marathon, instances: Sequence[Instance]) -> dict[str, int]:
    """The numbers that are also shown as `tasksStaged`, `tasksRunning` and so on."""
    return {f"tasks{name.capitalize()}": number for name, number in _counts(marathon, instances).items()}


def statistics(marathon: Marathon, app: App, instances: Sequence[Instance]) -> Json:
    scaled = seconds(app.versionInfo.lastScalingAt) if app.versionInfo else 0.0
    latest = [instance for instance in instances if config_version(instance.app) == config_version(app)]
    parts = {
        "startedAfterLastScaling": [
            instance for instance in instances if instance.task and instance.task.staged_at >= scaled
        ],
        "withLatestConfig": latest,
        "withOutdatedConfig": [instance for instance in instances if instance not in latest],
        "totalSummary": instances,
    }
    return {name: {"stats": _statistics(marathon, part)} for name, part in parts.items() if part}


def _statistics(marathon: Marathon, instances: Sequence[Instance]) -> Json:
    view: Json = {"counts": _counts(marathon, instances)}
    now = time.time()
    lives = [
        max(0.0, now - instance.task.started_at)
        for instance in instances
        if instance.task and instance.task.started_at is not None
    ]
    if lives:
        view["lifeTime"] = {"averageSeconds": mean(lives), "medianSeconds": median(lives)}
    return view


def _counts(marathon: Marathon, instances: Sequence[Instance]) -> dict[str, int]:
    running = [instance for instance in instances if instance.condition is Condition.RUNNING]
    health = [_health(marathon, instance) for instance in running]
    return {
        "staged": sum(instance.condition in STAGED for instance in instances),
        "running": len(running),
        "healthy": health.count(True),
        "unhealthy": health.count(False),
    }


def _health(marathon: Marathon, instance: Instance) -> bool | None:
    """As in Marathon, a check that fails in its grace period counts here."""
    healthy = marathon.healthy(instance)
    if healthy is None and any(result and not result.alive for result in marathon.health(instance)):
        return False
    return healthy
