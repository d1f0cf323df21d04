"""Polls Marathon until some deployments have finished and their apps have reached the desired state.

`watch_deployments` is the main function, and the `app` commands use it whenever they wait. It yields a `Snapshot` for
each poll, so that the caller can show the progress. It raises `DeploymentError` if the `WaitGoal` is not reached.
"""

import math
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from mesosctl.apps.inspection.causes.cause import Cause
from mesosctl.apps.inspection.download_watch import DownloadWatch
from mesosctl.clients.answers import DeploymentAnswer
from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import APP_STATE_PARTS, Deployment, MarathonClient
from mesosctl.clients.specs import fetch_apps, fetch_pods
from mesosctl.clients.state import AppState, TaskFailure, build_states
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState, ReleaseStatus, WaitsFor
from mesosctl.shared.marathon_model.answers.ports import AppPort
from mesosctl.shared.marathon_model.answers.release import MAX_EXTENSION_SECONDS
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlState
from mesosctl.support.default_timeout import DefaultTimeout
from mesosctl.support.refused_logins import raise_if_refused
from mesosctl.transport import TransportError

POLL_SECONDS = 0.5
"""Seconds between two requests for the state."""
UNREADY_GRACE_SECONDS = 10.0
"""The wait fails if apps are still unready this many seconds after their deployment has finished.

The delay gives Marathon time to restart an instance that has just failed.
"""
_CHECKS = (WaitsFor.PORT, WaitsFor.STABLE, WaitsFor.READINESS_CHECK)
"""What a deployment may wait for although the app's instances run and are healthy."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state of the awaited apps and deployments at one poll."""

    apps: Mapping[str, AppState]
    """The apps and pods that exist."""
    step: int = 0
    """The deployment's current step, or 0 if it is complete or no deployment is followed."""
    steps: int = 0
    """The deployment's total number of steps."""
    actions: tuple[str, ...] = ()
    """The current actions, such as `ScaleApplication /web`."""
    begun: str = ""
    """When the deployment began, as a timestamp, or "" if no deployment is followed.

    Task failures from before this time are ignored.
    """
    outage: str = ""
    """Why Marathon did not respond, or "" if it did. After an outage, the other fields have the last known state."""
    seconds_left: float = math.inf
    """The time until the wait times out."""
    is_timeout_paused: bool = False
    releases: Mapping[str, ReleaseStatus] = field(default_factory=dict)
    """Marathon's record of the awaited release, by app id. An app is missing if the leader does not judge it."""
    removed: Mapping[str, ReleaseStatus] = field(default_factory=dict)
    """The same for the new apps that the release's rollback has removed."""
    replaced: tuple[str, ...] = ()
    """The apps that someone else has changed or destroyed during the wait."""

    @property
    def open_releases(self) -> list[ReleaseStatus]:
        """The awaited releases that have neither succeeded nor been stopped."""
        closed = (ReleaseState.SUCCEEDED, ReleaseState.STOPPED)
        return [release for release in self.releases.values() if release.state not in closed]

    @property
    def undone(self) -> list[str]:
        """The apps whose awaited release Marathon is rolling back, or has rolled back."""
        return [*(id for id in self.releases if self.apps[id].is_release_undone), *self.removed]

    @property
    def is_rolling_back(self) -> bool:
        """Whether Marathon has yet to see a restored version work."""
        return any(app.release and app.release.state == ReleaseState.ROLLING_BACK for app in self.apps.values())

    @property
    def is_within_declared_time(self) -> bool:
        diagnoses = () if self.outage else (app.diagnosis for app in self.apps.values())
        return any(diagnosis and diagnosis.within_declared_time for diagnosis in diagnoses)

    @property
    def tasks(self) -> set[str]:
        return {task for app in self.apps.values() for instance in app.instances for task in instance.tasks}

    @property
    def new_tasks(self) -> set[str]:
        """The ids of the tasks that have the current configuration of their app."""
        instances = (instance for app in self.apps.values() for instance in app.instances)
        return {task for instance in instances if not instance.outdated for task in instance.tasks}

    @property
    def uptime(self) -> float:
        """For how many seconds the youngest instance has run at least, or infinity if there is no instance."""
        return min((instance.uptime for app in self.apps.values() for instance in app.instances), default=math.inf)

    def has_succeeded(self, id: str) -> bool:
        """Return whether Marathon has declared the awaited release of this app a success."""
        return id in self.releases and self.releases[id].state == ReleaseState.SUCCEEDED

    def find_failure(self, app: AppState) -> TaskFailure | None:
        """Return the app's last task failure if it happened since the deployment began, or else None.

        If no deployment is followed, there is no starting time to compare with. A failure then counts only while the
        app keeps crashing. Only a diagnosis tells whether an app keeps crashing, so without a diagnosis any failure
        counts.
        """
        if not self.begun and app.diagnosis and not app.crash_loop:
            return None
        return app.failure if app.failure and app.failure.at >= self.begun else None

    def describe_crashes(self, app: AppState) -> str:
        """Return how the app has been failing since the deployment began, or "" if it has not."""
        if not (failure := self.find_failure(app)):
            return ""
        if app.diagnosis and app.diagnosis.status == "failing":
            return app.diagnosis.message
        return f"failed: {failure}"

    def describe_obstacle(self, app: AppState) -> str:
        """Return why an instance of the app cannot be placed or is unhealthy, or "" if there is no such instance."""
        if app.diagnosis and app.diagnosis.is_only_awaiting_restore:
            return ""  # no deployment waits for such an instance
        if app.diagnosis:
            return app.cause if app.status in ("waiting", "unhealthy") else ""
        # `app.waiting` is the app's entry in the launch queue. If it has a `delay`, Marathon is only backing off after
        # failures, and does not lack a place for the instance.
        return str(app.waiting) if app.waiting and not app.waiting.delay else ""


