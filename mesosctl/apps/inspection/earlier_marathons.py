"""Works out on the client what Apache Marathon and the Marathons of earlier mesosctl releases do not report.

mesosctl's Marathon measures symptoms from version 0.4 on. From 0.9 on, it also stores the ports that a release
requires, and says whether an instance is available. During an upgrade, any election may bring an earlier Marathon to
the lead, so callers decide at each poll whether they need this module.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from mesosctl.apps.inspection.waiting import Snapshot, fetch_app_states
from mesosctl.clients.answers import Spec
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.specs import health_checks_of
from mesosctl.clients.state import AppState, Instance, TaskFailure
from mesosctl.shared.marathon_model.answers.diagnosis import AppStatus, Symptom, SymptomKind, WaitsFor
from mesosctl.shared.marathon_model.answers.ports import (
    AppPort,
    Availability,
    InstanceAvailability,
    PortState,
    find_successor_port,
)
from mesosctl.shared.marathon_model.answers.status import WarningCode
from mesosctl.support.polling import wait_until

_DEFAULT_INTERVAL, _DEFAULT_DELAY, _DEFAULT_GRACE = 60, 15, 300
"""Marathon's defaults, in seconds, for a health check's `intervalSeconds`, `delaySeconds` and `gracePeriodSeconds`."""
_PROBE_SECONDS = 3.0
"""How long to wait until Marathon has tested each port once. This is longer than the timeout of one test."""
_LISTEN_SECONDS = 60.0
"""How long Marathon 0.8 gives an instance to open its ports."""


class PortsBeforeRelease:
    """Remembers which ports were open before a release, because they must be open afterwards too."""

    def __init__(self, marathon: MarathonClient) -> None:
        self._marathon = marathon
        self._ports: dict[str, Sequence[AppPort]] = {}

    def record(self, ids: Collection[str]) -> None:
        """Record the ports of these apps and pods. Call this before the release is sent."""

        def is_pending(id: str) -> bool:
            return id not in self._ports or any(port.state == PortState.PENDING for port in self._ports[id])

        def poll_ports() -> bool:
            for id in filter(is_pending, ids):
                self._ports[id] = self._marathon.ports(id)
            return not any(map(is_pending, ids))

        wait_until(poll_ports, timeout=_PROBE_SECONDS, interval=0.05)

    def select_successors(self, id: str, ports: Sequence[AppPort]) -> list[AppPort]:
        """Return those of an app's present `ports` that take the place of a port that was open."""
        before = self._ports.get(id, ())
        successors = (find_successor_port(port, before, ports) for port in before if port.state == PortState.OPEN)
        return list(filter(None, successors))


def derive_availability(marathon: MarathonClient, app: AppState) -> list[InstanceAvailability]:
    """Return whether each instance of an app that is being moved works."""
    # Only the diagnosis tells whether the startup check is still running.
    if app.deployments:
        app = fetch_app_states(marathon, [app.id]).get(app.id, app)
    symptoms = app.diagnosis.symptoms or () if app.diagnosis else ()
    closed_port = next((symptom for symptom in symptoms if symptom.kind == SymptomKind.PORT), None)
    working = {instance.task for instance in app.active if instance.ready} - set(app.starting)

    # If the move's deployment was overridden, Marathon 0.8 only warns, and does not identify the instance.
    overview = marathon.overview(app.id)
    for warning in overview.warnings if overview else ():
        if warning.code == WarningCode.PORT_UNOPENED:
            working.clear()
            closed_port = Symptom(
                kind=SymptomKind.PORT,
                reason=warning.message,
                seconds=min((instance.uptime for instance in app.instances), default=0.0),
                start_seconds=_LISTEN_SECONDS,
            )

    return [
        InstanceAvailability(id=instance.task, state=Availability.AVAILABLE)
        if instance.task in working
        else InstanceAvailability(id=instance.task, state=Availability.STARTING, symptom=closed_port)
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

        checks = health_checks_of(self._definitions.get(app.id, {}))
        for instance in filter(_is_new_and_not_healthy, app.instances):
            is_diagnosed = app.status == AppStatus.UNHEALTHY and app.cause
            default_reason = f"no health check has passed on {instance.host}"
            if app.waits_for == WaitsFor.HEALTH_CHECK:
                default_reason += f" ({app.progress})"
            yield Symptom(
                kind=SymptomKind.HEALTH_CHECK,
                reason=app.cause if is_diagnosed else default_reason,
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


def _get_start_seconds(check: Mapping[str, Any], instance: Instance) -> float:
    """Return how long a health check lets an instance start: the longer of its delay and its grace period.

    A check that Marathon runs itself starts immediately. A check that an agent runs waits for `delaySeconds`.
    """
    is_pod_instance = bool(instance.containers)
    is_run_by_marathon = check.get("protocol", "HTTP") in ("HTTP", "HTTPS", "TCP") and not is_pod_instance
    delay = 0 if is_run_by_marathon else check.get("delaySeconds", _DEFAULT_DELAY)
    return float(max(delay, check.get("gracePeriodSeconds", _DEFAULT_GRACE)))
