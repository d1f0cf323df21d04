"""Recognizes that a release of an app or pod has failed, long before the command's timeout would expire.

A release is a deployment of new code or configuration. It has succeeded once its instances run, are healthy, and are
served at their URLs. A command that waits for a release polls Marathon. Each poll gives a `Snapshot` of the apps, which
the command passes to `FailureDetector.check`.

A "symptom" is a sign of trouble, such as repeated crashes, or an instance for which no agent has room.
`find_release_failure` decides whether the symptoms amount to a failure. Since version 0.4, mesosctl's own Marathon
measures the symptoms, and reports them in `app.diagnosis`. For any other Marathon, this module derives the symptoms
from the snapshots.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from mesosctl.clients.answers import Spec
from mesosctl.clients.specs import is_pod
from mesosctl.clients.state import AppState, Instance, TaskFailure
from mesosctl.inspection.apps.waiting import DeploymentError, Snapshot
from mesosctl.shared.marathon_model.answers.diagnosis import AppStatus, Symptom, SymptomKind, WaitsFor
from mesosctl.shared.marathon_model.answers.ports import AppPort
from mesosctl.shared.marathon_model.answers.release import ReleaseFailure, compute_seconds_left, find_release_failure
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlReason, UrlState

_DEFAULT_INTERVAL, _DEFAULT_DELAY = 60, 15
"""Marathon's defaults, in seconds, for a health check's `intervalSeconds` and `delaySeconds`."""
_REASONS_IN_TASKS = (UrlReason.NO_TASKS, UrlReason.TASKS_UNREACHABLE)
"""The reasons for an unserved URL that are the fault of the app's tasks.

