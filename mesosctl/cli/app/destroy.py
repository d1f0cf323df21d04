"""Defines `mesosctl app destroy`, which stops apps, pods or whole groups, and deletes their definitions.

This module only parses arguments and prints the plan. The work is done in `apps/operations/destroy.py`.
"""

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.destroy import DestroyApps, DestroyPlan
from mesosctl.apps.operations.events import AppEvent
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.cli.app.options import deployment_options, force_option
from mesosctl.cli.common import yes_option
from mesosctl.cli.connection import complete_id
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output.apps import AppsView, will
from mesosctl.cli.output.jobs import GroupJobsReport
from mesosctl.cli.output.verdict import show_consequences
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode


@click.command(short_help="Stop apps and delete their definitions.")
@with_output_document("app destroy")
@click.argument("ids", metavar="ID...", nargs=-1, required=True, shell_complete=complete_id)
@click.option("-g", "--group", is_flag=True, help="Treat each ID as a group, and destroy all apps and pods in it.")
@click.option("--with-jobs", is_flag=True, help="With --group, also destroy the group's jobs, and stop their runs.")
@yes_option
@force_option
@deployment_options
def destroy(
    ids: tuple[str, ...],
    group: bool,
    with_jobs: bool,
    yes: bool,
    force: bool,
    dry_run: bool,
    options: WaitOptions,
    quiet: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Stop apps and delete their definitions.

    The command first lists the tasks and persistent volumes of the apps or pods. If the inventory sets
    `volume_retention`, the volumes are moved to the trash, and `mesosctl volume restore` can bring them back.

    To stop an app but keep its definition, use `mesosctl app scale ID 0`.

    `mesosctl app remove` is another name for this command.

    \b
    Examples:
      mesosctl app destroy web
      mesosctl app destroy --group /shop --with-jobs
    """
    operation = DestroyApps(names=ids, are_groups=group, with_jobs=with_jobs, options=options, force=force)
    return perform_on_marathon(operation, DestroyView(quiet=quiet), connection, dry_run=dry_run, yes=yes, quiet=quiet)


class DestroyView(AppsView[DestroyPlan]):
    """Prints the plan of `app destroy`, and adds the groups and their jobs to the JSON or YAML output."""

    def __init__(self, *, quiet: bool) -> None:
        super().__init__(quiet=quiet)
        self._jobs = GroupJobsReport(quiet=quiet)

    def show_plan(self, plan: DestroyPlan, *, dry_run: bool) -> None:
        super().show_plan(plan, dry_run=dry_run)
        if not plan.verdict.refusals:
            self._jobs.show_plan(plan.jobs, dry_run=dry_run)

    def show_event(self, event: AppEvent) -> None:
        self._jobs.show_event(event)
        super().show_event(event)

    def show_changes(self, plan: DestroyPlan, *, dry_run: bool) -> None:
        """Print each app and pod that will be destroyed, and the consequences that Marathon predicts (`plan.verdict`).

        If the user destroys groups that contain no app or pod, print the groups instead.
        """
        if dry_run or not self.quiet:
            app_ids = [change.id for change in plan.changes]
            for id in app_ids or [target.id for target in plan.targets]:
                echo(f"{id} {will(dry_run)} be destroyed", escape=True)
                show_consequences(plan.verdict, id, dry_run=dry_run)

    def build_command_fields(self, plan: DestroyPlan) -> Fields:
        jobs = {"jobs": self._jobs.list_changes(), "remaining_jobs": plan.jobs.remaining_ids} if plan.groups else {}
        return {"groups": list(plan.groups), **jobs}
