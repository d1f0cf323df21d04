"""Recognizes that a release of an app or pod has failed, long before the command's timeout would expire.

A release is a deployment of new code or configuration. It has succeeded once its instances run, are healthy, and are
served at their URLs. A command that waits for a release polls Marathon. Each poll gives a `Snapshot` of the apps, which
the command passes to `FailureDetector.check`.

Marathon judges a release itself, and the detector passes that verdict on. Without a verdict, the detector judges the
app's "symptoms": signs of trouble such as repeated crashes. That is the case for a rollback, for an app whose own
release is over, and with Apache Marathon.
"""

import time
from collections.abc import Callable, Collection, Mapping, Sequence

from msgspec.structs import replace

from mesosctl.apps.inspection.apache_marathon import SymptomObserver
from mesosctl.apps.inspection.waiting import DeploymentError, DeploymentReplaced, Snapshot
from mesosctl.clients.answers import Spec
from mesosctl.clients.specs import find_longest_grace
from mesosctl.clients.state import AppState, Instance
from mesosctl.shared.marathon_model.answers.diagnosis import (
    ReleaseState,
    ReleaseStatus,
    Symptom,
    SymptomKind,
    WaitsFor,
)
from mesosctl.shared.marathon_model.answers.ports import AppPort
from mesosctl.shared.marathon_model.answers.release import ReleaseFailure, compute_seconds_left, find_release_failure
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlReason, UrlState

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
        self.symptom = symptom = failure.symptom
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

    `is_resumed` says that an earlier command sent the release. The user may have repaired the app since, so a failure
    that Marathon has left in place is judged again.
    """

    def __init__(
        self,
        definitions: Mapping[str, Spec],
        patience: float,
        *,
        apps_with_unserved_urls: Collection[str] = (),
        awaited_ports: Callable[[AppState], Sequence[AppPort]] = lambda app: (),
        only_crashes: bool = False,
        is_resumed: bool = False,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._definitions = definitions
        self._patience = patience
        self._known_unserved = apps_with_unserved_urls
        self._awaited_ports = awaited_ports
        self._only_crashes = only_crashes
        self._is_resumed = is_resumed
        self._clock = clock
        self._began = clock()
        self._earlier_crashes: dict[str, str] = {}
        """The time of each app's last crash before the wait began."""
        self._observer = SymptomObserver(definitions, clock)

    def check(self, snapshot: Snapshot) -> dict[str, float]:
        """Raise ReleaseFailed if the release of any app has failed, and DeploymentReplaced if someone has ended it.

        Otherwise return, for each app that has symptoms, the seconds until they will count as a failure.
        """
        derived_symptoms = self._observer.observe(snapshot)
        if snapshot.outage:  # Marathon did not respond, so the snapshot is out of date.
            return {}

        for id, release in (*snapshot.releases.items(), *snapshot.removed.items()):
            self._check_verdict(snapshot, id, release)

        seconds_left = {}
        for id, app in snapshot.apps.items():
            # An app that is waiting for its dependencies still runs its old instances, so it cannot be judged yet.
            if app.waits_for == WaitsFor.OTHER_APPS or id in snapshot.replaced:
                continue

            symptoms = (app.diagnosis.symptoms or ()) if app.diagnosis else derived_symptoms[id]
            symptoms = discount_earlier_refusals(symptoms, self._clock() - self._began)
            if not self.list_blocking_urls(app):
                symptoms = tuple(symptom for symptom in symptoms if symptom.kind != SymptomKind.NOT_SERVED)
            symptoms += tuple(port.symptom for port in self._awaited_ports(app) if port.symptom)
            # Ignore crashes from before the wait if the app is ready now, because it may have been repaired.
            crash = app.crash_symptom
            earlier_crash = self._earlier_crashes.setdefault(id, crash.at if crash else "")
            if self._is_resumed and app.ready and crash and crash.at == earlier_crash:
                symptoms = tuple(symptom for symptom in symptoms if symptom is not crash)
            if self._only_crashes:
                symptoms = tuple(symptom for symptom in symptoms if symptom.kind == SymptomKind.CRASHES)

            grace = find_longest_grace(self._definitions.get(id, app.spec))
            failure = find_release_failure(symptoms, patience=self._patience, since=snapshot.begun, grace=grace)
            awaits_verdict = id in snapshot.releases and snapshot.releases[id].state == ReleaseState.DEPLOYING
            if failure and not awaits_verdict:
                raise ReleaseFailed(id, failure)
            if symptoms:
                seconds_left[id] = min(
                    compute_seconds_left(symptom, patience=self._patience, grace=grace) for symptom in symptoms
                )
        return seconds_left

    def _check_verdict(self, snapshot: Snapshot, id: str, release: ReleaseStatus) -> None:
        """Raise an error if Marathon reports that the release of the app `id` has ended without success."""
        is_undone = id in snapshot.removed or snapshot.apps[id].is_release_undone
        has_failed = is_undone or (release.state == ReleaseState.FAILED and not self._is_resumed)

        if has_failed and release.symptom:
            if release.failed_app in {*snapshot.apps, *snapshot.removed, *self._definitions}:
                raise ReleaseFailed(release.failed_app, ReleaseFailure(release.symptom, release.reason))
            reason = f"was released together with {release.failed_app}, and that {release.reason}"
            raise ReleaseFailed(id, ReleaseFailure(replace(release.symptom, task_id=""), reason))
        if is_undone:
            raise DeploymentReplaced(f"someone has rolled back the deployment {release.id} of {id}")
        if release.state == ReleaseState.STOPPED and not snapshot.apps[id].ready:
            raise DeploymentReplaced(
                f"someone has stopped the deployment {release.id}, and {id} has {snapshot.apps[id].summary}"
            )

    def list_blocking_urls(self, app: AppState) -> list[AppUrl]:
        """Return the app's URLs that are not served, and that keep its release from succeeding.

        For an app in `apps_with_unserved_urls`, a URL only counts if the app's tasks are at fault.
        """
        urls = app.required_urls(UrlState.NOT_SERVED)
        return [url for url in urls if url.reason in _REASONS_IN_TASKS] if app.id in self._known_unserved else urls


def discount_earlier_refusals(symptoms: Sequence[Symptom], seconds_waited: float) -> tuple[Symptom, ...]:
    """Return the symptoms, but count a replacement's closed port only for the time that this command has waited.

    The user may have just repaired the app, and Marathon seldom probes a port that has been closed for long.
    """
    return tuple(
        replace(symptom, seconds=min(symptom.seconds, seconds_waited)) if symptom.kind == SymptomKind.PORT else symptom
        for symptom in symptoms
    )


def has_unservable_labels(app: AppState) -> bool:
    """Return whether the app's labels request a URL that cannot be served, however well the app's tasks work."""
    return any(url.reason not in _REASONS_IN_TASKS for url in app.required_urls(UrlState.NOT_SERVED))