Any other reason means that the app's labels request a URL that cannot be served.
"""


class ReleaseFailed(DeploymentError):
    """The release of the app or pod `id` does not work, for the reason in `failure`."""

    def __init__(self, id: str, failure: ReleaseFailure) -> None:
        super().__init__(f"{id} {failure.message}", fix=failure.symptom.fix or None)
        self.id = id
        self.reason = failure.message
        symptom = failure.symptom
        self.instance = (
            Instance(task=symptom.task_id, state="", host=symptom.host, agent=symptom.agent_id)
            if symptom.task_id
            else None
        )
        """The instance whose output may explain the failure, if there is one."""


class FailureDetector:
    """Checks each snapshot of a release, and raises ReleaseFailed when waiting longer is pointless.

    `patience` is how many seconds an instance may wait for an agent, stay unhealthy, or go unserved at its URL. The
    grace period of a health check extends that time. `definitions` has the apps' definitions by id, and supplies those
    health checks.

    `apps_with_unserved_urls` has the ids of the apps whose labels request a URL that cannot be served. The user has
    already been told of those URLs, so they do not fail the release.

    `awaited_ports` is a function. Given an app, it returns the ports that must accept connections but are still closed.

    With `only_crashes`, no other symptom fails the release, however long it lasts.
    """

    def __init__(
        self,
        definitions: Mapping[str, Spec],
        patience: float,
        *,
        apps_with_unserved_urls: Collection[str] = (),
        awaited_ports: Callable[[AppState], Sequence[AppPort]] = lambda app: (),
        only_crashes: bool = False,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._definitions = definitions
        self._patience = patience
        self._known_unserved = apps_with_unserved_urls
        self._awaited_ports = awaited_ports
        self._only_crashes = only_crashes
        self._clock = clock
        self._began = clock()
        self._observer = _SymptomObserver(definitions, clock)

    def check(self, snapshot: Snapshot) -> dict[str, float]:
        """Raise ReleaseFailed if the symptoms of any app in this snapshot show that its release has failed.

        Otherwise return, for each app that has symptoms, the seconds until they will count as a failure.
        """
        derived_symptoms = self._observer.observe(snapshot)
        if snapshot.outage:  # Marathon did not respond, so the snapshot is out of date.
            return {}

        seconds_left = {}
        for id, app in snapshot.apps.items():
            # An app that is waiting for its dependencies still runs its old instances, so it cannot be judged yet.
            if app.waits_for == WaitsFor.OTHER_APPS:
                continue

            reported_symptoms = app.diagnosis.symptoms if app.diagnosis else None
            symptoms = derived_symptoms[id] if reported_symptoms is None else reported_symptoms
            symptoms = tuple(map(self._discount_earlier_refusals, symptoms))
            if not self.list_blocking_urls(app):
                symptoms = tuple(symptom for symptom in symptoms if symptom.kind != SymptomKind.NOT_SERVED)
            symptoms += tuple(port.symptom for port in self._awaited_ports(app) if port.symptom)
            if self._only_crashes:
                symptoms = tuple(symptom for symptom in symptoms if symptom.kind == SymptomKind.CRASHES)

            # Use the longest grace period of the app's health checks. `since` excludes failures from before the
            # deployment.
            checks = _list_health_checks(self._definitions.get(id, {}))
            grace = max((check.get("gracePeriodSeconds") or 0 for check in checks), default=0)
            if failure := find_release_failure(symptoms, patience=self._patience, since=snapshot.begun, grace=grace):
                raise ReleaseFailed(id, failure)
            if symptoms:
                seconds_left[id] = min(
                    compute_seconds_left(symptom, patience=self._patience, grace=grace) for symptom in symptoms
                )
        return seconds_left

    def _discount_earlier_refusals(self, symptom: Symptom) -> Symptom:
        """Return the symptom, but count a replacement's closed port only from the start of this command.

        The user may have just repaired the app, and Marathon seldom probes a port that has been closed for long.
        """
        if symptom.kind != SymptomKind.PORT:
            return symptom
        return replace(symptom, seconds=min(symptom.seconds, self._clock() - self._began))

    def list_blocking_urls(self, app: AppState) -> list[AppUrl]:
        """Return the app's URLs that are not served, and that keep its release from succeeding.

        For an app in `apps_with_unserved_urls`, a URL only counts if the app's tasks are at fault.
        """
        urls = app.required_urls(UrlState.NOT_SERVED)
        return [url for url in urls if url.reason in _REASONS_IN_TASKS] if app.id in self._known_unserved else urls


def has_unservable_labels(app: AppState) -> bool:
    """Return whether the app's labels request a URL that cannot be served, however well the app's tasks work."""
    return any(url.reason not in _REASONS_IN_TASKS for url in app.required_urls(UrlState.NOT_SERVED))


class _SymptomObserver:
    """Derives symptoms from successive snapshots, for a Marathon that does not measure them itself.

    A symptom's duration is the time since it first appeared in an unbroken series of snapshots.
    """

    def __init__(self, definitions: Mapping[str, Spec], clock: Callable[[], float]) -> None:
        self._definitions = definitions
        self._clock = clock
        self._first_seen: dict[tuple[str, ...], float] = {}
        """When each symptom of the current snapshot first appeared. The key is a tuple that identifies the symptom."""
        self._previous_first_seen: dict[tuple[str, ...], float] = {}
        """The value that `_first_seen` had for the previous snapshot."""
        self._crashed: dict[str, set[tuple[str, str]]] = defaultdict(set)
        """The task id and time of each crash that has been seen, by app id."""

    def observe(self, snapshot: Snapshot) -> dict[str, tuple[Symptom, ...]]:
        """Return the symptoms of each app in the next snapshot, by app id."""
        self._previous_first_seen, self._first_seen = self._first_seen, {}
        # After an outage of Marathon, all durations start over, because a new leader needs time to get offers and to
        # run health checks.
        if snapshot.outage:
            return {}

        # While any instance is starting or stopping, an unplaced instance is not a symptom. Resources may soon become
        # free, or Marathon may simply be launching the instances in steps.
        any_in_transition = any(map(_has_instance_in_transition, snapshot.apps.values()))
        return {
            id: (
                *self._observe_crashes(snapshot, app),
                *self._observe_health(app),
                *self._observe_placement(snapshot, app, any_in_transition),
            )
            for id, app in snapshot.apps.items()
        }

    def _track_duration(self, *key: str) -> float:
        """Record that the symptom with this key is present, and return for how many seconds it has been present."""
        self._first_seen[key] = self._previous_first_seen.get(key, self._clock())
        return self._clock() - self._first_seen[key]

    def _observe_crashes(self, snapshot: Snapshot, app: AppState) -> Iterator[Symptom]:
        """Yield a symptom with the number of crashes, if a task of the app has failed."""
        if not (failure := snapshot.find_failure(app)):
            return
        if app.diagnosis:
            crashes = app.crash_loop.in_a_row if app.crash_loop else 0
        else:
            # Without a diagnosis, Marathon reports only the latest failure. So count the distinct failures in the
            # snapshots.
            self._crashed[app.id].add((failure.task, failure.at))
            crashes = len(self._crashed[app.id])
        yield _make_crash_symptom(failure, crashes)

    def _observe_health(self, app: AppState) -> Iterator[Symptom]:
        """Yield a symptom for each new, running instance that has not passed its health checks."""
        # An app without health checks has no such symptoms.
        if not app.has_health_checks:
            return

        checks = _list_health_checks(self._definitions.get(app.id, {}))
        for instance in filter(_is_new_and_not_healthy, app.instances):
            is_diagnosed = app.status == AppStatus.UNHEALTHY and app.cause
            default_reason = f"no health check has passed on {instance.host}"
            if app.waits_for == WaitsFor.HEALTH_CHECK:
                default_reason += f" ({app.progress})"
            yield Symptom(
                kind=SymptomKind.HEALTH_CHECK,
                reason=app.cause if is_diagnosed else default_reason,
                seconds=self._track_duration("health", *instance.tasks),
                start_seconds=max((_get_initial_delay(check, instance) for check in checks), default=0),
                interval_seconds=max(
                    (check.get("intervalSeconds") or _DEFAULT_INTERVAL for check in checks), default=0
                ),
                task_id=instance.task,
                host=instance.host,
                agent_id=instance.agent,
                fix="if it needs longer to start, set gracePeriodSeconds in its health check",
            )

    def _observe_placement(self, snapshot: Snapshot, app: AppState, any_in_transition: bool) -> Iterator[Symptom]:
        """Yield a symptom if Marathon cannot place an instance of the app, and no instance is starting or stopping."""
        obstacle = snapshot.describe_obstacle(app)
        cause = app.diagnosis.cause if app.diagnosis else ""
        if not obstacle or any_in_transition:
            return
        # In these two cases, the app is held up by something other than a lack of room.
        if app.status == AppStatus.UNHEALTHY or cause == "no-master":
            return

        fix = ""
        if app.outdated and cause in ("resources", "ports", "no-offers"):
            fix = "request fewer resources, add an agent, or let old instances stop first: lower minimumHealthCapacity"
        # `app.summary` is a text with the app's instance counts. It is part of the key, so that the duration starts
        # over whenever the deployment makes progress.
        seconds = self._track_duration("placement", app.summary, app.id)
        yield Symptom(kind=SymptomKind.PLACEMENT, reason=obstacle, seconds=seconds, fix=fix)


def _make_crash_symptom(last: TaskFailure, crashes: int) -> Symptom:
    return Symptom(
        kind=SymptomKind.CRASHES,
        reason=f"crashed {crashes} times in a row, last with {last}",
        crashes=crashes,
        at=last.at,
        task_id=last.task,
        host=last.host,
        agent_id=last.agent,
    )


def _is_new_and_not_healthy(instance: Instance) -> bool:
    """Return whether this is a running instance of the new version that is not known to be healthy."""
    return instance.state == "TASK_RUNNING" and not instance.outdated and instance.healthy is not True


def _has_instance_in_transition(app: AppState) -> bool:
    """Return whether an instance of the app is starting, stopping, or waiting to become healthy or ready."""
    changing = ("TASK_STAGING", "TASK_STARTING", "TASK_KILLING")
    return app.warming_up or any(
        instance.state in changing or (app.has_health_checks and _is_new_and_not_healthy(instance))
        for instance in app.instances
    )


def _list_health_checks(spec: Spec) -> list[dict[str, Any]]:
    if is_pod(spec):
        return [container["healthCheck"] for container in spec["containers"] if container.get("healthCheck")]
    return list(spec.get("healthChecks") or ())


def _get_initial_delay(check: Mapping[str, Any], instance: Instance) -> float:
    """Return the seconds before a health check first runs.

    A check that Marathon runs itself starts immediately. A check that an agent runs waits for `delaySeconds`.
    """
    is_pod_instance = bool(instance.containers)
    is_run_by_marathon = check.get("protocol", "HTTP") in ("HTTP", "HTTPS", "TCP") and not is_pod_instance
    return 0.0 if is_run_by_marathon else float(check.get("delaySeconds", _DEFAULT_DELAY))
