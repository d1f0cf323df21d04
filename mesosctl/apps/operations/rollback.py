"""Implements `mesosctl app rollback` and `mesosctl app cancel`.

A rollback deploys an earlier version of an app or pod from Marathon's history. Cancelling stops a deployment that is in
progress, and normally undoes it. Each operation has a `plan`, which only reads, and an `apply`.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from mesosctl.apps.inspection import deployments
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.history import VersionHistory, list_lifted_restrictions
from mesosctl.apps.inspection.judgement import ReleaseFailed
from mesosctl.apps.inspection.kept_volumes import add_kept_volumes, describe_kept_volumes
from mesosctl.apps.inspection.lookup import find_app_or_pod
from mesosctl.apps.inspection.waiting import fetch_app_states
from mesosctl.apps.operations.admission import list_known_unserved, make_change
from mesosctl.apps.operations.base import MarathonOperation
from mesosctl.apps.operations.earlier_builds import had_other_build, list_earlier_builds
from mesosctl.apps.operations.events import AppEvent, AppsOutcome, EmitAppEvent, Reached
from mesosctl.apps.operations.plans import AppsPlan, ChangeKind, SpecChange, add_verdict, compare_specs
from mesosctl.apps.operations.tracking import DeploymentTracker, WaitOptions
from mesosctl.clients import specs
from mesosctl.clients.answers import DeploymentAnswer
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.support.app_ids import absolute
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class AppRollbackPlan(AppsPlan):
    """The plan to return one app or pod to `version`."""

    version: str
    deployment_id_to_cancel: str | None = None
    """The id of a deployment in progress, if cancelling that deployment achieves this rollback.

    Cancelling is better than a new deployment, because it keeps the old instances that still run.
    """
    force: bool = False
    running: Deployment | None = None
    """The rollback that Marathon is carrying out already. The command only follows it."""


@dataclass(frozen=True, kw_only=True)
class RollBackApp(MarathonOperation[AppRollbackPlan, AppEvent, AppsOutcome]):
    """The operation that returns the app or pod `name` to an earlier version."""

    name: str
    to: str | None = None
    """The version to return to, or a part of its timestamp. The default is the previous version."""
    options: WaitOptions
    force: bool = False
    accepted: Sequence[str] = ()
    """The codes given to `--accept`."""

    def plan(self, connection: ClusterConnection) -> AppRollbackPlan:
        """Choose the version, decide how to return to it, and return the plan.

        The plan includes the "verdict", which is the result of Marathon's dry run. Persistent volumes that have been
        added or enlarged since the chosen version are kept, with a warning.
        """
        present = find_app_or_pod(connection, self.name)
        history = VersionHistory(connection.marathon, present)
        if (release := history.running_rollback) and not self.to:
            return AppRollbackPlan(
                pending=False,
                changes=(SpecChange(id=present.id, kind=ChangeKind.NONE),),
                version=release.returning_version,
                running=Deployment(release.deployment, history.names[0]),
            )

        builds = [name for name in list_earlier_builds(connection.marathon, present.spec) if name in history.names]
        version = (
            history.find_version(self.to) if self.to else next(iter(builds), "") or history.choose_rollback_version()
        )
        earlier = history.make_rollback_definition(version)
        restored = add_kept_volumes(connection.marathon, earlier, present.spec)
        kept_volume_warnings = tuple(describe_kept_volumes(earlier, restored))
        change = compare_specs(present.spec, restored, replaces_definition=True, kind=ChangeKind.ROLLBACK)
        if change.kind is ChangeKind.NONE and had_other_build(connection.marathon, history.fetch_definition(version)):
            change = replace(change, kind=ChangeKind.ROLLBACK)
        if change.kind is ChangeKind.NONE:
            return AppRollbackPlan(pending=False, changes=(change,), version=version, warnings=kept_volume_warnings)

        # A deployment in progress normally blocks a change unless --force is given. But if the deployment affects only
        # this app, the rollback overrides it anyway, because that deployment is what the user wants to undo.
        running = deployments.list_in_progress(connection.marathon, [change.id])
        own_deployment = next((deployment for deployment in running if deployment.affected == (change.id,)), None)
        deployment_to_cancel = None
        if own_deployment and _is_undone_by_cancelling(own_deployment, history, change, version):
            deployment_to_cancel = own_deployment.id

        warnings = kept_volume_warnings
        if version in history.failed:
            warnings = ("that version has had failures; see its history", *warnings)
        if not self.to and version != history.last_good and history.was_undone(version):
            warnings = ("this undoes an earlier rollback; to go further back instead, pass --to VERSION", *warnings)
        plan = AppRollbackPlan(
            changes=(change,),
            version=version,
            deployment_id_to_cancel=deployment_to_cancel,
            force=self.force or own_deployment is not None,
            warnings=warnings,
        )

        request = make_change([change.after], force=plan.force)
        # Where an app keeps its data must not block its way back to a version that has run.
        accepted = [*self.accepted, Code.UNCOVERED_VOLUME, Code.UNMET_CONSTRAINT]
        if kept_volume_warnings:
            accepted.append(Code.UNKNOWN_VOLUME)  # the earlier version was written before the kept volumes existed
        return add_verdict(plan, connection, request, command="app rollback", accepted=accepted)

    def apply(self, plan: AppRollbackPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        """Send the rollback, and wait until the earlier version works. Raise MesosctlError if it fails too."""
        (change,) = plan.changes
        tracker = DeploymentTracker(
            connection, emit, self.options, apps_with_unserved_urls=list_known_unserved(plan.verdict)
        )
        if plan.running:
            tracker.follow_rollback([change.id], plan.running)
        if not plan.pending:
            return tracker.conclude()

        deployment = _send_rollback(connection.marathon, plan, tracker.make_check())
        has_instances = specs.instances_of(change.after) > 0

        try:
            title = f"roll back {change.id}"
            tracker.follow_release(change.after, deployment, title, Reached.ROLLED_BACK, starts_new_code=has_instances)
        except ReleaseFailed as error:
            fix = f"version {plan.version} does not work; see: {connection.format_command(f'history {change.id}')}"
            if not plan.deployment_id_to_cancel and deployments.list_in_progress(connection.marathon, [change.id]):
                cancel = connection.format_command(f"cancel {change.id}")
                fix += f"\n  The rollback keeps trying, and blocks other changes. To undo it, run: {cancel}"
            raise MesosctlError(error.what, fix=fix) from None
        return tracker.conclude()


def _is_undone_by_cancelling(
    deployment: DeploymentAnswer, history: VersionHistory, change: SpecChange, version: str
) -> bool:
    """Return whether cancelling the running `deployment` would lead exactly to `version`.

    For a release, Marathon says where cancelling leads. Otherwise, all of these must hold:

    - The deployment produced the latest version, and `version` is the version just before the latest.
    - That version has worked, if Marathon knows which one has. Cancelling leads to the last good version.
    - The deployment created no app or pod.
    - Both versions have the same number of instances.
    """
    release = history.unfinished_release
    if release and release.rollback_version == version and release.deployment == deployment.id:
        return release.rollback_instances == specs.instances_of(change.before)

    if history.last_good and not history.have_same_definition(history.last_good, version):
        return False
    keeps_instances = specs.instances_of(history.fetch_definition(version)) == specs.instances_of(change.before)
    latest_two_versions = history.names[:2]
    return latest_two_versions == [deployment.version, version] and not deployment.created and keeps_instances


def _send_rollback(marathon: MarathonClient, plan: AppRollbackPlan, check: StartupCheck) -> Deployment:
    """Cancel the running deployment if the plan says so, or else send the earlier definition. Return the deployment."""
    if plan.deployment_id_to_cancel:
        # If the deployment has finished since the plan was made, fall back to an update.
        with suppress(NotFound):
            return marathon.cancel(plan.deployment_id_to_cancel)
    (change,) = plan.changes
    return specs.update(
        marathon,
        change.before,
        change.after,
        force=plan.force,
        replaces_definition=True,
        check=check,
        image_of=plan.version,
        based_on=change.based_on,
    )


@frozen(kw_only=True)
class CancelPlan(AppsPlan):
    """The plan to cancel a deployment."""

    id: str
    """The id that the user gave, which identifies an app, a pod or a deployment."""
    deployment: str | None = None
    """The id of the deployment, or None if the app or pod is not being deployed."""
    keeps_changes: bool = False
    """Whether the deployment's changes are kept (`--keep`), so that the deployment is only stopped and not undone."""
    targets: Mapping[str, tuple[str, int]] = field(default_factory=dict)
    """The version and the number of instances that each app returns to, as far as Marathon reports them."""


