"""Says what each app of a deployment is waiting for, and how long the command will wait for that."""

import math
from collections.abc import Callable, Mapping

from mesosctl.apps.inspection.waiting import Snapshot, WaitGoal
from mesosctl.clients.state import AppState
from mesosctl.shared.durations import format_duration
from mesosctl.shared.marathon_model.answers.diagnosis import AppStatus, SymptomKind, WaitsFor
from mesosctl.shared.marathon_model.answers.serving import UrlState
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class Wait:
    """What one app is waiting for."""

    reason: str
    seconds_left: float | None = None
    """The longest time until the command gives up, or None for a step that has no deadline of its own."""
    is_routine: bool = False
    """Whether every deployment has this wait, which usually lasts only a moment."""
    advice: str = ""

    @property
    def is_problem(self) -> bool:
        """Whether the wait may be due to a mistake, and so may never end by itself."""
        return not self.is_routine and self.seconds_left is not None

    def __str__(self) -> str:
        if self.seconds_left is None or math.isinf(self.seconds_left):
            return self.reason
        limit = f"waiting at most {format_duration(max(self.seconds_left, 1))} more"
        return f"{self.reason} ({limit}; {self.advice})" if self.advice else f"{self.reason} ({limit})"


def describe_waits(
    snapshot: Snapshot, goal: WaitGoal, seconds_until_failure: Mapping[str, float], format_command: Callable[[str], str]
) -> dict[str, Wait]:
    """Return the wait of each app that is waiting for something, by id.

    `seconds_until_failure` has an entry for each app with a symptom that will fail the release if it lasts. For any
    other app, the limit is the command's timeout. `format_command` completes the arguments of `mesosctl app`.
    """
    # Without an answer from Marathon, the apps' states are out of date.
    if snapshot.outage:
        return {}

    waits = {}
    for id, app in snapshot.apps.items():
        until_timeout = math.inf if snapshot.is_timeout_paused else snapshot.seconds_left
        seconds_left = min(until_timeout, seconds_until_failure.get(id, math.inf))
        if goal.until_destroyed:
            waits[id] = Wait(reason="waiting for its instances to stop", seconds_left=seconds_left, is_routine=True)
        elif problem := _describe_problem(snapshot, app, goal):
            # Cancelling a rollback would bring the failed version back.
            may_cancel = id in snapshot.releases and app.deployments and not snapshot.is_rolling_back
            advice = f"to give up now, run: {format_command(f'cancel {id}')}" if may_cancel and _has_error(app) else ""
            waits[id] = Wait(reason=problem, seconds_left=seconds_left, advice=advice)
        elif _is_on_trial(snapshot, app, goal):
            waits[id] = Wait(reason=f"checking that it keeps running for {format_duration(goal.stable_seconds)}")
        elif step := _describe_routine_step(app, goal):
            waits[id] = Wait(reason=step, is_routine=True)
    return waits


def _has_error(app: AppState) -> bool:
    """Return whether a check or a probe of a new instance has failed."""
    if not (app.diagnosis and app.diagnosis.deploying):
        return False
    has_closed_port = any(symptom.kind == SymptomKind.PORT for symptom in app.diagnosis.symptoms or ())
    return has_closed_port or bool(app.diagnosis.deploying.health_error) or app.waits_for == WaitsFor.READINESS_CHECK


def _is_on_trial(snapshot: Snapshot, app: AppState, goal: WaitGoal) -> bool:
    """Return whether the app's new instances work, and only have to keep running."""
    if goal.stable_seconds < 1 or app.is_release_undone or (goal.trusts_trial and snapshot.has_succeeded(app.id)):
        return False
    is_deployed = app.instances and app.ready and not (app.deployments or _describe_routine_step(app, goal))
    return app.waits_for == WaitsFor.STABLE or bool(is_deployed)


def _describe_problem(snapshot: Snapshot, app: AppState, goal: WaitGoal) -> str:
    """Return what holds the app up and may never end by itself, or "". Crashes are reported elsewhere.

    `app.progress` is Marathon's description of what the app's deployment is waiting for.
    """
    # An obstacle is the reason why an instance is unhealthy, or cannot be placed on any agent.
    if obstacle := snapshot.describe_obstacle(app):
        return obstacle if app.status == AppStatus.UNHEALTHY else f"an instance is waiting: {obstacle}"
    if app.waits_for == WaitsFor.OTHER_APPS:
        # A deployment updates its apps in steps, and is currently busy with other apps. If this app is ready, its own
        # step is already done, and it is not waiting for anything.
        return "" if app.ready else app.progress
    if app.ready and (unserved := app.required_urls(UrlState.NOT_SERVED)):
        return f"{unserved[0].url or 'a port'} is not served: {unserved[0].message}"
    is_port_closed = app.waits_for == WaitsFor.PORT and _has_error(app)
    if is_port_closed or app.waits_for in (WaitsFor.HEALTH_CHECK, WaitsFor.READINESS_CHECK):
        return app.progress
    if closed := [port.symptom for port in goal.awaited_ports(app) if port.symptom]:
        return f"waiting for a port to answer: {closed[0].reason}"

    # Apache Marathon sends no diagnosis, so derive the wait from the instances.
    if not app.diagnosis and app.has_health_checks and app.healthy < app.running:
        return "waiting for the health check"
    return "waiting for the readiness check" if not app.diagnosis and app.warming_up else ""


def _describe_routine_step(app: AppState, goal: WaitGoal) -> str:
    """Return the ordinary step of a deployment that the app is in, or ""."""
    if app.waits_for in (WaitsFor.LAUNCH, WaitsFor.PORT, WaitsFor.STABLE, WaitsFor.SHUTDOWN):
        return app.progress
    if app.crash_loop:
        return "waiting to see whether it crashes again"
    if not app.diagnosis and app.running < app.desired_instances:
        return "waiting for instances to start"
    if not app.diagnosis and len(app.instances) > app.desired_instances:
        return "waiting for instances to stop"
    if app.ready and (urls := goal.list_awaited_urls(app)):
        return f"waiting for the ingress to serve {urls[0].url or 'its port'}"
    return ""
