"""Works out on the client what Apache Marathon does not report: an app's symptoms, and which instances work."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from mesosctl.apps.inspection.waiting import Snapshot
from mesosctl.clients.answers import Spec
from mesosctl.clients.specs import health_checks_of
from mesosctl.clients.state import AppState, Instance, TaskFailure
from mesosctl.shared.marathon_model.answers.diagnosis import Symptom, SymptomKind
from mesosctl.shared.marathon_model.answers.ports import Availability, InstanceAvailability

_DEFAULT_INTERVAL, _DEFAULT_DELAY, _DEFAULT_GRACE = 60, 15, 300
"""Marathon's defaults, in seconds, for a health check's `intervalSeconds`, `delaySeconds` and `gracePeriodSeconds`."""


def derive_availability(app: AppState) -> list[InstanceAvailability]:
    """Return whether each instance of an app that is being moved works."""
    return [
        InstanceAvailability(
            id=instance.task, state=Availability.AVAILABLE if instance.ready else Availability.STARTING
        )
        for instance in app.active
    ]


class SymptomObserver:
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
        # Marathon reports only the latest failure. So count the distinct failures in the snapshots.
        self._crashed[app.id].add((failure.task, failure.at))
        yield _make_crash_symptom(failure, len(self._crashed[app.id]))

    def _observe_health(self, app: AppState) -> Iterator[Symptom]:
        """Yield a symptom for each new, running instance that has not passed its health checks."""
        # An app without health checks has no such symptoms.
        if not app.has_health_checks:
            return

        checks = health_checks_of(self._definitions.get(app.id, {}))
        for instance in filter(_is_new_and_not_healthy, app.instances):
            yield Symptom(
                kind=SymptomKind.HEALTH_CHECK,
                reason=f"no health check has passed on {instance.host}",
                seconds=self._track_duration("health", *instance.tasks),
                start_seconds=max((_get_start_seconds(check, instance) for check in checks), default=0),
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
        if not obstacle or any_in_transition:
            return

        # `app.summary` is a text with the app's instance counts. It is part of the key, so that the duration starts
        # over whenever the deployment makes progress.
        seconds = self._track_duration("placement", app.summary, app.id)
        yield Symptom(kind=SymptomKind.PLACEMENT, reason=obstacle, seconds=seconds)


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


def _get_start_seconds(check: Mapping[str, Any], instance: Instance) -> float:
    """Return how long a health check lets an instance start: the longer of its delay and its grace period.

    A check that Marathon runs itself starts immediately. A check that an agent runs waits for `delaySeconds`.
    """
    is_pod_instance = bool(instance.containers)
    is_run_by_marathon = check.get("protocol", "HTTP") in ("HTTP", "HTTPS", "TCP") and not is_pod_instance
    delay = 0 if is_run_by_marathon else check.get("delaySeconds", _DEFAULT_DELAY)
    return float(max(delay, check.get("gracePeriodSeconds", _DEFAULT_GRACE)))
