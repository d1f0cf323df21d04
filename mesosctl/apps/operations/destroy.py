"""Implements `mesosctl app destroy`, which stops and deletes apps, pods or whole groups."""

from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.apps.definitions.files import list_group_members
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.deployments import are_locked_only_by_first_start
from mesosctl.apps.inspection.lookup import find_app_or_pod
from mesosctl.apps.operations.base import MarathonOperation
from mesosctl.apps.operations.bulk_removal import try_to_destroy_together
from mesosctl.apps.operations.events import AppEvent, AppsOutcome, EmitAppEvent, Reached
from mesosctl.apps.operations.job_groups import GroupJobs, destroy_group_jobs, find_group_jobs
from mesosctl.apps.operations.plans import AppsPlan, ChangeKind, SpecChange, add_verdict, find_losses
from mesosctl.apps.operations.tracking import DeploymentTracker, WaitOptions
from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import NotFound
from mesosctl.errors import UsageError
from mesosctl.shared.marathon_model import is_below
from mesosctl.shared.marathon_model.answers.verdict import Change
from mesosctl.shared.marathon_model.job import job_path
from mesosctl.support.app_ids import absolute
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class DestroyTarget:
    """An app, a pod or a group that the user has asked to destroy."""

    id: str
    contents: tuple[Spec, ...]
    """The definition of the app or pod itself. For a group, the definitions of all apps and pods in the group."""


@frozen(kw_only=True)
class DestroyPlan(AppsPlan):
    targets: tuple[DestroyTarget, ...]
    groups: tuple[str, ...]
    jobs: GroupJobs


@dataclass(frozen=True, kw_only=True)
class DestroyApps(MarathonOperation[DestroyPlan, AppEvent, AppsOutcome]):
    """The operation behind `app destroy`.

    `names` are the ids of apps and pods, or the ids of groups if `are_groups` is true.
    """

    names: Sequence[str]
    are_groups: bool = False
    with_jobs: bool = False
    """Whether to destroy the jobs in the groups too."""
    options: WaitOptions
    force: bool = False

    def plan(self, connection: ClusterConnection) -> DestroyPlan:
        """Look up what would be destroyed and which volumes would be lost, and have Marathon check the removal."""
        if self.with_jobs and not self.are_groups:
            raise UsageError("--with-jobs works only with --group", fix="to destroy one job: mesosctl job destroy ID")

        ids = tuple(dict.fromkeys(map(absolute, self.names)))
        groups = ids if self.are_groups else ()
        jobs = find_group_jobs(connection, groups, destroys=self.with_jobs)
        targets = self._fetch_targets(connection, ids, jobs)
        specs_to_destroy = {spec["id"]: spec for target in targets for spec in target.contents}
        target_ids = tuple(target.id for target in targets)
        names = [*(specs_to_destroy or target_ids), *(f"the job {job.id}" for job in jobs.removals)]
        plan = DestroyPlan(
            targets=targets,
            groups=groups,
            jobs=jobs,
            changes=tuple(
                SpecChange(id=id, kind=ChangeKind.DESTROY, before=spec) for id, spec in specs_to_destroy.items()
            ),
            losses=find_losses(connection, specs_to_destroy.values(), groups),
            question=f"Destroy {', '.join(names)}?",
        )
        if not targets:
            return plan

        # Marathon refuses to destroy an app that a deployment has locked, unless the request is forced. Force it even
        # without `--force` if the deployment is only trying to start the app for the first time. Forcing cancels the
        # whole deployment, so this is done only if all apps of that deployment are being destroyed (`among`).
        force = self.force or are_locked_only_by_first_start(
            connection.marathon, specs_to_destroy, among=specs_to_destroy
        )

        return add_verdict(plan, connection, Change(removals=target_ids, force=force), command="app destroy")

    def apply(self, plan: DestroyPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        """Destroy the targets and follow their deployment. Some Marathons need a deployment for each target."""
        # The jobs go first, so that no run starts without the apps that it needs.
        destroy_group_jobs(connection, plan.jobs, emit)

        marathon, tracker = connection.marathon, DeploymentTracker(connection, emit, self.options)
        ids_to_destroy = [change.id for change in plan.changes]
        if len(plan.targets) > 1:
            groups = [target.id for target in plan.targets] if self.are_groups else []
            force = self.force or are_locked_only_by_first_start(marathon, ids_to_destroy, among=ids_to_destroy)
            if try_to_destroy_together(tracker, plan.changes, groups, force=force):
                return tracker.conclude()

        for target in plan.targets:
            ids = [spec["id"] for spec in target.contents]
            force = self.force or are_locked_only_by_first_start(marathon, ids, among=ids_to_destroy)
            if self.are_groups:
                deployment = marathon.destroy_group(target.id, force=force)
            else:
                deployment = specs.destroy(marathon, target.contents[0], force=force)
            tracker.follow(ids, deployment, f"destroy {target.id}", Reached.DESTROYED)
        return tracker.conclude()

    def _fetch_targets(
        self, connection: ClusterConnection, ids: Sequence[str], jobs: GroupJobs
    ) -> tuple[DestroyTarget, ...]:
        """Return the apps, pods or groups with these ids. Raises NotFound."""
        if self.are_groups:
            return tuple(target for id in ids if (target := self._fetch_group(connection, id, jobs)))

        definitions = specs.fetch_definitions(connection.marathon, ids)
        # For an unknown id, `find_app_or_pod` raises an error that suggests similar ids.
        return tuple(
            DestroyTarget(id=id, contents=(definitions.get(id) or find_app_or_pod(connection, id).spec,)) for id in ids
        )

    def _fetch_group(self, connection: ClusterConnection, id: str, jobs: GroupJobs) -> DestroyTarget | None:
        """Return the group `id` with its definitions, or None for a group that has only jobs to destroy.

        Marathon does not know a group that has only jobs, for example because an earlier command has left them.
        """
        try:
            members = list_group_members(connection.marathon.group(id))
        except NotFound as error:
            job_ids = [job.id for job in jobs.found if is_below(id, job_path(job.id))]
            if not job_ids:
                raise
            if jobs.destroys:
                return None
            what = f"{id} has no apps or pods, only jobs: {', '.join(job_ids)}"
            raise NotFound(what, where=error.where, fix="add --with-jobs to destroy them") from None
        return DestroyTarget(id=id, contents=tuple(member.body for member in members if not member.is_group))
