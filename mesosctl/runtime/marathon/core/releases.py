"""Watches each release until it has an outcome, and starts the rollback of one that fails.

    deploying ──► succeeded
        ├───────► failed, stopped ──► succeeded, if the cause goes away
        └───────► rolling-back ─────► rolled-back

The apps of a request that asks for a rollback share their outcome: they succeed together, or are all rolled back.
In a release from `POST /v2/releases`, that includes its new apps and its groups.

Only states are stored. A new leader starts all deadlines again, so an election can delay a rollback but not cause one.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.availability import Assessor
from mesosctl.runtime.marathon.core.good_versions import GoodVersions, draw_samples
from mesosctl.runtime.marathon.core.release_records import ReleaseRecords
from mesosctl.runtime.marathon.core.rollbacks import Core, Rollbacks
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance, Release
from mesosctl.shared.marathon_model import RunSpec, config_version
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis, ReleaseState, Symptom, SymptomKind, WaitsFor
from mesosctl.shared.marathon_model.answers.ports import AppPort, PortState
from mesosctl.shared.marathon_model.answers.release import (
    MAX_EXTENSION_SECONDS,
    STABLE_SECONDS,
    ReleaseFailure,
    find_release_failure,
)
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlReason, UrlState

_SILENCE_SECONDS = 4.0
"""How long to wait for an answer from the port of an old instance. This allows for a second probe."""
_RECHECK_SECONDS = 2.0
"""The longest pause between two reviews of a release. `PortChecks` stops probing a port that nobody asks about."""
_SOON_SECONDS = 0.5
_TIMER_SLACK = 0.01


@dataclass(slots=True, kw_only=True)
class _Watch:
    """What this leader has seen of one app's release. Times are on the monotonic clock."""

    release_id: str
    began: float
    judged_at: float
    seconds_counted: float = 0.0
    """For how long Marathon has been able to launch the app."""
    seconds_declared: float = 0.0
    """How much of that time instances have spent starting and stopping as their definitions allow."""
    is_surveying: bool = True


