"""Whether a release works: it runs, is healthy and is served, or it has failed, long before its time is up.

Marathon measures the symptoms, and `release_failure` decides. For Apache's Marathon and our releases before 0.4, which
measure none, the symptoms are observed here.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from mesosctl.clients.answers import Spec
from mesosctl.clients.specs import is_pod
from mesosctl.clients.state import AppState, Instance, TaskFailure
from mesosctl.inspection.apps.waiting import DeploymentError, Snapshot
from mesosctl.shared.marathon_model.answers.diagnosis import AppStatus, Symptom, SymptomKind, WaitsFor
from mesosctl.shared.marathon_model.answers.ports import AppPort
from mesosctl.shared.marathon_model.answers.release import ReleaseFailure, release_failure
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlReason, UrlState

_INTERVAL, _DELAY = 60, 15
"""Marathon's defaults for the seconds between two health checks, and before the first one that an agent runs."""
_ABOUT_TASKS = (UrlReason.NO_TASKS, UrlReason.TASKS_UNREACHABLE)
"""The reasons for an unserved URL that no label is to blame for."""


class ReleaseFailed(DeploymentError):
    def __init__(self, id: str, failure: ReleaseFailure) -> None:
        super().__init__(f"{id} {failure.message}", fix=failure.symptom.fix or None)
        self.id = id
        self.reason = failure.message
        symptom = failure.symptom
        self.instance = Instance(symptom.task_id, "", symptom.host, agent=symptom.agent_id) if symptom.task_id else None
        """The one whose output may explain it."""


