"""The command `mesosctl recover without-backup`, for a cluster whose ZooKeeper data are lost and have no backup.

`WithoutBackup` restarts the cluster with a Marathon that has no apps. The tasks that were started before the loss keep
running, but Marathon no longer manages them. The user can later run the command again with `--end-tasks` to stop those
tasks. This module only defines the command, and prints the plan and the next step.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.common import RunOptions, dry_run_option, inventory_only_option, run_options_without, yes_option
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.layout import show_list
from mesosctl.cli.output.orphaned_workloads import (
    build_ending_tasks_document,
    format_ownerless_volumes,
    format_task_counts,
)
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.operations.base import Outcome
from mesosctl.operations.recovery.without_backup import FreshStart, WithoutBackup


@click.command(short_help="Start afresh after ZooKeeper has lost its data.")
@with_output_document("recover without-backup")
@inventory_only_option
@click.option("--end-tasks", is_flag=True, help="Also kill the tasks of the previous Marathon. Their volumes are kept.")
@dry_run_option
@yes_option
@run_options_without("limit", "output")
def without_backup(inventory: Path, end_tasks: bool, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Start afresh after ZooKeeper has lost its data.

    Use this only if you have no backup. If you have one, use `mesosctl restore`.

    The command starts the cluster with a Marathon that has no apps. The old tasks keep running, although nothing
    manages them, and their volumes are kept. Deploy your apps again, and copy the data from the old volumes. Then run
    this command again with --end-tasks.
    """
    session = Session(inventory, options)
    return session.perform(WithoutBackup(end_tasks), FreshStartView(session, end_tasks), yes=yes, dry_run=dry_run)


@dataclass
class FreshStartView(ClusterView[FreshStart, Outcome]):
    """Shows the plan of restarting the cluster without its previous state, and the next step."""

    end_tasks: bool
    needs_operator = True

    def show_plan(self, plan: FreshStart, *, dry_run: bool) -> None:
        state = "will start afresh" if plan.restarts else "has already started afresh"
        show_list(f"{self.cluster.name} {state}:", _describe_fresh_start(plan, end_tasks=self.end_tasks))

    def show_result(self, plan: FreshStart, outcome: Outcome | None) -> None:
        """Print the command to run next, unless this was a dry run with pending changes."""
        if self.exit_code(plan, outcome) is ExitCode.CHANGES_PENDING:
            return
        if plan.tasks and not self.end_tasks:
            echo(
                "\nNext: mesosctl app run FILE for each app, then mesosctl recover without-backup --end-tasks",
                wrap=True,
            )
        else:
            echo("\nNext: mesosctl status", wrap=True)

    def document(self, plan: FreshStart | None, outcome: Outcome | None) -> Fields:
        return build_ending_tasks_document(plan.tasks if self.end_tasks else ()) if plan else {}


def _describe_fresh_start(plan: FreshStart, *, end_tasks: bool) -> Iterator[str]:
    """Yield the lines that say what is forgotten and restarted, and what happens to the old tasks and volumes."""
    if plan.restarts:
        yield "the previous apps, pods, quotas, weights and drains will be forgotten"
        yield "Marathon, masters and agents will restart"
    yield from format_task_counts(
        plan.tasks, click.style("will end", fg="red") if end_tasks else "will keep running unmanaged"
    )
    if not plan.tasks:
        yield "the previous Marathon has no running tasks"
    yield from format_ownerless_volumes(plan.volumes)
