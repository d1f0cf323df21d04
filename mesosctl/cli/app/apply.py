"""Defines `mesosctl app apply`, which makes Marathon's apps, pods, groups and jobs match the user's files.

If the new versions do not work, the change is rolled back. The work is done in `apps/operations/apply.py`.
"""

import click

from mesosctl.apps.definitions.variables import Variables
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.apply import ApplyApps, ApplyPlan, read_definitions_to_apply
from mesosctl.apps.operations.events import AppEvent, AppsOutcome
from mesosctl.apps.operations.jobs import JobApplied
from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.apps.operations.release_plan import GroupChange
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.cli.app.options import F_BEFORE_FILE_KEY, CommandWithFiles, force_option, release_options, rollback_option
from mesosctl.cli.common import var_option, yes_option
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output.apps import AppsView, will
from mesosctl.cli.output.diffs import show_diff
from mesosctl.cli.output.jobs import ApplyJobsView, GroupJobsReport
from mesosctl.cli.output.verdict import accept_mistake_option, build_findings_document
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode
lazy from mesosctl.cli.questions import is_attended


@click.command(cls=CommandWithFiles, short_help="Create or update apps from files, and roll back on failure.")
@with_output_document("app apply")
@click.argument("files", metavar="FILE...", nargs=-1, required=True, type=click.Path(allow_dash=True))
@var_option
@rollback_option
@click.option(
    "--prune",
    is_flag=True,
    help="Afterwards, destroy the apps and pods that are in the files' groups but not in the files.",
)
@click.option("--with-jobs", is_flag=True, help="With --prune, also destroy such jobs, and stop their runs.")
@click.option(
    "-g",
    "--group",
    "groups",
    metavar="GROUP",
    multiple=True,
    help="With --prune, prune this group instead of the groups that the files define. Repeatable.",
)
@accept_mistake_option
@yes_option
@force_option
@release_options
def apply(
    files: tuple[str, ...],
    file_variables: Variables,
    rollback: bool,
    prune: bool,
    with_jobs: bool,
    groups: tuple[str, ...],
    accepted: tuple[str, ...],
    yes: bool,
    force: bool,
    dry_run: bool,
    options: WaitOptions,
    quiet: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Create or update apps from files, and roll back on failure.

    This is the usual way to deploy. Each FILE is a JSON or YAML file with apps, pods, groups or jobs, a directory of
    such files, or - for standard input.

    The command first has Marathon check the definitions, shows the result, and refuses probable mistakes. Apps that
    already match their definition are left alone. A field that the file omits is reset to its default, except that the
    number of instances is kept.

    If the new instances keep crashing, stay unhealthy, fit on no host or cannot be reached through the ingress, the
    command stops early, prints the reason and rolls back. A rollback never gives up a persistent volume.

    `-f` means --force. In a terminal, `-f FILE` asks before it replaces a deployment in progress.

    \b
    Examples:
      mesosctl app apply web.yaml
      mesosctl app apply apps/ --dry-run
      mesosctl app apply apps/ --var ENV=staging --var TAG=1.10
    """
    definitions, jobs = read_definitions_to_apply(files, file_variables)
    operation = ApplyApps(
        definitions=definitions,
        jobs=jobs,
        options=options,
        rolls_back=rollback,
        prunes=prune,
        prunes_jobs=with_jobs,
        pruned_groups=groups,
        force=force,
        # Scripts rely on `-f FILE` to force without a question.
        confirms_force=click.get_current_context().meta.get(F_BEFORE_FILE_KEY, False) and is_attended(),
        accepted=accepted,
    )
    return perform_on_marathon(operation, ApplyView(quiet=quiet), connection, dry_run=dry_run, yes=yes, quiet=quiet)


class ApplyView(AppsView[ApplyPlan]):
    """Prints the plan and the progress of `app apply`. An inner `ApplyJobsView` prints the parts about jobs."""

    def __init__(self, *, quiet: bool) -> None:
        super().__init__(quiet=quiet)
        self._jobs = ApplyJobsView(quiet=quiet)
        self._obsolete_jobs = GroupJobsReport(quiet=quiet)

    def show_plan(self, plan: ApplyPlan, *, dry_run: bool) -> None:
        super().show_plan(plan, dry_run=dry_run)
        if plan.jobs:
            self._jobs.show_plan(plan.jobs, dry_run=dry_run)
        self._obsolete_jobs.show_plan(plan.obsolete_jobs, dry_run=dry_run)

    def show_event(self, event: AppEvent) -> None:
        if isinstance(event, JobApplied):
            self._jobs.receive_event(event)
        self._obsolete_jobs.show_event(event)
        super().show_event(event)

    def document(self, plan: ApplyPlan | None, outcome: AppsOutcome | None) -> Fields:
        """Return the fields for --output.

        The base class supplies the fields about apps. If the files also define jobs, this method adds the field `jobs`,
        and extends `findings` with Marathon's findings about the jobs. `--prune` adds `jobs` and `remaining_jobs`.
        """
        document = super().document(plan, outcome)
        if plan is None:
            return document

        if plan.jobs:
            document["findings"] = [*build_findings_document(plan.verdict), *build_findings_document(plan.jobs.verdict)]
        if plan.jobs or plan.pruned_groups:
            document["jobs"] = [*self._jobs.list_changes(plan.jobs), *self._obsolete_jobs.list_changes()]
        if plan.pruned_groups:
            document["remaining_jobs"] = plan.obsolete_jobs.remaining_ids
        return document

    def show_changes(self, plan: ApplyPlan, *, dry_run: bool) -> None:
        """Print what happens to each group, app and pod. Also say so if `--prune` has found nothing to destroy."""
        for group in plan.groups:
            echo(f"the group {group.id} {will(dry_run)} {_describe_group_change(group)}", escape=True)
        super().show_changes(plan, dry_run=dry_run)
        if plan.pruned_groups and not (plan.select_changes(ChangeKind.DESTROY) or plan.obsolete_jobs.removals):
            echo(f"Pruning {', '.join(plan.pruned_groups)}: nothing to destroy", escape=True)

    def show_change(self, plan: ApplyPlan, change: SpecChange, *, dry_run: bool) -> bool:
        """Print what happens to one app or pod, with a diff in a dry run."""
        subject = f"{change.id} {will(dry_run)} be"
        match change.kind:
            case ChangeKind.CREATE:
                echo(f"{subject} created", escape=True)
            case ChangeKind.NONE:
                echo(f"{change.id} is unchanged", escape=True)
            case ChangeKind.DESTROY:
                echo(f"{subject} destroyed, because it is not in the files", escape=True, colour="red")
            case ChangeKind.SCALE:
                echo(f"{subject} scaled: {change.instances_before} → {change.instances_after} instances", escape=True)
            case _:
                echo(f"{subject} updated: {', '.join(change.fields)}", escape=True)
                # The first two lines of the diff are its header.
                show_diff(change.make_diff()[2:] if dry_run else ())

        if change.resumes:
            echo(f"  it was stopped when its first release failed, and {will(dry_run)} be started again", escape=True)
        return True

    def build_command_fields(self, plan: ApplyPlan) -> Fields:
        return {"groups": [group.id for group in plan.groups]}

    def build_app_fields(self, plan: ApplyPlan, change: SpecChange) -> Fields:
        return {"old_secrets": list(plan.old_secrets.get(change.id, ()))}


def _describe_group_change(group: GroupChange) -> str:
    """Return the end of the sentence "the group ID will …"."""
    if group.after or group.before:
        return f"depend on {', '.join(group.after) or 'nothing'}"
    return "be created"
