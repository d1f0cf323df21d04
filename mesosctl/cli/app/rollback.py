"""Defines `mesosctl app rollback`, which returns to an earlier version, and `app cancel`, which undoes a deployment.

The work is done in `apps/operations/rollback.py`. This module only parses arguments, and has a *view* class for each
command that prints the plan and the result. If a view's `show_change` returns True, the base class also prints the
consequences that Marathon predicts for the change.
"""

from collections.abc import Callable

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.events import AppsOutcome
from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.apps.operations.rollback import AppRollbackPlan, CancelDeployment, CancelPlan, RollBackApp
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.cli.app.options import deployment_options, force_option, release_options
from mesosctl.cli.common import ignored_yes_option, yes_option
from mesosctl.cli.connection import id_argument
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output.apps import AppsView, will
from mesosctl.cli.output.diffs import show_diff
from mesosctl.cli.output.times import format_ago
from mesosctl.cli.output.verdict import accept_mistake_option, show_consequences
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode
from mesosctl.support.text import plural

_EFFECTS_OF_CANCELLING = {
    ChangeKind.ROLLBACK: "be rolled back{target}, and keep its old instances that still run",
    ChangeKind.CANCEL: "keep the new definition; old instances will run until they exit or are restarted",
    ChangeKind.DESTROY: "be destroyed, because this deployment created it",
}
"""For each kind of change, the end of the sentence "APP will …"."""


@click.command(short_help="Roll an app back to its previous version.")
@with_output_document("app rollback")
@id_argument
@click.option(
    "--to",
    metavar="VERSION",
    help="The version to return to, as `app history` lists it. A part of it is enough if no other version contains "
    "that part.",
)
@accept_mistake_option
@force_option
@release_options
@ignored_yes_option
def rollback(
    id: str,
    to: str | None,
    accepted: tuple[str, ...],
    force: bool,
    dry_run: bool,
    options: WaitOptions,
    quiet: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Roll an app back to its previous version.

    The app or pod keeps its current number of instances. If it is being deployed, the rollback replaces that
    deployment. If it is being rolled back already, the command follows that rollback. It watches the new instances as
    `app apply` does.

    Scaling and restarting do not count as versions. Nor does a deployment that never finished, or that failed and was
    undone. To choose a version yourself, look it up with `mesosctl app history` and pass it to --to.

    \b
    Example:
      mesosctl app rollback web
    """
    operation = RollBackApp(name=id, to=to, options=options, force=force, accepted=accepted)
    return perform_on_marathon(operation, AppRollbackView(quiet=quiet), connection, dry_run=dry_run, quiet=quiet)


class AppRollbackView(AppsView[AppRollbackPlan]):
    def show_change(self, plan: AppRollbackPlan, change: SpecChange, *, dry_run: bool) -> bool:
        """Print the version that the app returns to, the diff and the consequences."""
        if plan.running:
            echo(f"{change.id} is already being rolled back to version {plan.version}", escape=True)
            return False
        if not plan.pending:
            echo(f"{change.id} already has the definition of version {plan.version}", escape=True)
            return False
        echo(
            f"{change.id} {will(dry_run)} be rolled back to version {plan.version}{format_ago(plan.version)}:",
            escape=True,
        )
        # Skip the two lines of the diff's header. A real run shows only the changed lines, without their context.
        show_diff(line for line in change.make_diff()[2:] if dry_run or line[0] in "+-")
        if not change.fields:
            echo("  it will run the image that its tag had then")

        condition = ", unless still running that version" if plan.deployment_id_to_cancel else ""
        show_consequences(plan.verdict, change.id, dry_run=dry_run, restart_condition=condition)
        return False

    def build_app_fields(self, plan: AppRollbackPlan, change: SpecChange) -> Fields:
        return {"version": plan.version}


@click.command(short_help="Cancel a deployment, and roll back its changes.")
@with_output_document("app cancel")
@id_argument
@click.option(
    "--keep", is_flag=True, help="Do not roll back. Keep the new definition, and the old instances still needed."
)
@yes_option
@deployment_options
def cancel(
    id: str, keep: bool, yes: bool, dry_run: bool, options: WaitOptions, quiet: bool, connection: ClusterConnection
) -> ExitCode:
    """Cancel a deployment, and roll back its changes.

    ID is the id of an app, a pod or a deployment. Old instances that are still running are kept. Apps that the
    deployment created are destroyed, unless they have persistent volumes.

    The command asks for confirmation if it would destroy an app, or if the deployment also changes other apps.

    \b
    Example:
      mesosctl app cancel web
    """
    operation = CancelDeployment(name=id, keeps_changes=keep, options=options)
    view = CancelView(quiet=quiet, suggest=connection.format_command)
    return perform_on_marathon(operation, view, connection, dry_run=dry_run, yes=yes, quiet=quiet)


class CancelView(AppsView[CancelPlan]):
    """Prints the plan and the result of `app cancel`.

    `suggest` turns a subcommand such as `rollback /web` into a complete command line that a message can recommend.
    """

    def __init__(self, *, quiet: bool, suggest: Callable[[str], str]) -> None:
        super().__init__(quiet=quiet)
        self._suggest = suggest

    def show_plan(self, plan: CancelPlan, *, dry_run: bool) -> None:
        if not plan.deployment:
            self.show_unless_quiet(
                f"{plan.id} is not being deployed; to undo its last change: {self._suggest(f'rollback {plan.id}')}"
            )
        super().show_plan(plan, dry_run=dry_run)

    def show_change(self, plan: CancelPlan, change: SpecChange, *, dry_run: bool) -> bool:
        version, count = plan.targets.get(change.id, ("", 0))
        target = f" to version {version} with {plural(count, 'instance')}" if version else ""
        echo(f"{change.id} {will(dry_run)} {_EFFECTS_OF_CANCELLING[change.kind].format(target=target)}", escape=True)
        return False

    def show_outcome(self, plan: CancelPlan, outcome: AppsOutcome) -> None:
        if plan.deployment and plan.keeps_changes:
            self.show_unless_quiet(f"✔ the deployment {plan.deployment} is cancelled", "green")