@dataclass(frozen=True, kw_only=True)
class CancelDeployment(MarathonOperation[CancelPlan, AppEvent, AppsOutcome]):
    """The operation that stops a deployment in progress and, unless `keeps_changes` is set, undoes its changes."""

    name: str
    """The id of a deployment, or of an app or a pod that is being deployed."""
    keeps_changes: bool = False
    """Whether to leave the definitions and instances as they are now, instead of undoing the deployment."""
    options: WaitOptions

    def plan(self, connection: ClusterConnection) -> CancelPlan:
        """Find the deployment, and work out what cancelling it does to each of its apps and pods.

        The user must confirm if something would be destroyed, or if the deployment includes more than the named app.
        """
        deployment = deployments.find_by_name(connection.marathon, self.name)
        if not deployment:
            return CancelPlan(pending=False, id=find_app_or_pod(connection, self.name).id)

        targets = {}
        warnings: list[str] = []
        apps = fetch_app_states(connection.marathon, () if self.keeps_changes else deployment.affected)
        for id, app in apps.items():
            if app.diagnosis and (progress := app.diagnosis.deploying) and progress.cancel_version:
                targets[id] = progress.cancel_version, progress.cancel_instances
                warnings += list_lifted_restrictions(
                    connection.marathon, app.spec, deployment.version, progress.cancel_version
                )

        # A new app is destroyed, unless Marathon says that it will only suspend it.
        destroyed = (apps.keys() & deployment.created) - targets.keys()
        deployments.refuse_rollback_that_loses_volumes(apps[id] for id in sorted(destroyed))

        other_kind = ChangeKind.CANCEL if self.keeps_changes else ChangeKind.ROLLBACK
        changes = tuple(
            SpecChange(id=id, kind=ChangeKind.DESTROY if id in destroyed else other_kind) for id in deployment.affected
        )
        affects_others = self.name != deployment.id and len(changes) > 1
        question = f"Cancel the deployment of {', '.join(deployment.affected)}?" if destroyed or affects_others else ""
        return CancelPlan(
            id=absolute(self.name),
            deployment=deployment.id,
            keeps_changes=self.keeps_changes,
            changes=changes,
            question=question,
            targets=targets,
            warnings=tuple(warnings),
        )

    def apply(self, plan: CancelPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        """Cancel the deployment, and wait until its apps and pods are rolled back or destroyed."""
        if not plan.deployment:
            return ()
        if plan.keeps_changes:
            connection.marathon.abandon(plan.deployment)
            return ()

        restored = [change.id for change in plan.select_changes(ChangeKind.ROLLBACK)]
        destroyed = [change.id for change in plan.select_changes(ChangeKind.DESTROY)]
        tracker = DeploymentTracker(connection, emit, self.options, zero_instance_apps=restored)
        rollback = connection.marathon.cancel(plan.deployment)
        if restored:
            tracker.follow_rollback(restored, rollback)
        if destroyed:
            tracker.follow(destroyed, rollback, f"destroy {', '.join(destroyed)}", Reached.DESTROYED)
        return tracker.conclude()
