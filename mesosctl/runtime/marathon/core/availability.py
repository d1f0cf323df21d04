"""Decides whether an instance works. Deployments, rollbacks, scaling, kills and drains all ask `assess`.

An instance works if it runs, passes its health and readiness checks, and listens on the required ports, whose rules are
in `good_versions.py`. A release also puts its version on trial: while old instances are left, the new
ones are only `READY` until one of them has worked for `stable_seconds`. The reconciler merely sees them become
available later, so `upgradeStrategy` keeps its meaning.

The results of probes are not stored. Under a new leader, an instance is `UNKNOWN` until it has been probed again.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.crashes import Crashes
from mesosctl.runtime.marathon.core.health_checks import HealthChecks, ReadinessChecks
from mesosctl.runtime.marathon.core.port_checks import PortChecks, can_probe
from mesosctl.runtime.marathon.core.release_records import ReleaseRecords
from mesosctl.runtime.marathon.core.structs import (
    Assessment,
    Condition,
    CrashKind,
    Goal,
    Instance,
    Release,
    ReleaseRecord,
    has_checks,
)
from mesosctl.shared.marathon_model import Pod, RunSpec, config_version, parse_version
from mesosctl.shared.marathon_model.answers.diagnosis import Symptom, WaitsFor
from mesosctl.shared.marathon_model.answers.ports import Availability, InstanceAvailability, PortState
from mesosctl.shared.marathon_model.answers.release import LISTEN_SECONDS, PATIENCE
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.declared_times import compute_start_seconds
from mesosctl.shared.marathon_model.names import describe_port

_DOWN, _READY = Assessment(Availability.DOWN), Assessment(Availability.READY)
_ON_TRIAL = Assessment(Availability.READY, WaitsFor.STABLE)
_MAY_HAVE_STARTED = Assessment(Availability.UNKNOWN, WaitsFor.LAUNCH)
_LAUNCHING = (Condition.PROVISIONED, Condition.STAGING, Condition.STARTING)
_RECONCILE_SECONDS = 5.0
"""How long the master gets to tell a new leader what has become of the tasks."""


@dataclass(slots=True, kw_only=True)
class _Terms:
    """What a record demands of the instances of one version. It is cached, because large apps are assessed often."""

    record: ReleaseRecord
    release: Release | None
    is_baseline: bool
    is_released: bool
    has_checks: bool
    ports: tuple[int, ...]
    http_ports: tuple[int, ...]
    passed: Assessment
    """The result for an instance that meets the terms."""
    listening: dict[str, str] = field(default_factory=dict)
    """The id of the task that has opened all `ports`, by the id of its instance."""


@dataclass(slots=True)
class _Observation:
    """What the last call of `observe` has found out about an app."""

    working_since: dict[str, float] = field(default_factory=dict)
    """When each task was first seen working, on the monotonic clock."""
    is_surveying: bool = False
    is_on_trial: bool = False


@dataclass(kw_only=True)
class Assessor:
    clock: Clock
    records: ReleaseRecords
    health: HealthChecks
    readiness: ReadinessChecks
    ports: PortChecks
    crashes: Crashes
    find_spec: Callable[[str], RunSpec | None]
    is_leaving: Callable[[Instance], bool]
    is_stopping_in_time: Callable[[Instance], bool]
    may_serve: Callable[[Instance], bool]
    is_inherited: Callable[[Instance], bool]
    """Tells whether an earlier leader launched an instance's task."""
    get_seconds_connected: Callable[[], float]
    _observations: dict[str, _Observation] = field(default_factory=dict)
    _terms: dict[str, dict[str, _Terms]] = field(default_factory=dict)
    """By app id and version."""

    def assess(self, instance: Instance, *, probes_ports: bool = False, is_awaited: bool = False) -> Assessment:
        """Return whether the instance works, and what it has yet to do.

        A plain deployment does not wait for ports, as in the original Marathon. Nor does scaling, which may add
        standbys. There, ports count only with `probes_ports`.

        `is_awaited` starts the readiness checks, which only new instances must pass.
        """
        if instance.condition is not Condition.RUNNING:
            return _MAY_HAVE_STARTED if self._may_have_started(instance) else _DOWN
        if self.is_leaving(instance):
            return _DOWN

        terms = self._find_terms(instance.app)
        release, move = terms.release, terms.record.move

        # The ports are probed first, so that the answers are there when the checks pass.
        wait = None
        is_replacing = release is not None and not release.added_since
        if terms.ports and (probes_ports or is_replacing or (move and terms.record.is_added_by_move(instance))):
            wait = self._assess_ports(instance, terms)
        if terms.has_checks:
            needs_readiness = is_awaited or (release is not None and not terms.is_baseline)
            wait = self._assess_checks(instance, needs_readiness) or wait
        if wait:
            return wait._replace(is_protected=True) if terms.passed.is_protected else wait

        if release and terms.is_released and instance.created >= release.added_since:
            observation = self._observations.get(instance.app_id)
            if observation is None or observation.is_surveying:
                return Assessment(Availability.UNKNOWN, WaitsFor.PORT)
            if observation.is_on_trial:
                return _ON_TRIAL
        return terms.passed

    def is_available(self, instance: Instance) -> bool:
        """Return whether a deployment may count on a new instance."""
        assessment = self.assess(instance, is_awaited=True)
        return assessment is not _DOWN and assessment.waits_for is None

    def reset_terms(self, app_id: str) -> None:
        """Call this when the app's record or definition has changed."""
        self._terms.pop(app_id, None)

    def _find_terms(self, spec: RunSpec) -> _Terms:
        cached = self._terms.get(spec.id)
        if cached and (terms := cached.get(spec.version)):
            return terms

        record, configuration = self.records.get(spec.id), config_version(spec)
        release, baseline = record.open_release, record.baseline
        is_baseline = baseline is not None and baseline.configuration == configuration
        is_current = configuration == config_version(self.find_spec(spec.id) or spec)
        available = Assessment(Availability.AVAILABLE, is_protected=is_baseline and release is not None)
        terms = self._terms.setdefault(spec.id, {})[spec.version] = _Terms(
            record=record,
            release=release,
            is_baseline=is_baseline,
            is_released=release is not None and release.configuration == configuration,
            has_checks=has_checks(spec),
            ports=self.records.list_required_ports(spec),
            http_ports=() if is_baseline else self.records.list_answering_ports(spec),
            passed=available if is_baseline or is_current else _READY,
        )
        return terms

    def observe(
        self, app: RunSpec, instances: Sequence[Instance], *, probes_ports: bool = False, is_surveying: bool = False
    ) -> None:
        """Note which of these instances work, and whether the app's release has passed its trial.

        `is_surveying` says that the required ports are not known yet.
        """
        earlier = self._observations.get(app.id, _Observation())
        observation = self._observations[app.id] = _Observation()
        now = self.clock.monotonic()
        running = [instance for instance in instances if instance.is_running]
        for instance in running:
            if self.assess(instance, probes_ports=probes_ports).state.is_working:
                task_id = instance.task_id
                observation.working_since[task_id] = earlier.working_since.get(task_id, now)

        record = self.records.get(app.id)
        if release := record.open_release:
            seconds = release.compute_stable_seconds(app)
            has_old = any(not (release.is_replacement(instance) or self.is_crashing(instance)) for instance in running)
            has_old = has_old or any(record.is_restartable(one) for one in instances if one.goal is Goal.RUNNING)
            seasoned = {id for id, since in observation.working_since.items() if now - since >= seconds}
            candidates = (instance for instance in running if instance.task_id in seasoned)
            if record.routed:
                # Each switch of routes to a version that crashes again would cost requests.
                candidates = (instance for instance in candidates if self._has_outlived_crash(instance, seconds))
            is_stable = any(self.is_stable(one, seconds) for one in filter(release.is_replacement, candidates))
            observation.is_on_trial = seconds > 0 and has_old and not is_stable
            observation.is_surveying = is_surveying

    def _has_outlived_crash(self, instance: Instance, seconds: float) -> bool:
        """Return False until the instance's task has run `seconds` longer than one that crashed soon after starting."""
        series = self.crashes.get_series(instance)
        if series is None or series.configuration != config_version(instance.app) or series.lasted >= LISTEN_SECONDS:
            return True
        return self.clock.now() - instance.since >= series.lasted + seconds

    def forget(self, app_id: str) -> None:
        self._observations.pop(app_id, None)
        self.reset_terms(app_id)

    def measure_working_time(self, instance: Instance) -> float | None:
        """Return for how many seconds `observe` has seen the instance working, or None if it does not work."""
        observation = self._observations.get(instance.app_id)
        if not (observation and instance.is_running and instance.task_id in observation.working_since):
            return None
        # A task may have ended while no status updates could arrive, so that time does not count.
        return min(self.clock.monotonic() - observation.working_since[instance.task_id], self.get_seconds_connected())

    def is_stable(self, instance: Instance, seconds: float) -> bool:
        """Return whether the instance has worked for this long, and is not in a crash loop."""
        worked = self.measure_working_time(instance)
        return worked is not None and worked >= seconds and not (seconds and self.is_crashing(instance))

    def compute_seconds_until_stable(self, app_id: str, seconds: float) -> float:
        """Return when the next of the app's observed instances will have worked for `seconds`, or infinity."""
        now, connected = self.clock.monotonic(), self.get_seconds_connected()
        times = (min(now - since, connected) for since in set(self._observations[app_id].working_since.values()))
        return min((seconds - worked for worked in times if worked < seconds), default=math.inf)

    def may_be_network(self, instances: Sequence[Instance]) -> bool:
        """Return whether the network may be the reason for all failed health checks of these instances."""
        return all(self.may_serve(instance) for instance in instances if self.health.healthy(instance) is False)

    def is_crashing(self, instance: Instance) -> bool:
        """Return whether the instance keeps crashing soon after its start."""
        series = self.crashes.find_ongoing_series(instance, instance.app, self.health.healthy(instance))
        return series is not None and series.lasted < LISTEN_SECONDS

    def is_broken(self, instance: Instance) -> bool:
        """Return whether the instance does not work, and has had its chance: it fails repeatedly or is overdue."""
        assessment = self.assess(instance)
        series = self.crashes.find_ongoing_series(instance, instance.app, self.health.healthy(instance))
        if series and series.crashes > 1 and (series.kind is CrashKind.UNHEALTHY or series.lasted < LISTEN_SECONDS):
            return not assessment.state.is_working
        return assessment.state is Availability.STARTING and self.compute_start_time_left(instance) < -PATIENCE

    def compute_start_time_left(self, instance: Instance) -> float:
        """Return how many seconds of its start-up time a running instance has left. Afterwards this is negative."""
        return instance.since + compute_start_seconds(instance.app) - self.clock.now()

    def is_within_declared_time(self, instance: Instance) -> bool:
        """Return whether the instance is starting or stopping, and its definition allows it to take this long."""
        # Each crash begins a new start-up time, so a crashing program must not pause the timeout.
        series, release = self.crashes.get_series(instance), self.records.get(instance.app_id).open_release
        if series and instance.goal is Goal.RUNNING:
            has_run_before = release is not None and self._find_terms(instance.app).is_baseline
            if series.crashes > 1 or not has_run_before:
                return False
        if self.is_leaving(instance):
            return self.is_stopping_in_time(instance)
        return self.compute_start_time_left(instance) > 0 and self.assess(instance).state is Availability.STARTING

    def is_withheld(self, instance: Instance) -> bool:
        """Return whether an instance that has not opened its ports should leave the requests to the others.

        A replacement gets requests as soon as it listens. If they make it crash, the old instances are still there.
        """
        release, observation = self.records.get(instance.app_id).open_release, self._observations.get(instance.app_id)
        if not (release and observation and observation.working_since):
            return False
        assessment = self.assess(instance)
        is_new = instance.since >= parse_version(release.version)
        return assessment.closed_port is not None or (is_new and assessment.waits_for is WaitsFor.PORT)

    def describe_closed_port(self, instances: Sequence[Instance]) -> Symptom | None:
        """Return a symptom for the oldest replacement that refuses connections at a required port, or None."""
        release = self.records.get(instances[0].app_id).open_release if instances else None
        replacements = filter(release.is_replacement, instances) if release else ()
        for instance in sorted(replacements, key=lambda instance: instance.since):
            if (index := self.assess(instance).closed_port) is not None:
                return self.ports.describe_unopened_port(instance, index)
        return None

    def describe_instances(self, instances: Sequence[Instance]) -> tuple[InstanceAvailability, ...]:
        """Return the availability of those of an app's instances that have been launched and should run."""
        launched = [instance for instance in instances if instance.task and instance.goal is Goal.RUNNING]
        assessed = [(instance, self.assess(instance, probes_ports=True)) for instance in launched]
        working = {config_version(instance.app) for instance, assessment in assessed if assessment.state.is_working}

        answers = []
        for instance, assessment in assessed:
            index, is_added = assessment.closed_port, self.records.get(instance.app_id).is_added_by_move(instance)
            answer = InstanceAvailability(
                id=instance.id if isinstance(instance.app, Pod) else instance.task_id,
                host=instance.agent.host if instance.agent else "",
                state=assessment.state,
                waits_for=assessment.waits_for or "",
                symptom=None if index is None else self.ports.describe_unopened_port(instance, index),
                may_be_standby=index is not None and not is_added and config_version(instance.app) in working,
            )
            answers.append(answer)
        return tuple(answers)

    def warn_of_unopened_port(self, instances: Sequence[Instance]) -> list[AppWarning]:
        """Return a warning if an instance that a drain has added does not listen."""
        for instance in instances:
            if not (instance.agent and self.records.get(instance.app_id).is_added_by_move(instance)):
                continue
            if (index := self.assess(instance).port) is not None:
                port = describe_port(instance.app, index)
                message = f"the instance that a drain added on {instance.agent.host} has not opened {port}"
                fix = "repair the app or that host, or cancel the drain with `mesosctl undrain HOST`"
                return [AppWarning(code=WarningCode.PORT_UNOPENED, message=message, fix=fix)]
        return []

    def _may_have_started(self, instance: Instance) -> bool:
        """Return whether a task of an app in a release may have started unnoticed, while there was no leader."""
        if instance.condition not in _LAUNCHING or self.get_seconds_connected() >= _RECONCILE_SECONDS:
            return False
        return self.is_inherited(instance) and self.records.get(instance.app_id).open_release is not None

    def _assess_checks(self, instance: Instance, needs_readiness: bool) -> Assessment | None:
        """Return None if the instance passes its health and readiness checks."""
        if instance.app.has_health_checks and not (healthy := self.health.healthy(instance)):
            # A failure that the network may have caused does not show that the instance is down.
            if healthy is False and not self.may_serve(instance):
                is_trusted = self.health.has_been_healthy(instance) or self._find_terms(instance.app).is_baseline
                may_recover = is_trusted and self.health.has_failures_left(instance)
                return Assessment(Availability.DOWN, WaitsFor.HEALTH_CHECK, may_recover=may_recover)
            if self.is_inherited(instance) and not self.health.has_probed_all_checks(instance):
                return Assessment(Availability.UNKNOWN, WaitsFor.HEALTH_CHECK)
            # A new leader cannot know that a task in its grace period has passed the check before.
            may_recover = self.is_inherited(instance) and self._find_terms(instance.app).is_baseline
            return Assessment(Availability.STARTING, WaitsFor.HEALTH_CHECK, may_recover=may_recover)

        if instance.app.readinessChecks:
            if self.readiness.last_error(instance):
                return Assessment(Availability.STARTING, WaitsFor.READINESS_CHECK)
            if needs_readiness and not self.readiness.ready(instance):
                return Assessment(Availability.UNKNOWN, WaitsFor.READINESS_CHECK)
        return None

    def _assess_ports(self, instance: Instance, terms: _Terms) -> Assessment | None:
        """Return None if the instance has opened the required ports."""
        if terms.listening.get(instance.id) == instance.task_id:
            return None

        wait, is_open = None, True
        for index in terms.ports:
            state = self.ports.query_state(instance, index)
            if state is PortState.OPEN and index in terms.http_ports:
                state = self.ports.query_state(instance, index, protocol="HTTP")
            if state is PortState.OPEN or (state is PortState.UNKNOWN and not can_probe(instance, index)):
                continue
            if state is PortState.CLOSED:
                return Assessment(Availability.STARTING, WaitsFor.PORT, index)

            is_open = False
            # A firewall that drops the probes must not block the app for good.
            is_silent = state is PortState.UNKNOWN
            if is_silent and (terms.has_checks or self.clock.now() - instance.since >= LISTEN_SECONDS):
                self.ports.warn_of_silence(instance, index)
            else:
                wait = Assessment(Availability.UNKNOWN, WaitsFor.PORT, index)

        if is_open:
            terms.listening[instance.id] = instance.task_id
        return wait