class DeploymentError(MesosctlError):
    """The deployment failed or did not finish."""

    known_cause: Cause | None = None
    """The mistake behind the failure, if it has been recognized. `fix` then describes it too."""


class DeploymentReplaced(DeploymentError):
    """Another change has taken the place of the deployment."""


def fetch_app_states(
    marathon: MarathonClient, ids: Collection[str], deployments: Sequence[DeploymentAnswer] | None = None
) -> dict[str, AppState]:
    """Return the state of each of these apps and pods, by id. Ids that do not exist are left out.

    If the caller has already fetched Marathon's current deployments, it can pass them to save a request.
    """
    if not ids:
        return {}

    # An id that belongs to no app may belong to a pod.
    apps = fetch_apps(marathon, ids, embed=(*APP_STATE_PARTS, "readiness"))
    pods = fetch_pods(marathon, set(ids) - {app.id for app in apps})
    # The deployments are needed only for the state of pods.
    if pods and deployments is None:
        deployments = marathon.deployments()

    by_id = build_states([*apps, *pods], marathon.queue(), deployments or ())
    return {id: by_id[id] for id in ids if id in by_id}


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitGoal:
    """What to wait for after the deployments have finished. By default, all instances must be running and healthy."""

    until_destroyed: bool = False
    """If true, wait until the apps no longer exist."""
    stable_seconds: float = 0.0
    """If not 0, wait until the same tasks have stayed ready for this many seconds, without a crash."""
    trusts_trial: bool = False
    """Whether the release has asked Marathon for `stable_seconds`, so that its success ends the wait."""
    counts_uptime: bool = False
    """Whether the time for which the tasks ran before the wait began counts towards `stable_seconds`."""
    is_patient: bool = False
    """Whether to wait until the timeout for apps that are unready after their deployments have finished."""
    awaits_rollback: bool = False
    """Whether to wait until Marathon has seen the versions work that it is restoring."""
    killed_tasks: Collection[str] = ()
    """Task ids. Wait until all these tasks have been replaced."""
    list_unserved_urls: Callable[[AppState], Sequence[AppUrl]] = field(default=lambda app: ())
    """A function that lists an app's unserved URLs. Wait until it returns nothing for every app."""
    awaited_ports: Callable[[AppState], Sequence[AppPort]] = field(default=lambda app: ())
    """A function that lists an app's closed ports. Wait until it returns nothing for every app."""

    def list_awaited_urls(self, app: AppState) -> list[AppUrl]:
        """Return the app's URLs to wait for: the unserved URLs, and those that the load balancer has not picked up
        yet.
        """
        return [*self.list_unserved_urls(app), *app.required_urls(UrlState.PENDING)]


