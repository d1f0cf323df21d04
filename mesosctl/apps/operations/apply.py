"""Implements `mesosctl app apply`, which makes Marathon's apps, pods, groups and jobs match the user's files.

The command deploys the changed apps and pods together as one "release", and rolls the release back if it fails. Then
the command stores the jobs. With `--prune`, it finally destroys the apps and pods that the files no longer define, but
only within the given groups. With `--with-jobs`, it destroys such jobs too.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from mesosctl.apps.definitions.files import Definition, read_all, with_own_id
from mesosctl.apps.definitions.jobs import split_jobs
from mesosctl.apps.definitions.variables import NO_VARIABLES, Variables
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.admission import require_versions
from mesosctl.apps.operations.base import MarathonOperation
from mesosctl.apps.operations.docker_refusal import find_docker_refusal
from mesosctl.apps.operations.events import AppEvent, AppsOutcome, EmitAppEvent, Reached
from mesosctl.apps.operations.job_groups import GroupJobs, destroy_group_jobs, find_group_jobs
from mesosctl.apps.operations.jobs import ApplyJobs, JobsPlan
from mesosctl.apps.operations.plans import ChangeKind, SpecChange, compare_specs, find_losses
from mesosctl.apps.operations.release import AppsRelease
from mesosctl.apps.operations.release_plan import DesiredTree, ReleasePlan, complete_plan, is_below, plan_creation
from mesosctl.apps.operations.tracking import DeploymentTracker, WaitOptions
from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.probe_app import is_probe_app
from mesosctl.errors import UsageError
from mesosctl.shared.marathon_model import make_absolute
from mesosctl.support.frozen import frozen
lazy from mesosctl.apps.inspection.diff import list_differences
lazy from mesosctl.apps.inspection.kept_volumes import add_kept_volumes_to_file, describe_volumes_added_to_file
lazy from mesosctl.apps.operations.bulk_removal import try_to_destroy_together


@frozen(kw_only=True)
class ApplyPlan(ReleasePlan):
    pruned_groups: tuple[str, ...] = ()
    jobs: JobsPlan | None = None
    """The plan for the jobs, or None if the files define no job.

    Jobs are stored only after the release has succeeded, because they often need the release's apps.
    """
    obsolete_jobs: GroupJobs = GroupJobs()
    """The jobs that are in the pruned groups, but not in the files."""


def read_definitions_to_apply(
    files: Sequence[str], variables: Variables = NO_VARIABLES
) -> tuple[list[Definition], list[Definition]]:
    """Read files and folders, and return two lists: first the apps, pods and groups, then the jobs.

    Raise UsageError if a file is not valid, or a definition has no id.
    """
    others, jobs = split_jobs(read_all(files, variables))
    return list(map(with_own_id, others)), jobs


@dataclass(frozen=True, kw_only=True)
class ApplyApps(MarathonOperation[ApplyPlan, AppEvent, AppsOutcome]):
    """The operation behind `app apply`."""

    definitions: Sequence[Definition]
    jobs: Sequence[Definition] = ()
    options: WaitOptions
    rolls_back: bool = True
    prunes: bool = False
    prunes_jobs: bool = False
    pruned_groups: Sequence[str] = ()
    """The values of `--group`. If there are no values, `--prune` applies to the groups that the files define."""
    force: bool = False
    confirms_force: bool = False
    """Whether the user is asked before `force` replaces a deployment in progress."""
    accepted: Sequence[str] = ()
    """The codes given to `--accept`."""

    def plan(self, connection: ClusterConnection) -> ApplyPlan:
        """Compare the files with Marathon's definitions, and return what to create, update and destroy."""
        groups_to_prune = self._find_groups_to_prune()
        tree = DesiredTree(connection.marathon, self.definitions, self.accepted)
        desired = [
            _plan_replacement(tree.present[id].body, definition) if id in tree.present else plan_creation(definition)
            for id, definition in tree.specs.items()
        ]

        pruned: list[SpecChange] = []
        for id, definition in sorted(tree.present.items()):
            is_obsolete = not (definition.is_group or id in tree.specs or is_probe_app(definition.body))
            if is_obsolete and any(is_below(id, group) for group in groups_to_prune):
                pruned.append(SpecChange(id=id, kind=ChangeKind.DESTROY, before=definition.body))

        changes = tuple(replace(change, based_on=tree.versions.get(change.id, "")) for change in (*desired, *pruned))
        plan = ApplyPlan(changes=changes, groups=tuple(tree.find_group_changes()), pruned_groups=tuple(groups_to_prune))
        plan = complete_plan(
            plan,
            tree,
            connection,
            command="app apply",
            force=self.force,
            accepted=self.accepted,
            changes_to_validate=desired,
        )
        plan = replace(plan, warnings=(*plan.warnings, *_describe_kept_volumes(tree)))

        if self.jobs and not plan.refusal:
            jobs = self._make_jobs_operation().plan(connection)
            plan = replace(plan, jobs=jobs, pending=plan.pending or jobs.pending, refusal=jobs.refusal)

        if refusal := plan.refusal or find_docker_refusal(connection, (change.after for change in plan.released)):
            return replace(plan, refusal=refusal)

        plan = self._plan_pruning(plan, connection)
        if self.confirms_force and plan.replaced:
            action = plan.question.removesuffix("?") or "Apply this"
            return replace(plan, question=f"{action}, and replace the deployment in progress?")
        return plan

    def apply(self, plan: ApplyPlan, connection: ClusterConnection, emit: EmitAppEvent) -> AppsOutcome:
        """Deploy the release, store the jobs, and then destroy what is pruned."""
        if plan.question:
            require_versions(connection.marathon, plan.based_on)

        release = AppsRelease(
            plan, connection, emit, self.options, title="apply", force=self.force, rolls_back=self.rolls_back
        )
        release.deploy()
        if self.options.wait:
            release.await_unchanged(Reached.READY)
        else:
            release.announce_unfinished()

        if plan.jobs:
            self._make_jobs_operation().apply(plan.jobs, connection, emit)
        destroy_group_jobs(connection, plan.obsolete_jobs, emit)
        self._prune(plan.select_changes(ChangeKind.DESTROY), release.tracker)
        return release.tracker.conclude()

    def _prune(self, changes: Sequence[SpecChange], tracker: DeploymentTracker) -> None:
        """Destroy the obsolete apps and pods that still exist, and wait until they are gone."""
        if len(changes) > 1 and try_to_destroy_together(tracker, changes, force=self.force):
            return

        for change in changes:
            with suppress(NotFound):
                deployment = specs.destroy(tracker.connection.marathon, change.before, force=self.force)
                tracker.follow([change.id], deployment, f"destroy {change.id}", Reached.DESTROYED)

    def _plan_pruning(self, plan: ApplyPlan, connection: ClusterConnection) -> ApplyPlan:
        """Return the plan with the obsolete jobs, the data that pruning loses, and the question for the user."""
        defined_ids = {job.id for job in self.jobs}
        jobs = find_group_jobs(
            connection, plan.pruned_groups, destroys=self.prunes_jobs, kept_ids=defined_ids, keeps_temporary=True
        )
        plan = replace(plan, obsolete_jobs=jobs)

        app_ids = [change.id for change in plan.select_changes(ChangeKind.DESTROY)]
        if app_ids:
            pruned_specs = specs.fetch_definitions(connection.marathon, app_ids).values()
            plan = replace(plan, losses=find_losses(connection, pruned_specs))
        if names := [*app_ids, *(f"the job {job.id}" for job in jobs.removals)]:
            plan = replace(plan, pending=True, question=f"Apply this, and destroy {', '.join(names)}?")
        return plan

    def _make_jobs_operation(self) -> ApplyJobs:
        return ApplyJobs(definitions=self.jobs, accepted=self.accepted, command="app apply")

    def _find_groups_to_prune(self) -> list[str]:
        """Return the groups in which `--prune` may destroy apps.

        These are the groups given with `--group`, or by default the groups that the files define. Raises UsageError if
        there is no group to prune. Also raises if the files define nothing inside one of the groups, because the user
        has then probably given the wrong files.
        """
        if self.pruned_groups and not self.prunes:
            raise UsageError("--group sets the scope of --prune", fix="add --prune")
        if self.prunes_jobs and not self.prunes:
            raise UsageError("--with-jobs extends --prune to jobs", fix="add --prune")
        if not self.prunes:
            return []
        if not self.options.wait:
            raise UsageError(
                "--prune and --no-wait cannot be combined: apps are destroyed only after the release works"
            )

        defined = [definition.id for definition in self.definitions if definition.is_group and definition.id != "/"]
        scope = list(dict.fromkeys(make_absolute(group) for group in self.pruned_groups or defined))
        if not scope:
            raise UsageError("--prune needs a scope, but the files define no group", fix="add --group GROUP")

        ids = [member.id for definition in self.definitions for member in definition.members]
        for group in scope:
            if group not in defined and not any(is_below(id, group) for id in ids):
                raise UsageError(
                    f"the files define nothing in {group}, so --prune would destroy all of it",
                    fix=f"if you mean that: mesosctl app destroy --group {group}",
                )
        return scope