@dataclass(kw_only=True)
class Releases:
    clock: Clock
    core: Core
    records: ReleaseRecords
    assessor: Assessor
    good_versions: GoodVersions
    rollbacks: Rollbacks
    is_stopping_unknown_task: Callable[[RunSpec], bool]
    reconcile: Callable[[str], None]
    contain_errors: Callable[[str, str], AbstractContextManager[None]]
    _watches: dict[str, _Watch] = field(default_factory=dict)
    _timers: dict[str, tuple[float, Timer]] = field(default_factory=dict)
    """When each app is reviewed next."""
    _stragglers: dict[str, str] = field(default_factory=dict)
    """By release id, an app that the others wait for. It saves each of them from examining all the others."""

    def prepare(self, app_id: str, instances: Sequence[Instance]) -> bool:
        """Observe an app before it is reconciled. Return whether its old instances must stay to be probed."""
        app = self.core.specs.get(app_id)
        if app and self.records.get(app_id).open_release and self.good_versions.has_started_alone(app, instances):
            self.records.store(app_id, self.records.close_kept_release(app))
        release = self.records.get(app_id).open_release
        self._end_finished_move(app, instances)
        if app is None or release is None:
            if watch := self._watches.pop(app_id, None):
                self._stragglers.pop(watch.release_id, None)
            # Nothing waits for this review, so it is kept out of the way of launches.
            self._review_after(app_id, _SOON_SECONDS)
            return False

        now, watch = self.clock.monotonic(), self._watches.get(app_id)
        if watch is None or watch.release_id != release.id:
            watch = self._watches[app_id] = _Watch(release_id=release.id, began=now, judged_at=now)
            self.core.ports.drop_warning(app_id)

        samples = draw_samples(instances)
        unanswered = self.good_versions.survey_ports(app, samples)
        if watch.is_surveying and (not unanswered or now - watch.began >= _SILENCE_SECONDS):
            watch.is_surveying = False
            if unanswered:
                self.core.ports.warn_of_silence(*unanswered[0])

        self.assessor.observe(app, instances, is_surveying=watch.is_surveying)
        if not watch.is_surveying:
            self.good_versions.record_trial(app, samples)
            self.good_versions.promote(app, samples)
        until_stable = self.assessor.compute_seconds_until_stable(app_id, release.compute_stable_seconds(app))
        self._review_after(app_id, min(until_stable, _RECHECK_SECONDS))
        return watch.is_surveying

    def judge(self, app_id: str) -> None:
        """Record the outcome of the app's release if it has one by now. Call this after the app is reconciled."""
        release, watch = self.records.get(app_id).open_release, self._watches.get(app_id)
        if release is None or watch is None:
            return

        if self._is_proven(app_id):
            watch.judged_at = self.clock.monotonic()
            self._conclude(app_id, release)
        elif release.state == ReleaseState.DEPLOYING and (failure := self._find_failure(app_id, release, watch)):
            app_ids = self.rollbacks.list_members(release.id) if release.may_roll_back else [app_id]
            for member in app_ids:
                self.records.change_release(member, failed_app=app_id, reason=failure.message, symptom=failure.symptom)

            notes = (
                self.rollbacks.roll_back_after_failure(release.id, app_ids) if release.may_roll_back else {app_id: ""}
            )
            for member, note in notes.items():
                self.records.change_release(member, state=ReleaseState.FAILED, note=note)

    def _conclude(self, app_id: str, release: Release) -> None:
        """End the release of an app that works, unless it must wait for other apps of the same request."""
        if release.state == ReleaseState.ROLLING_BACK:
            self.records.change_release(app_id, state=ReleaseState.ROLLED_BACK)
            return

        app_ids = [app_id]
        if release.may_roll_back:
            straggler = self._stragglers.get(release.id, app_id)
            if self.rollbacks.is_member(straggler, release.id) and not self._is_proven(straggler):
                return
            app_ids = self.rollbacks.list_members(release.id)
            if unproven := next((member for member in reversed(app_ids) if not self._is_proven(member)), None):
                self._stragglers[release.id] = unproven
                return

        for member in app_ids:
            self.good_versions.promote(self.core.specs[member], draw_samples(self.core.instances(member)))
            self.records.change_release(
                member, state=ReleaseState.SUCCEEDED, failed_app="", reason="", symptom=None, note=""
            )

    def _is_proven(self, app_id: str) -> bool:
        """Return whether the app's deployment has ended, and all its new instances are stable and served."""
        app, release, watch = self.core.specs[app_id], self.records.get(app_id).release, self._watches.get(app_id)
        if not (release and watch and self.core.has_master) or watch.is_surveying:
            return False
        if self.core.list_deployment_ids(app_id):
            return False

        active = [
            instance
            for instance in self.core.instances(app_id)
            if instance.goal is Goal.RUNNING and instance.condition is not Condition.UNREACHABLE_INACTIVE
        ]
        if len(active) < app.instances:
            return False
        active = [instance for instance in active if not instance.awaits_restore]
        if any(config_version(one.app) != release.configuration for one in active):
            return False
        seconds = release.compute_stable_seconds(app)
        if not all(self.assessor.is_stable(instance, seconds) for instance in filter(release.is_replacement, active)):
            return False
        if release.state == ReleaseState.ROLLING_BACK:
            # The restored version has no trial, but whatever broke its successor may make it crash too.
            return not any(
                self.clock.now() - one.since < STABLE_SECONDS or self.assessor.is_crashing(one) for one in active
            )
        if not active or release.policy.is_move:
            return True

        urls = self.core.diagnose(app).urls
        if any(url.required and url.state == UrlState.PENDING for url in urls):
            self._review_after(app_id, _SOON_SECONDS)
            return False
        return not (_has_unserved_url(urls, release) or self._list_unopened_ports(app))

    def _find_failure(self, app_id: str, release: Release, watch: _Watch) -> ReleaseFailure | None:
        """Advance the release's deadlines, and return why it has failed, or None."""
        elapsed = self.clock.monotonic() - watch.judged_at
        if elapsed < _SOON_SECONDS:
            # A diagnosis takes too long to make one after each status update of a large app.
            self._review_after(app_id, _SOON_SECONDS)
            return None

        watch.judged_at += elapsed
        app, policy = self.core.specs[app_id], release.policy
        diagnosis = self.core.diagnose(app)
        if not self._can_launch(diagnosis):
            return None
        watch.seconds_counted += min(elapsed, _RECHECK_SECONDS)
        if policy.extends_timeout and diagnosis.within_declared_time:
            watch.seconds_declared += min(elapsed, _RECHECK_SECONDS)

        symptoms = list(diagnosis.symptoms or ())
        if not _has_unserved_url(diagnosis.urls, release):
            symptoms = [symptom for symptom in symptoms if symptom.kind != SymptomKind.NOT_SERVED]
        if not diagnosis.deploying:
            symptoms += (port.symptom for port in self._list_unopened_ports(app) if port.symptom)

        counted = [replace(symptom, seconds=min(symptom.seconds, watch.seconds_counted)) for symptom in symptoms]
        failure = find_release_failure(
            counted, patience=policy.patience_seconds, since=release.version, grace=policy.grace_seconds
        )
        extension = 2 * policy.stable_seconds + min(watch.seconds_declared, MAX_EXTENSION_SECONDS)
        is_late = policy.timeout_seconds and watch.seconds_counted >= policy.timeout_seconds + extension
        if failure or not is_late:
            return failure

        progress = diagnosis.deploying.message if diagnosis.deploying else diagnosis.message
        symptom = next(iter(symptoms), Symptom(kind=SymptomKind.TIMEOUT, reason=progress or "it has not become stable"))
        return ReleaseFailure(symptom, f"timed out after {policy.timeout_seconds:g} s: {symptom.reason}")

    def _can_launch(self, diagnosis: Diagnosis) -> bool:
        """Return False while the app waits for something that says nothing about its new version."""
        if not self.core.has_master or diagnosis.absent_hosts:
            return False
        # After a restore, tasks that are not in the backup are killed. They hold their volumes until they have stopped.
        is_waiting = diagnosis.downloads or self.is_stopping_unknown_task(self.core.specs[diagnosis.id])
        if is_waiting and not diagnosis.failing:
            return False
        if diagnosis.unhealthy and self.assessor.may_be_network(self.core.instances(diagnosis.id)):
            return False
        if diagnosis.deploying and diagnosis.deploying.waits_for == WaitsFor.OTHER_APPS:
            return False
        return not any(instance.hold and not instance.awaits_restore for instance in self.core.instances(diagnosis.id))

    def _list_unopened_ports(self, app: RunSpec) -> list[AppPort]:
        """Return the required ports, including those with a VIP, on which no instance at all listens."""
        used = self.records.list_required_ports(app) + self.records.list_required_ports(app, shared=True)
        required = (port for port in self.core.ports.list_ports(app) if port.has_vip or port.index in used)
        return [port for port in required if port.state in (PortState.CLOSED, PortState.PENDING)]

    def _end_finished_move(self, app: RunSpec | None, instances: Sequence[Instance]) -> None:
        """Forget the app's move once no original instance runs, or the app has been scaled for good."""
        if app is None or (move := (record := self.records.get(app.id)).move) is None:
            return
        has_originals = any(instance.is_running and instance.created < move.since for instance in instances)
        # A running deployment may still be rolled back to the temporary count.
        if not has_originals or (app.instances != move.count and not self.core.list_deployment_ids(app.id)):
            self.records.store(app.id, replace(record, move=None))

    def _review_after(self, app_id: str, seconds: float) -> None:
        """Review the app after this time, unless an earlier review is planned."""
        due = self.clock.monotonic() + seconds
        if app_id in self._timers:
            planned, timer = self._timers[app_id]
            if planned <= due:
                return
            timer.cancel()
        self._timers[app_id] = due, self.clock.after(seconds + _TIMER_SLACK, partial(self._review, app_id))

    def _review(self, app_id: str) -> None:
        del self._timers[app_id]
        if app_id in self._watches or self.records.get(app_id).open_release:
            self.reconcile(app_id)
            return
        if self.rollbacks.needs_last_good(app_id):
            self._review_after(app_id, _RECHECK_SECONDS)
            return

        with self.contain_errors(app_id, "find its last good version"):
            pause = self.good_versions.learn(app_id, self.core.specs.get(app_id), self.core.instances(app_id))
            if math.isfinite(pause):
                self._review_after(app_id, pause)


def _has_unserved_url(urls: Sequence[AppUrl], release: Release) -> bool:
    """Return whether a URL is not served, leaving out those that the user knows the cluster cannot serve."""
    reasons = {url.reason for url in urls if url.required and url.state == UrlState.NOT_SERVED}
    if release.policy.allows_unserved or release.policy.is_move:
        reasons &= {UrlReason.NO_TASKS, UrlReason.TASKS_UNREACHABLE}
    return bool(reasons)