def watch_deployments(
    marathon: MarathonClient,
    ids: Collection[str],
    deployments: Sequence[Deployment],
    goal: WaitGoal,
    *,
    timeout: float,
    clock: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], None] = time.sleep,
) -> Iterator[Snapshot]:
    """Yield a snapshot of these apps and pods at each poll, until their deployments finish and `goal` is reached.

    If `deployments` is empty, any deployment that affects the apps is awaited. If Marathon does not respond, the
    polling continues. A `DefaultTimeout` starts over whenever a download makes progress, and pauses while instances
    start or stop within their declared times.

    Raises DeploymentError after `timeout` seconds, or if the apps stay unready after the deployments have finished.
    Raises DeploymentReplaced if another change has replaced the deployments, and MarathonError if a request is refused.
    """
    poller = _Poller(marathon, ids, deployments, goal.until_destroyed)
    deadline = clock() + timeout
    ready_stopwatch, unready_stopwatch = _Stopwatch(clock), _Stopwatch(clock)
    downloads = DownloadWatch()
    polled_at, extends_until = clock(), clock() + MAX_EXTENSION_SECONDS

    while True:
        snapshot = poller.take_snapshot()
        is_paused = isinstance(timeout, DefaultTimeout) and snapshot.is_within_declared_time and clock() < extends_until
        if isinstance(timeout, DefaultTimeout) and downloads.has_advanced(snapshot.apps.values()):
            deadline = clock() + timeout
        elif is_paused:
            deadline += clock() - polled_at
        polled_at = clock()
        seconds_left = deadline - polled_at
        yield replace(snapshot, seconds_left=seconds_left, is_timeout_paused=is_paused)

        has_ended = not snapshot.outage and not poller.is_deploying
        if has_ended:
            poller.check_not_replaced(snapshot)
        awaits_rollback = goal.awaits_rollback and snapshot.is_rolling_back
        is_ready = has_ended and not awaits_rollback and _has_reached_state(snapshot, ids, goal)

        # The time for which Marathon keeps the old instances counts too, so that nobody waits for it twice.
        is_up = is_ready or (not snapshot.outage and all(map(_has_all_new_instances, snapshot.apps.values())))

        # Measure for how long the same set of tasks has been ready, so that a replaced task starts the time over. Also
        # measure for how long the apps have been unready since the deployments ended.
        ready_seconds = ready_stopwatch.measure(snapshot.new_tasks if is_up else None)
        unready_seconds = unready_stopwatch.measure(True if has_ended and not (is_ready or awaits_rollback) else None)

        # A release whose new instances are all up may finish its trial, because the old ones stop only afterwards.
        is_on_trial = bool(snapshot.releases) and is_up and not (is_ready or goal.is_patient)
        is_late = seconds_left + (min(goal.stable_seconds, timeout) if is_on_trial else 0.0) <= 0

        if goal.counts_uptime:
            ready_seconds = max(ready_seconds, snapshot.uptime)
        # Old instances remain after a deployment only if it was cancelled without a rollback. They will not go away.
        may_recover = goal.is_patient and not any(app.outdated for app in snapshot.apps.values())

        if snapshot.open_releases:
            is_steady = is_late and all(release.state != ReleaseState.FAILED for release in snapshot.open_releases)
        else:
            has_passed_trial = goal.trusts_trial and all(map(snapshot.has_succeeded, snapshot.apps))
            is_steady = is_late or has_passed_trial or ready_seconds >= goal.stable_seconds

        # At the deadline, apps that are ready count as steady, even if they have not been ready for long enough.
        if is_ready and is_steady and _meets_rest_of_goal(snapshot, goal):
            return
        if deployments and unready_seconds > UNREADY_GRACE_SECONDS and not (may_recover or snapshot.open_releases):
            raise DeploymentError(
                f"{_describe_deployments(deployments)} has ended, but {_describe_shortfall(snapshot, ids, goal)}"
            )
        if is_late:
            raise _make_timeout_error(snapshot, ids, deployments if poller.is_deploying else (), timeout, goal)
        sleep(POLL_SECONDS)


