"""`app restart`: new instances of the same definition, with the present values of its secrets."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from mesosctl.clients import specs
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.judgement import has_unservable_labels
from mesosctl.inspection.apps.lookup import find
from mesosctl.inspection.apps.waiting import DeploymentError, DeploymentReplaced, WaitGoal
from mesosctl.operations.apps.base import MarathonOperation
from mesosctl.operations.apps.events import (
    AppEvent,
    AppsOutcome,
    EmitAppEvent,
    Reached,
    RollbackBegan,
    RollbackEnded,
    RollbackResult,
)
from mesosctl.operations.apps.plans import AppsPlan, ChangeKind, SpecChange, admitted
from mesosctl.operations.apps.release import completed_rollback, incomplete_rollback
from mesosctl.operations.apps.release_requests import patiently
from mesosctl.operations.apps.secret_undo import SecretFate, SecretRollback, SecretUndo
from mesosctl.operations.apps.tracking import DeploymentTracker, WaitOptions
from mesosctl.shared.marathon_model.answers.verdict import Change
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class RestartPlan(AppsPlan):
    secret_undo: SecretUndo = SecretUndo()
    known_unserved: tuple[str, ...] = ()
    """The app, if it already has a URL that is not served. That is not the restart's fault."""


@dataclass(frozen=True, kw_only=True)
class RestartApp(MarathonOperation[RestartPlan, AppEvent, AppsOutcome]):
    name: str
    options: WaitOptions
    rolls_back: bool = True
    force: bool = False

    def plan(self, connection: ClusterConnection) -> RestartPlan:
        marathon, shown = connection.marathon, find(connection, self.name)
        plan = RestartPlan(
            changes=(SpecChange(id=shown.id, kind=ChangeKind.RESTART, before=shown.spec),),
            secret_undo=SecretUndo.plan(marathon, [shown.id] if shown.spec.get("secrets") else []),
            known_unserved=(shown.id,) if has_unservable_labels(specs.state_of(marathon, shown)) else (),
        )
        if shown.kind == "pod":
            requests = Change(pods=(specs.restarted_pod(shown.spec),), force=self.force)
        else:
            requests = Change(restarts=(shown.id,), force=self.force)
        return admitted(plan, connection, requests, command="app restart")

    def apply(self, plan: RestartPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        (change,) = plan.changes
        tracker = DeploymentTracker(connection, emit, self.options, known_unserved=plan.known_unserved)
        tracker.ports.note_open([change.id])
        deployment = specs.restart(connection.marathon, change.before, force=self.force)
        has_instances = specs.instances_of(change.before) > 0
        try:
            title = f"restart {change.id}"
            tracker.follow_release(change.before, deployment, title, Reached.RESTARTED, starts_new_code=has_instances)
        except DeploymentError as error:
            if isinstance(error, DeploymentReplaced) or not self.rolls_back:
                raise
            raise _undone(plan, tracker, deployment, error) from None
        return tracker.outcome


def _undone(
    plan: RestartPlan, tracker: DeploymentTracker, restart: Deployment, cause: DeploymentError
) -> MesosctlError:
    """Undo a restart as far as possible. Returns the error that ends the command."""
    (change,), connection = plan.changes, tracker.connection
    secrets: tuple[SecretRollback, ...] = ()
    try:
        if _has_run(tracker.last.apps.get(change.id)):
            secrets = patiently(lambda: plan.secret_undo.apply(connection.marathon))
        else:
            secrets = plan.secret_undo.kept()
        undoing = patiently(lambda: _undo(connection.marathon, change, restart, secrets))
        tracker.emit(RollbackBegan(results={change.id: RollbackResult.RESTORED} if undoing else {}, secrets=secrets))
        if undoing:
            # The instances crashed with the new value, so the ones with the previous value have to prove themselves.
            goal = WaitGoal(steady=tracker.options.stable if secrets else 0.0)
            judgement = tracker.judgement({change.id: change.before})
            tracker.watch([change.id], [undoing], f"roll back {change.id}", goal, judgement=judgement)
    except MesosctlError as error:
        tracker.emit(RollbackEnded(is_complete=False))
        return incomplete_rollback(connection, cause, error, [secret.text for secret in secrets])
    if undoing:
        is_complete = all(secret.fate in (SecretFate.RESTORED, SecretFate.KEPT) for secret in secrets)
        tracker.emit(RollbackEnded(is_complete=is_complete, reports=tracker.rolled_back_states()))
        result = f"{change.id} is rolled back: {tracker.last.apps[change.id].summary}"
    else:
        tracker.emit(RollbackEnded(is_complete=False))
        result = f"{change.id} cannot be rolled back: its previous instances have already been replaced"
    return completed_rollback(cause, [*(secret.text for secret in secrets), result])


def _has_run(app: AppState | None) -> bool:
    """Whether a new instance's program has started. One that was not placed, or lacked its image, saw no secret."""
    if app is None or app.diagnosis is None:
        return False
    failing = app.diagnosis.failing
    has_crashed = bool(failing and failing.current) and app.diagnosis.cause != "launch"
    return has_crashed or app.diagnosis.instances.running > 0


def _undo(
    marathon: MarathonClient, change: SpecChange, restart: Deployment, secrets: Sequence[SecretRollback]
) -> Deployment | None:
    """Cancelling keeps the previous instances that still run. Afterwards only a restored secret is worth new ones."""
    with suppress(NotFound):
        return marathon.cancel(restart.id)
    if not any(secret.fate is SecretFate.RESTORED for secret in secrets):
        return None
    return specs.restart(marathon, specs.current(marathon, change.id), force=True)
