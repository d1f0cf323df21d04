"""Decides that a release has failed, long before its time is up: it crashes, stays unhealthy or cannot be placed."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import Any

from mesosctl.clients.specs import is_pod
from mesosctl.clients.state import AppState, Instance
from mesosctl.inspection.apps.wait import DeploymentError, Picture

Json = dict[str, Any]

CRASHES = 3
"""So many crashes in a row are a crash loop."""
_INTERVAL, _DELAY = 60, 15
"""Marathon's defaults for the seconds between two health checks, and before the first one that an agent runs."""


class ReleaseFailed(DeploymentError):
    """`instance` is the one whose output may explain it."""

    def __init__(self, id: str, reason: str, *, instance: Instance | None = None, fix: str | None = None) -> None:
        super().__init__(f"{id} {reason}", fix=fix)
        self.id = id
        self.instance = instance


class Judge:
    """Watches the pictures of a release.

    An instance may be unplaced or unhealthy for `patience` seconds. The health checks of `definitions` extend that by
    the time that they need. Their default grace period of five minutes does not count, only one that a file sets.
    """

    def __init__(
        self, definitions: Mapping[str, Json], patience: float, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._definitions = definitions
        self._patience = patience
        self._clock = clock
        self._since: dict[tuple[str, ...], float] = {}
        """When each present symptom was first seen."""
        self._failures: dict[str, set[tuple[str, str]]] = defaultdict(set)

    def check(self, picture: Picture) -> None:
        """Raises ReleaseFailed."""
        earlier, self._since = self._since, {}
        if picture.trouble:  # a new leader needs offers and health checks again
            return

        def lasted(*symptom: str) -> float:
            self._since[symptom] = earlier.get(symptom, self._clock())
            return self._clock() - self._since[symptom]

        # An instance that starts or stops may make room, or let the next one be replaced.
        is_moving = any(map(_is_moving, picture.apps.values()))
        for app in picture.apps.values():
            if app.waits_for == "other-apps":  # its instances are still the old ones
                continue
            self._check_crashes(picture, app)
            for instance in app.instances:
                if app.checked and _is_unproven(instance):
                    self._check_health(app, instance, lasted("health", *instance.tasks))
            obstacle = picture.obstacle(app) if app.status != "unhealthy" else ""
            has_master = not app.diagnosis or app.diagnosis.cause != "no-master"
            if obstacle and has_master and not is_moving and lasted("placement", app.summary, app.id) >= self._patience:
                raise ReleaseFailed(app.id, f"cannot be placed: {obstacle}", fix=_placement_advice(app))

    def _check_crashes(self, picture: Picture, app: AppState) -> None:
        if not (failure := picture.failure(app)):
            return
        if app.diagnosis:
            is_loop = bool(app.crash_loop and app.crash_loop.in_a_row >= CRASHES)
        else:
            self._failures[app.id].add((failure.task, failure.at))
            is_loop = len(self._failures[app.id]) >= CRASHES
        if is_loop:
            reason = picture.crashes(app).partition(", next start in")[0]
            raise ReleaseFailed(app.id, f"keeps failing: {reason.removeprefix('failed: ')}", instance=failure.instance)

    def _check_health(self, app: AppState, instance: Instance, seconds: float) -> None:
        checks = _health_checks(self._definitions.get(app.id, {}))
        allowed = self._patience + max((_seconds_needed(check, instance) for check in checks), default=0)
        if seconds >= allowed:
            error = app.progress.partition(": ")[2] if app.waits_for == "health-check" else ""
            unanswered = f"no health check has passed on {instance.host}" + f": {error}" * bool(error)
            cause = app.cause if app.status == "unhealthy" else unanswered
            fix = "if it needs longer to start, set gracePeriodSeconds in its health check"
            raise ReleaseFailed(app.id, f"is not healthy after {seconds:.0f} s: {cause}", instance=instance, fix=fix)


def _is_unproven(instance: Instance) -> bool:
    return instance.state == "TASK_RUNNING" and not instance.outdated and instance.healthy is not True


def _is_moving(app: AppState) -> bool:
    changing = ("TASK_STAGING", "TASK_STARTING", "TASK_KILLING")
    return app.warming_up or any(
        each.state in changing or (app.checked and _is_unproven(each)) for each in app.instances
    )


def _health_checks(spec: Json) -> list[Json]:
    if is_pod(spec):
        return [each["healthCheck"] for each in spec["containers"] if each.get("healthCheck")]
    return list(spec.get("healthChecks") or ())


def _seconds_needed(check: Json, instance: Instance) -> float:
    """How long a check may take to pass although the instance is fine: it may have come too early the first time."""
    is_marathons = check.get("protocol", "HTTP") in ("HTTP", "HTTPS", "TCP") and not instance.containers
    delay = 0 if is_marathons else check.get("delaySeconds", _DELAY)
    return float(max(delay, check.get("gracePeriodSeconds") or 0) + (check.get("intervalSeconds") or _INTERVAL))


def _placement_advice(app: AppState) -> str | None:
    if app.outdated and app.diagnosis and app.diagnosis.cause in ("resources", "ports", "no-offers"):
        return "request fewer resources, add an agent, or let old instances stop first: lower minimumHealthCapacity"
    return None