def _plan_replacement(before: Spec, definition: Definition) -> SpecChange:
    """Return the change that turns the stored definition `before` into the `definition` from a file.

    The change is an update, a change of only the instance count, or no change at all.
    """
    from_file = specs.build_replacement(before, definition.body)
    # The stored app may have volumes that its file lacks. That happens after a failed release has added a volume,
    # because a rollback never removes or shrinks volumes. Keep such volumes.
    after = add_kept_volumes_to_file(from_file, before)
    # mesosctl adds labels of its own to apps. Leave those labels out of the comparison, because they are not changes by
    # the user.
    change = compare_specs(_strip_own_labels(before), _strip_own_labels(after), replaces_definition=True)

    kind = change.kind
    if kind is ChangeKind.UPDATE:
        with_old_count = specs.with_instances(change.after, specs.instances_of(before))
        has_other_count = with_old_count != change.after
        if has_other_count and not list_differences(with_old_count, change.before, replaces_definition=True):
            kind = ChangeKind.SCALE
    elif specs.is_suspended_by_rollback(before):
        # A rollback has scaled the app to zero, and has marked the app with a label. The comparison found no
        # difference, so the file asks for zero instances too. A request is still needed, to remove the label.
        kind = ChangeKind.SCALE

    # Any change of labels restarts the app. So leave mesosctl's own labels as they are, unless the app is updated
    # anyway.
    if kind is not ChangeKind.UPDATE and "labels" in from_file:
        after = {**after, "labels": from_file["labels"]}
    wants_zero_instances = specs.stated_instances(definition.body) == 0
    return replace(change, kind=kind, before=before, after=after, wants_zero_instances=wants_zero_instances)


def _describe_kept_volumes(tree: DesiredTree) -> Iterator[str]:
    """Yield a warning for each volume that an app keeps although its file omits or shrinks the volume."""
    for id, member in tree.specs.items():
        if id in tree.present:
            yield from describe_volumes_added_to_file(member.body, tree.present[id].body)


def _strip_own_labels(spec: Spec) -> Spec:
    return specs.without_labels(spec, *specs.OWN_LABELS)
