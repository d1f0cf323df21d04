"""Implements `mesosctl app kill` and `app wait`, which act on an app's instances and leave its definition unchanged."""

from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.apps.inspection import deployments
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.lookup import find_app_or_pod
from mesosctl.apps.inspection.waiting import DeploymentReplaced, fetch_app_states
from mesosctl.apps.operations.admission import make_refusal_error
from mesosctl.apps.operations.base import MarathonOperation
from mesosctl.apps.operations.events import Advice, AppEvent, AppsOutcome, DeploymentSent, EmitAppEvent, Reached
from mesosctl.apps.operations.plans import AppsPlan, ChangeKind, SpecChange
from mesosctl.apps.operations.tracking import DeploymentTracker, WaitOptions
from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.clients.state import AppState, Instance
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.verdict import Change, Code, Finding, Verdict
from mesosctl.support.frozen import frozen
lazy from mesosctl.apps.inspection.details import list_version_names
lazy from mesosctl.apps.inspection.history import VersionHistory
lazy from mesosctl.apps.inspection.judgement import ReleaseFailed
lazy from mesosctl.apps.operations.release_rollback import follow_rollback
lazy from mesosctl.shared.marathon_model.single_instance import describe_second_copy


@frozen(kw_only=True)
class KillPlan(AppsPlan):
    instance: Instance
    app: AppState


