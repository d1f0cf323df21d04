"""Implements `mesosctl app restart`, which replaces the instances of an app or pod without changing its definition.

The new instances get the current values of the app's secrets. If the new instances do not work, the restart is rolled
back. A changed secret may be the cause, so such a secret gets its previous value back (see `secret_undo.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from mesosctl.clients import specs
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import ROLLBACK_CHECK, Deployment, MarathonClient
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.judgement import ReleaseFailed, has_unservable_labels
from mesosctl.inspection.apps.lookup import find_app_or_pod
from mesosctl.inspection.apps.waiting import DeploymentError, DeploymentReplaced, WaitGoal, fetch_app_states
from mesosctl.operations.apps.base import MarathonOperation
from mesosctl.operations.apps.earlier_builds import return_to_build
from mesosctl.operations.apps.events import (
    Advice,
    AppEvent,
    AppsOutcome,
    EmitAppEvent,
    Reached,
    RollbackBegan,
    RollbackEnded,
    RollbackResult,
)
from mesosctl.operations.apps.plans import AppsPlan, ChangeKind, SpecChange, add_verdict
from mesosctl.operations.apps.release import (
    describe_restored_version,
    make_failed_rollback_error,
    make_rolled_back_error,
)
from mesosctl.operations.apps.release_requests import retry_while_unavailable
from mesosctl.operations.apps.secret_undo import SecretFate, SecretRollback, SecretUndo
from mesosctl.operations.apps.tracking import DeploymentTracker, WaitOptions
from mesosctl.shared.marathon_model.answers.diagnosis import SymptomKind
from mesosctl.shared.marathon_model.answers.verdict import Change
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class RestartPlan(AppsPlan):
    """The plan of a restart, with the details that are needed to detect a failure and to roll back."""

    secret_undo: SecretUndo = SecretUndo()
    """The secrets that have changed since the running instances started."""
    apps_with_unserved_urls: tuple[str, ...] = ()
    """A tuple with the app's id if one of its URLs was not served even before the restart, and otherwise empty.

    For such an app, an unserved URL does not count as a failure of the restart.
    """


@dataclass(frozen=True, kw_only=True)
class RestartApp(MarathonOperation[RestartPlan, AppEvent, AppsOutcome]):
    """The operation that restarts the app or pod `name`, and waits until the new instances work.

    A failed restart is rolled back if `rolls_back` is true.
    """

    name: str
    options: WaitOptions
    rolls_back: bool = True
    force: bool = False

    def plan(self, connection: ClusterConnection) -> RestartPlan:
        """Find the app or pod and its changed secrets, and return the plan.

        The plan includes the "verdict", which is the result of Marathon's dry run of the restart.
        """
        marathon, target = connection.marathon, find_app_or_pod(connection, self.name)
        plan = RestartPlan(
            changes=(SpecChange(id=target.id, kind=ChangeKind.RESTART, before=target.spec),),
            secret_undo=SecretUndo.plan(marathon, [target.id] if target.spec.get("secrets") else []),
            apps_with_unserved_urls=(target.id,) if has_unservable_labels(specs.state_of(marathon, target)) else (),
        )

        if target.kind == "pod":
            # A pod is restarted by storing its definition with a changed label.
            request = Change(pods=(specs.stamp_pod_for_restart(target.spec),), force=self.force)
        else:
            request = Change(restarts=(target.id,), force=self.force)
        return add_verdict(plan, connection, request, command="app restart")

    def apply(self, plan: RestartPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        """Restart the app or pod, and wait until its new instances work. If they fail, roll back and raise."""
        (change,) = plan.changes
        tracker = DeploymentTracker(
            connection, emit, self.options, apps_with_unserved_urls=plan.apps_with_unserved_urls
        )
        tracker.ports.before.record([change.id])
        check = tracker.make_check(change.before, rolls_back=self.rolls_back)
        deployment = specs.restart(connection.marathon, change.before, force=self.force, check=check)
        has_instances = specs.instances_of(change.before) > 0

        try:
            title = f"restart {change.id}"
            tracker.follow_release(change.before, deployment, title, Reached.RESTARTED, starts_new_code=has_instances)
        except DeploymentError as error:
            # If another deployment has replaced ours, a rollback would undo someone else's change.
            if isinstance(error, DeploymentReplaced) or not self.rolls_back:
                raise
            raise _roll_back_restart(plan, tracker, deployment, error) from None
        return tracker.conclude()


def _roll_back_restart(
    plan: RestartPlan, tracker: DeploymentTracker, restart: Deployment, cause: DeploymentError
) -> MesosctlError:
    """Undo a failed restart as far as possible, and return the error with which the command should exit.

    First, changed secrets get their previous values back, but only if a new instance has run. If no new instance has
    run, no program has seen the new values, so they cannot be the cause. Next, the instances are rolled back, unless
    Marathon has done so. The returned error reports both `cause` and the result of the rollback.
    """
    (change,), connection = plan.changes, tracker.connection
    secrets: tuple[SecretRollback, ...] = ()
    try:
        if _has_new_instance_run(tracker.before_rollback.get(change.id), cause):
            secrets = retry_while_unavailable(lambda: plan.secret_undo.apply(connection.marathon))
        else:
            secrets = plan.secret_undo.report_as_kept()

        rollback = retry_while_unavailable(lambda: _cancel_or_restart(connection.marathon, change, restart, secrets))
        tracker.emit(RollbackBegan(results={change.id: RollbackResult.RESTORED} if rollback else {}, secrets=secrets))
        if rollback:
            # If secrets were involved, the instances must also keep running for `options.stable` seconds, to show that
            # the crashes have stopped.
            goal = WaitGoal(stable_seconds=tracker.options.stable if secrets else 0.0)
            tracker.await_rollback([change.id], [rollback], {change.id: change.before}, goal)
    except KeyboardInterrupt:
        # The command ends without its error, which is the only place that says why the restart has failed.
        tracker.emit(Advice(text=f"\n{cause.what}"))
        raise
    except MesosctlError as error:
        tracker.emit(RollbackEnded(is_complete=False))
        return make_failed_rollback_error(connection, cause, error, [secret.text for secret in secrets])

    if rollback:
        # The rollback is complete if each changed secret got its old value back, or was deliberately left at its new
        # value.
        is_complete = all(secret.fate in (SecretFate.RESTORED, SecretFate.KEPT) for secret in secrets)
        tracker.emit(RollbackEnded(is_complete=is_complete, reports=tracker.make_rollback_reports()))
        result = f"{change.id} is rolled back: {tracker.last.apps[change.id].summary}"
    else:
        tracker.emit(RollbackEnded(is_complete=False))
        result = f"{change.id} cannot be rolled back: its previous instances have already been replaced"
    restored = describe_restored_version(connection, tracker.last.apps.get(change.id))
    return make_rolled_back_error(cause, [*(secret.text for secret in secrets), result, *restored])


def _has_new_instance_run(app: AppState | None, cause: DeploymentError) -> bool:
    """Return whether the program of a new instance has started.

    An instance that was never placed, or whose image was missing, has not seen any secret.
    """
    # Marathon may have rolled back between two polls. Then only its verdict is left.
    is_verdict = app is None or app.release is not None
    if is_verdict and isinstance(cause, ReleaseFailed) and cause.symptom.kind == SymptomKind.CRASHES:
        return not cause.symptom.never_started

    if app is None or app.diagnosis is None:
        return False
    # `failing` describes a series of crashes. `failing.current` is true if the crashing instances have the new
    # configuration. The cause "launch" means that the task failed before its program started.
    failing = app.diagnosis.failing
    has_crashed = bool(failing and failing.current) and app.diagnosis.cause != "launch"
    return has_crashed or app.diagnosis.instances.running > 0


def _cancel_or_restart(
    marathon: MarathonClient, change: SpecChange, restart: Deployment, secrets: Sequence[SecretRollback]
) -> Deployment | None:
    """Return the deployment that undoes the restart, or None if the restart cannot be undone.

    If possible, cancel the restart's deployment, because that keeps the previous instances that still run. A finished
    deployment cannot be cancelled. In that case restart the app again, but only if the restart has changed the image,
    or a secret has got its previous value back.
    """
    app = fetch_app_states(marathon, [change.id]).get(change.id)
    if not (app and app.is_release_undone):
        with suppress(NotFound):
            return marathon.cancel(restart.id)
        # Marathon may have begun its own rollback in the meantime.
        app = fetch_app_states(marathon, [change.id]).get(change.id)

    has_restored_secret = any(secret.fate is SecretFate.RESTORED for secret in secrets)
    if app and app.release and app.is_release_undone:
        # Marathon did not wait for the secret, so any instance that its rollback has started got the bad value.
        survivors = [instance for instance in app.active if instance.ready and instance.since < restart.version]
        if not has_restored_secret or len(survivors) >= app.desired_instances:
            return Deployment(app.release.deployment, app.version)
    elif rollback := return_to_build(marathon, change.before):
        return rollback

    if not has_restored_secret:
        return None
    return specs.restart(marathon, specs.fetch_definition(marathon, change.id), force=True, check=ROLLBACK_CHECK)