def _has_reached_state(snapshot: Snapshot, ids: Collection[str], goal: WaitGoal) -> bool:
    """Return whether all the apps are ready. When waiting for their destruction, return whether all are gone."""
    if goal.until_destroyed:
        return not snapshot.apps
    if any(id not in snapshot.apps for id in ids):
        return False
    if goal.killed_tasks:
        # Old instances count too, because those of a stopped release stay.
        are_complete = all(app.ready or app.ready_count >= app.expected_instances for app in snapshot.apps.values())
        return are_complete and snapshot.tasks.isdisjoint(goal.killed_tasks)
    return all(app.ready for app in snapshot.apps.values())


def _meets_rest_of_goal(snapshot: Snapshot, goal: WaitGoal) -> bool:
    """Return whether the apps, which are already ready, also meet the other conditions of `goal`.

    Their URLs must be served and their ports open. If they have to be stable, none may be in a crash loop.
    """
    apps = snapshot.apps.values()
    if any(goal.list_awaited_urls(app) or goal.awaited_ports(app) for app in apps):
        return False
    return not goal.stable_seconds or not any(app.crash_loop for app in apps)


def _has_all_new_instances(app: AppState) -> bool:
    """Return whether Marathon reports that all new instances are up, even if the old ones have yet to stop."""
    if app.waits_for in (WaitsFor.STABLE, WaitsFor.SHUTDOWN):
        return app.running >= app.expected_instances
    return app.diagnosis is not None and app.ready and app.waits_for in ("", WaitsFor.OTHER_APPS)