@dataclass(frozen=True, kw_only=True)
class KillInstance(MarathonOperation[KillPlan, AppEvent, AppsOutcome]):
    """Kills one instance of an app or a pod, and waits until the app is ready again."""

    name: str
    instance: str
    """The instance's host, or a part of its id."""
    options: WaitOptions
    accepted: Sequence[str] = ()

    def plan(self, connection: ClusterConnection) -> KillPlan:
        stored = find_app_or_pod(connection, self.name)
        app = specs.state_of(connection.marathon, stored)
        instance = app.instance(self.instance)
        verdict = Verdict(mistakes=_find_kill_mistakes(connection, stored.spec, instance))
        return KillPlan(
            changes=(SpecChange(id=app.id, kind=ChangeKind.KILL),),
            instance=instance,
            app=app,
            verdict=verdict,
            accepted=tuple(self.accepted),
            refusal=make_refusal_error(verdict, self.accepted, command="app kill"),
            warnings=_warn_of_failing_version(connection, app, instance),
        )

    def apply(self, plan: KillPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        (change,), instance = plan.changes, plan.instance
        # The tracker shows the progress, and builds the final report. That report normally warns about an app with zero
        # instances. Listing the app in `zero_instance_apps` suppresses the warning.
        tracker = DeploymentTracker(connection, emit, self.options, zero_instance_apps=[change.id])
        specs.kill(connection.marathon, change.id, instance)
        title = f"kill {instance.task} on {instance.host}"
        # The kill starts no deployment, hence None. Wait until the app is ready without the killed tasks.
        tracker.follow([change.id], None, title, Reached.READY, killed_tasks=instance.tasks, before=plan.app)
        return tracker.conclude()


def _warn_of_failing_version(connection: ClusterConnection, app: AppState, instance: Instance) -> tuple[str, ...]:
    """Return a warning if an old instance is killed while the new version does not work."""
    if not (instance.outdated and app.diagnosis and app.diagnosis.symptoms):
        return ()
    reason = app.diagnosis.symptoms[0].reason
    problem = f"the replacement will run the new version, which does not work ({reason})"
    if app.release and app.deployments and not app.is_resident:
        problem = f"its release is unfinished, and the new version does not work ({reason})"
    return (f"{app.id}: {problem}; to return to the old one, run: {connection.format_command(f'rollback {app.id}')}",)


def _find_kill_mistakes(connection: ClusterConnection, spec: Spec, instance: Instance) -> tuple[Finding, ...]:
    """Return the mistakes of a restart that also apply to replacing only this instance."""
    if instance.state == "TASK_UNREACHABLE":
        # The replacement of an instance with volumes can only start on the same agent, so there is no second copy.
        settings = (spec.get("scheduling") or {}) if specs.is_pod(spec) else spec
        must_wait = settings.get("unreachableStrategy") == "disabled" and not specs.has_volumes(spec)
        return (describe_second_copy(spec["id"], [instance.host]),) if must_wait else ()

    if instance.state != "TASK_RUNNING" or not (spec.get("container") or {}).get("docker"):
        return ()
    restart = connection.marathon.verdict(Change(restarts=(spec["id"],), force=True)) or Verdict()
    return tuple(mistake for mistake in restart.mistakes if mistake.code == Code.UNCOVERED_VOLUME)


@dataclass(frozen=True, kw_only=True)
class AwaitApps(MarathonOperation[AppsPlan, AppEvent, AppsOutcome]):
    """Waits until apps and pods are ready, and changes nothing. It fails if they keep crashing, or if one of their
    deployments is cancelled or rolled back.
    """

    names: Sequence[str]
    options: WaitOptions
    release: str | None = None
    """The id of a deployment whose versions the apps must still have."""

    def plan(self, connection: ClusterConnection) -> AppsPlan:
        ids = dict.fromkeys(id for name in self.names for id in _resolve_ids(connection, name))
        changes = tuple(SpecChange(id=id, kind=ChangeKind.NONE) for id in ids)
        return AppsPlan(pending=False, changes=changes)

    def apply(self, plan: AppsPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        ids = [change.id for change in plan.changes]
        tracker = DeploymentTracker(connection, emit, self.options, zero_instance_apps=ids)
        running = _find_deployments(connection.marathon, ids, emit)
        if self.release is not None:
            _require_release_in_place(connection, ids, self.release)

        try:
            tracker.await_others_release(ids, running, f"wait for {', '.join(ids)}")
        except DeploymentReplaced as error:
            fix = f"see: {connection.format_command(f'history {ids[0]}')}"
            raise MesosctlError(f"the release was cancelled: {error.what}", fix=fix) from None
        except ReleaseFailed as error:
            if tracker.last.undone:
                raise follow_rollback(tracker, error) from None
            if tracker.last.apps[error.id].deployments:
                undo = "cancel"
            else:
                undo = "rollback" if len(list_version_names(connection, error.id)) > 1 else "destroy"
            command = connection.format_command(f"{undo} {error.id}")
            advice = f"nothing was rolled back; to undo the last change, run: {command}"
            if tracker.last.apps[error.id].is_release_undone:
                advice = "this is the restored version. If you have just repaired it, wait again in a minute"
            raise MesosctlError(error.what, fix="\n  ".join(filter(None, (error.fix, advice)))) from None

        tracker.report(ids, Reached.READY)
        for id, app in tracker.last.apps.items():
            if setback := deployments.describe_setback(app):
                emit(Advice(text=f"warning: {id}: {setback}"))
        return tracker.conclude()


def _require_release_in_place(connection: ClusterConnection, ids: Sequence[str], deployment: str) -> None:
    """Raise MesosctlError unless the deployment has changed some of these apps, and they still have its versions."""
    running = deployments.find_by_name(connection.marathon, deployment)
    is_known = running is not None and running.id == deployment and not set(ids).isdisjoint(running.affected)

    for id, app in fetch_app_states(connection.marathon, ids).items():
        if app.release and app.release.id == deployment:
            is_known, is_in_place = True, not app.is_release_undone
            setback = deployments.describe_setback(app) or f"the release {deployment} was cancelled"
        else:
            history = VersionHistory(connection.marathon, find_app_or_pod(connection, id))
            version = next((one.answer.version for one in history.events if one.answer.deployment == deployment), None)
            is_known, is_in_place = is_known or bool(version), not version or history.is_in_place(version)
            setback = f"the release {deployment} was undone, or replaced by another change"
        if not is_in_place:
            raise MesosctlError(f"{id}: {setback}", fix=f"see: {connection.format_command(f'history {id}')}")

    if not is_known:
        raise MesosctlError(
            f"Marathon has no record of a deployment {deployment} of {', '.join(ids)}",
            fix="pass the id that the command with --no-wait has printed. Apache Marathon knows it only while it runs",
        )


def _resolve_ids(connection: ClusterConnection, name: str) -> list[str]:
    """Return the id of the app or pod `name`. For the id of a deployment, return those of its apps and pods."""
    try:
        return [find_app_or_pod(connection, name).id]
    except NotFound:
        deployment = next((running for running in connection.marathon.deployments() if running.id == name), None)
        if deployment and (apps := fetch_app_states(connection.marathon, deployment.affected)):
            return list(apps)
        raise


def _find_deployments(marathon: MarathonClient, ids: Sequence[str], emit: EmitAppEvent) -> list[Deployment]:
    """Return the deployments that are changing these apps and pods, and emit each one for the command's result."""
    running = deployments.list_in_progress(marathon, ids)
    for deployment in running:
        emit(DeploymentSent(deployment=deployment.id, ids=tuple(id for id in ids if id in deployment.affected)))

    releases = deployments.list_unfinished_releases(fetch_app_states(marathon, ids).values())
    return list(dict.fromkeys([*(Deployment(deployment.id, deployment.version) for deployment in running), *releases]))