class Judgement:
    """Judges the snapshots of a release.

    An instance may be unplaced, unhealthy or unserved for `patience` seconds. The health checks of `definitions` extend
    that by their grace period. The apps in `known_unserved` have labels that ask for a URL which will not be served,
    and the user knows.
    """

    def __init__(
        self,
        definitions: Mapping[str, Spec],
        patience: float,
        *,
        known_unserved: Collection[str] = (),
        awaited_ports: Callable[[AppState], Sequence[AppPort]] = lambda app: (),
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._definitions = definitions
        self._patience = patience
        self._known_unserved = known_unserved
        self._awaited_ports = awaited_ports
        self._observer = _SymptomObserver(definitions, clock)

    def check(self, snapshot: Snapshot) -> None:
        """Raises ReleaseFailed."""
        observed = self._observer.symptoms(snapshot)
        if snapshot.outage:
            return
        for id, app in snapshot.apps.items():
            if app.waits_for == WaitsFor.OTHER_APPS:  # its instances are still the old ones
                continue
            measured = app.diagnosis.symptoms if app.diagnosis else None
            symptoms = observed[id] if measured is None else measured
            if not self.unserved(app):
                symptoms = tuple(symptom for symptom in symptoms if symptom.kind != SymptomKind.NOT_SERVED)
            symptoms += tuple(port.symptom for port in self._awaited_ports(app) if port.symptom)
            checks = _health_checks(self._definitions.get(id, {}))
            grace = max((check.get("gracePeriodSeconds") or 0 for check in checks), default=0)
            if failure := release_failure(symptoms, patience=self._patience, since=snapshot.begun, grace=grace):
                raise ReleaseFailed(id, failure)

    def unserved(self, app: AppState) -> list[AppUrl]:
        """The URLs that keep the app's release from succeeding."""
        urls = app.required_urls(UrlState.NOT_SERVED)
        return [url for url in urls if url.reason in _ABOUT_TASKS] if app.id in self._known_unserved else urls


def has_unservable_labels(app: AppState) -> bool:
    """Whether it asks for a URL that no new instance would make work."""
    return any(url.reason not in _ABOUT_TASKS for url in app.required_urls(UrlState.NOT_SERVED))


class _SymptomObserver:
    """Times symptoms by the snapshots in which they appear."""

    def __init__(self, definitions: Mapping[str, Spec], clock: Callable[[], float]) -> None:
        self._definitions = definitions
        self._clock = clock
        self._since: dict[tuple[str, ...], float] = {}
        self._earlier: dict[tuple[str, ...], float] = {}
        self._crashed: dict[str, set[tuple[str, str]]] = defaultdict(set)

    def symptoms(self, snapshot: Snapshot) -> dict[str, tuple[Symptom, ...]]:
        self._earlier, self._since = self._since, {}
        if snapshot.outage:  # a new leader needs offers and health checks again
            return {}
        # An instance that starts or stops may make room, or let the next one be replaced.
        is_moving = any(map(_is_moving, snapshot.apps.values()))
        return {
            id: (*self._crashes(snapshot, app), *self._health(app), *self._placement(snapshot, app, is_moving))
            for id, app in snapshot.apps.items()
        }

    def _lasted(self, *symptom: str) -> float:
        self._since[symptom] = self._earlier.get(symptom, self._clock())
        return self._clock() - self._since[symptom]

    def _crashes(self, snapshot: Snapshot, app: AppState) -> Iterator[Symptom]:
        if not (failure := snapshot.failure(app)):
            return
        if app.diagnosis:
            crashes = app.crash_loop.in_a_row if app.crash_loop else 0
        else:
            self._crashed[app.id].add((failure.task, failure.at))
            crashes = len(self._crashed[app.id])
        yield _crash_symptom(failure, crashes)

    def _health(self, app: AppState) -> Iterator[Symptom]:
        checks = _health_checks(self._definitions.get(app.id, {}))
        for instance in filter(_is_unproven, app.instances if app.checked else ()):
            is_diagnosed = app.status == AppStatus.UNHEALTHY and app.cause
            unanswered = f"no health check has passed on {instance.host}"
            if app.waits_for == WaitsFor.HEALTH_CHECK:
                unanswered += f" ({app.progress})"
            yield Symptom(
                kind=SymptomKind.HEALTH_CHECK,
                reason=app.cause if is_diagnosed else unanswered,
                seconds=self._lasted("health", *instance.tasks),
                start_seconds=max((_delay(check, instance) for check in checks), default=0),
                interval_seconds=max((check.get("intervalSeconds") or _INTERVAL for check in checks), default=0),
                task_id=instance.task,
                host=instance.host,
                agent_id=instance.agent,
                fix="if it needs longer to start, set gracePeriodSeconds in its health check",
            )

    def _placement(self, snapshot: Snapshot, app: AppState, is_moving: bool) -> Iterator[Symptom]:
        obstacle = snapshot.obstacle(app)
        cause = app.diagnosis.cause if app.diagnosis else ""
        if not obstacle or is_moving or app.status == AppStatus.UNHEALTHY or cause == "no-master":
            return
        fix = ""
        if app.outdated and cause in ("resources", "ports", "no-offers"):
            fix = "request fewer resources, add an agent, or let old instances stop first: lower minimumHealthCapacity"
        seconds = self._lasted("placement", app.summary, app.id)
        yield Symptom(kind=SymptomKind.PLACEMENT, reason=obstacle, seconds=seconds, fix=fix)


def _crash_symptom(last: TaskFailure, crashes: int) -> Symptom:
    return Symptom(
        kind=SymptomKind.CRASHES,
        reason=f"crashed {crashes} times in a row, last with {last}",
        crashes=crashes,
        at=last.at,
        task_id=last.task,
        host=last.host,
        agent_id=last.agent,
    )


def _is_unproven(instance: Instance) -> bool:
    return instance.state == "TASK_RUNNING" and not instance.outdated and instance.healthy is not True


def _is_moving(app: AppState) -> bool:
    changing = ("TASK_STAGING", "TASK_STARTING", "TASK_KILLING")
    return app.warming_up or any(
        instance.state in changing or (app.checked and _is_unproven(instance)) for instance in app.instances
    )


def _health_checks(spec: Spec) -> list[dict[str, Any]]:
    if is_pod(spec):
        return [container["healthCheck"] for container in spec["containers"] if container.get("healthCheck")]
    return list(spec.get("healthChecks") or ())


def _delay(check: Mapping[str, Any], instance: Instance) -> float:
    """Marathon runs its own checks at once; an agent waits first."""
    is_marathons = check.get("protocol", "HTTP") in ("HTTP", "HTTPS", "TCP") and not instance.containers
    return 0.0 if is_marathons else float(check.get("delaySeconds", _DELAY))