class _Stopwatch:
    """Measures how long a value has stayed the same."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._value: object = None
        self._since = 0.0

    def measure(self, value: object) -> float:
        """Return for how many seconds successive calls have passed this same `value`. None resets the stopwatch."""
        if value is None or value != self._value:
            self._value, self._since = value, self._clock()
        return self._clock() - self._since


class _Poller:
    """Takes the snapshots of one wait, and notices if another change has replaced the awaited deployments."""

    def __init__(
        self, marathon: MarathonClient, ids: Collection[str], deployments: Sequence[Deployment], gone: bool
    ) -> None:
        self._marathon = marathon
        self._ids = ids
        self._deployments = deployments
        self._awaits_destruction = gone
        self._versions: dict[str, str] | None = None
        """The version that each app is expected to have, from the first successful poll on."""
        self._followed_releases = {deployment.id for deployment in deployments}
        """The ids of the awaited releases, and of those whose rollback is awaited."""
        self._returning: set[str] = set()
        """The ids of the apps that were being rolled back at the first poll."""
        begun = min((deployment.version for deployment in deployments), default="")
        self._last = Snapshot(apps={}, begun=begun)
        self.is_deploying = True
        """Whether an awaited deployment was still in progress at the last poll."""

    def take_snapshot(self) -> Snapshot:
        """Poll Marathon once. If it does not respond, return the previous snapshot, marked with the outage."""
        try:
            # Read the deployments first, so that the apps' state is never older than the deployments' progress.
            current = self._marathon.deployments()
            apps = fetch_app_states(self._marathon, self._ids, current)
            removed = self._fetch_removed(apps)
        except (TransportError, Unavailable) as error:
            raise_if_refused(error)
            return replace(self._last, actions=(), outage=error.what)

        if self._versions is None:
            self._versions = {id: app.version for id, app in apps.items()}
            for app in apps.values():
                if app.release and app.release.state == ReleaseState.ROLLING_BACK:
                    self._followed_releases.add(app.release.id)
                    self._returning.add(app.id)

        if not self._deployments:
            self.is_deploying = any(app.deployments for app in apps.values())
            self._last = Snapshot(apps)
            return self._last

        awaited_ids = {deployment.id for deployment in self._deployments}
        releases = {id: app.release for id, app in apps.items() if app.release and app.release.id in awaited_ids}
        # Cancelling a plain deployment begins a release that is a rollback from the start. Nobody has undone that one.
        releases = {
            id: one for id, one in releases.items() if not (apps[id].is_release_undone and one.deployment == one.id)
        }
        # Scaling gives an app a new version and a new deployment, but its release continues.
        for id, app in apps.items():
            if app.release and app.release.id in self._followed_releases:
                self._versions[id] = app.version
                awaited_ids.add(app.release.deployment)
        replaced = tuple(id for id, version in self._versions.items() if id not in apps or apps[id].version != version)

        awaited = [deployment for deployment in current if deployment.id in awaited_ids]
        self.is_deploying = bool(awaited)
        actions = tuple(f"{step.action} {step.target}" for deployment in awaited for step in deployment.current_actions)
        step = sum(deployment.current_step for deployment in awaited)
        steps = sum(deployment.total_steps for deployment in awaited)
        self._last = Snapshot(
            apps=apps,
            step=step,
            steps=steps,
            actions=actions,
            begun=self._last.begun,
            releases=releases,
            removed=removed,
            replaced=replaced,
        )
        return self._last

    def _fetch_removed(self, apps: Collection[str]) -> dict[str, ReleaseStatus]:
        """Return the records of the awaited apps that are not among `apps`, because a rollback has removed them."""
        missing = set(self._ids).difference(apps)
        deployments = self._deployments if missing and not self._awaits_destruction else ()
        members = (member for one in deployments for member in self._marathon.release_members(one.id).items())
        return {id: release for id, release in members if id in missing}

    def check_not_replaced(self, snapshot: Snapshot) -> None:
        """Raise DeploymentReplaced if an app has been destroyed, or has got a new version, since the first poll."""
        if not self._deployments or self._awaits_destruction:
            return
        for id in snapshot.replaced:
            if id not in snapshot.apps:
                raise DeploymentReplaced(f"{id} has been destroyed")
            raise DeploymentReplaced(f"another change of {id} replaced {_describe_deployments(self._deployments)}")
        for id, app in snapshot.apps.items():
            if app.outdated and app.release and app.release.state == ReleaseState.STOPPED and id in self._returning:
                raise DeploymentReplaced(f"the rollback of {id} was cancelled, and its old instances still run")


def _describe_deployments(deployments: Sequence[Deployment]) -> str:
    return f"the deployment {', '.join(deployment.id for deployment in deployments)}"


def _describe_shortfall(snapshot: Snapshot, ids: Collection[str], goal: WaitGoal) -> str:
    """Return the text for an error message that says which apps have not reached the goal, and why."""
    if goal.until_destroyed:
        return ", ".join(f"{id} still exists: {app.summary}" for id, app in snapshot.apps.items())

    lines = []
    for id in ids:
        app = snapshot.apps.get(id)
        if app is None:
            lines.append(f"{id} does not exist")
        elif not app.ready or app.crash_loop or app.waits_for in _CHECKS:
            lines.append(f"{id} has {app.summary}")
            if obstacle := snapshot.describe_obstacle(app):
                lines.append(f"  {obstacle}" if app.status == "unhealthy" else f"  an instance is waiting: {obstacle}")
            if app.waits_for in _CHECKS:
                lines.append(f"  {app.progress}")
            if crashes := snapshot.describe_crashes(app):
                lines.append(f"  {crashes}")
        else:
            lines += [
                f"{id} is not served at {url.url or 'its port'}: {url.message}" for url in goal.list_awaited_urls(app)
            ]
            lines += [f"{id} is not served: {port.symptom.reason}" for port in goal.awaited_ports(app) if port.symptom]
    return "\n  ".join(lines) or "the deployment is not complete"


def _make_timeout_error(
    snapshot: Snapshot, ids: Collection[str], deployments: Sequence[Deployment], timeout: float, goal: WaitGoal
) -> DeploymentError:
    """Return the error for a wait that has timed out. `deployments` has the deployments that are still in progress."""
    what = f"timed out after {timeout:g} s: {_describe_shortfall(snapshot, ids, goal)}"
    if snapshot.outage:
        what = f"timed out after {timeout:g} s: Marathon is not responding ({snapshot.outage})"
    continues = f"{_describe_deployments(deployments)} continues; " if deployments else ""
    first = next(iter(ids), "")
    return DeploymentError(what, fix=f"{continues}see: mesosctl app show {first}, or mesosctl app logs {first}")
