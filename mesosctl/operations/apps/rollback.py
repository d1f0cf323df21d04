"""`app rollback` and `app cancel`: the ways back, to an earlier version and out of a deployment."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from mesosctl.clients import specs
from mesosctl.clients.answers import DeploymentAnswer
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps import deployments
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.history import VersionHistory
from mesosctl.inspection.apps.judgement import ReleaseFailed
from mesosctl.inspection.apps.kept_volumes import describe_kept, keeping_volumes
from mesosctl.inspection.apps.lookup import absolute, find
from mesosctl.operations.apps.admission import change_of, known_unserved
from mesosctl.operations.apps.base import MarathonOperation
from mesosctl.operations.apps.events import AppEvent, AppsOutcome, EmitAppEvent, Reached
from mesosctl.operations.apps.plans import AppsPlan, ChangeKind, SpecChange, admitted, compared
from mesosctl.operations.apps.tracking import DeploymentTracker, WaitOptions
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class AppRollbackPlan(AppsPlan):
    version: str
    cancels: str | None = None
    """The deployment whose cancellation is this rollback. That keeps the old instances which still run."""
    force: bool = False


@dataclass(frozen=True, kw_only=True)
class RollBackApp(MarathonOperation[AppRollbackPlan, AppEvent, AppsOutcome]):
    name: str
    to: str | None = None
    """A version, or a part of it. Default: the previous one."""
    options: WaitOptions
    force: bool = False
    accepted: Sequence[str] = ()

    def plan(self, connection: ClusterConnection) -> AppRollbackPlan:
        present = find(connection, self.name)
        past = VersionHistory(connection.marathon, present)
        version = past.named(self.to) if self.to else past.previous()
        earlier = past.restored(version)
        restored = keeping_volumes(connection.marathon, earlier, present.spec)
        kept = tuple(describe_kept(earlier, restored))
        change = compared(present.spec, restored, whole=True, kind=ChangeKind.ROLLBACK)
        if change.kind is ChangeKind.NONE:
            return AppRollbackPlan(pending=False, changes=(change,), version=version, warnings=kept)
        # A deployment of this app alone is replaced even without --force: it is what the rollback undoes.
        running = deployments.in_progress(connection.marathon, [change.id])
        own = next((deployment for deployment in running if deployment.affected == (change.id,)), None)
        plan = AppRollbackPlan(
            changes=(change,),
            version=version,
            cancels=own.id if own and _is_undone_by_cancelling(own, past, change, version) else None,
            force=self.force or own is not None,
            warnings=("that version has had failures; see its history", *kept) if version in past.failed else kept,
        )
        requests = change_of([change.after], force=plan.force)
        accepted = (*self.accepted, Code.UNKNOWN_VOLUME) if kept else self.accepted  # nothing mounts an added one
        return admitted(plan, connection, requests, command="app rollback", accepted=accepted)

    def apply(self, plan: AppRollbackPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        if not plan.pending:
            return ()
        (change,) = plan.changes
        tracker = DeploymentTracker(connection, emit, self.options, known_unserved=known_unserved(plan.verdict))
        deployment = _send(connection.marathon, plan)
        has_instances = specs.instances_of(change.after) > 0
        try:
            title = f"roll back {change.id}"
            tracker.follow_release(change.after, deployment, title, Reached.ROLLED_BACK, starts_new_code=has_instances)
        except ReleaseFailed as error:
            fix = f"version {plan.version} does not work either; see: {connection.command(f'history {change.id}')}"
            raise MesosctlError(error.what, fix=fix) from None
        return tracker.outcome


def _is_undone_by_cancelling(own: DeploymentAnswer, past: VersionHistory, change: SpecChange, version: str) -> bool:
    keeps_instances = specs.instances_of(past.definition(version)) == specs.instances_of(change.before)
    return past.names[:2] == [own.version, version] and not own.created and keeps_instances


def _send(marathon: MarathonClient, plan: AppRollbackPlan) -> Deployment:
    if plan.cancels:
        with suppress(NotFound):  # it has just ended
            return marathon.cancel(plan.cancels)
    (change,) = plan.changes
    return specs.update(marathon, change.before, change.after, force=plan.force, whole=True)


@frozen(kw_only=True)
class CancelPlan(AppsPlan):
    id: str
    """The app or pod that was named."""
    deployment: str | None = None
    """None if it is not being deployed."""
    keeps: bool = False


@dataclass(frozen=True, kw_only=True)
class CancelDeployment(MarathonOperation[CancelPlan, AppEvent, AppsOutcome]):
    name: str
    """The id of a deployment, or of an app or a pod in it."""
    keeps: bool = False
    """Whether definitions and instances stay as they are."""
    options: WaitOptions

    def plan(self, connection: ClusterConnection) -> CancelPlan:
        deployment = deployments.named(connection.marathon, self.name)
        if not deployment:
            return CancelPlan(pending=False, id=find(connection, self.name).id)
        if not self.keeps:
            deployments.refuse_release_of_volumes(connection.marathon, deployment)
        changes = tuple(SpecChange(id=id, kind=self._effect(deployment, id)) for id in deployment.affected)
        destroys = any(change.kind is ChangeKind.DESTROY for change in changes)
        affects_others = self.name != deployment.id and len(changes) > 1
        question = f"Cancel the deployment of {', '.join(deployment.affected)}?" if destroys or affects_others else ""
        return CancelPlan(
            id=absolute(self.name), deployment=deployment.id, keeps=self.keeps, changes=changes, question=question
        )

    def apply(self, plan: CancelPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        if not plan.deployment:
            return ()
        if plan.keeps:
            connection.marathon.abandon(plan.deployment)
            return ()
        restored = [change.id for change in plan.of_kind(ChangeKind.ROLLBACK)]
        destroyed = [change.id for change in plan.of_kind(ChangeKind.DESTROY)]
        tracker = DeploymentTracker(connection, emit, self.options, asked_for_none=restored)
        undoing = connection.marathon.cancel(plan.deployment)
        if restored:
            tracker.follow(restored, undoing, f"roll back {', '.join(restored)}", Reached.ROLLED_BACK)
        if destroyed:
            tracker.follow(destroyed, undoing, f"destroy {', '.join(destroyed)}", Reached.DESTROYED)
        return tracker.outcome

    def _effect(self, deployment: DeploymentAnswer, id: str) -> ChangeKind:
        if self.keeps:
            return ChangeKind.CANCEL
        return ChangeKind.DESTROY if id in deployment.created else ChangeKind.ROLLBACK
