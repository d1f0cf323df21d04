"""`mesosctl recover without-backup`."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import click

from mesosctl.cli import outcome
from mesosctl.cli.backup.files import show
from mesosctl.cli.common import RunOptions, dry_run_option, inventory_only_option, run_options_without, yes_option
from mesosctl.cli.output.orphaned_workloads import note_ending, ownerless_lines, task_lines
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.operations.recovery.without_backup import FreshStart, WithoutBackup


@click.command(short_help="Continue without a backup after ZooKeeper has lost its data.")
@outcome.documented("recover without-backup")
@inventory_only_option
@click.option("--end-tasks", is_flag=True, help="Also kill the tasks of the previous Marathon. Their volumes are kept.")
@dry_run_option
@yes_option
@run_options_without("limit", "output")
def without_backup(inventory: Path, end_tasks: bool, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Continue without a backup after ZooKeeper has lost its data. If you have one, use `mesosctl restore`.

    Starts the cluster with a Marathon that has no apps. The old tasks keep running, unmanaged, and their volumes
    stay. Run the apps again, copy the volumes' data, then call this with --end-tasks.
    """
    session = Session(inventory, options)
    outcome.note(cluster=session.cluster.name)
    session.expect_question(answered=yes or dry_run)

    def show_plan(plan: FreshStart) -> None:
        note_ending(plan.tasks if end_tasks else ())
        state = "will start afresh" if plan.restarts else "has already started afresh"
        show(f"{session.cluster.name} {state}:", _lines(plan, end_tasks=end_tasks))

    plan = session.perform(WithoutBackup(end_tasks), yes=yes, dry_run=dry_run, show=show_plan).plan
    if dry_run and plan.pending:
        return ExitCode.CHANGES_PENDING
    if plan.tasks and not end_tasks:
        click.echo("\nNext: mesosctl app run FILE for each app, then mesosctl recover without-backup --end-tasks")
    else:
        click.echo("\nNext: mesosctl status")
    return ExitCode.OK


def _lines(plan: FreshStart, *, end_tasks: bool) -> Iterator[str]:
    if plan.restarts:
        yield "the previous apps, pods, quotas, weights and drains will be forgotten"
        yield "Marathon, masters and agents will restart"
    yield from task_lines(plan.tasks, click.style("will end", fg="red") if end_tasks else "will keep running unmanaged")
    if not plan.tasks:
        yield "the previous Marathon has no running tasks"
    yield from ownerless_lines(plan.volumes)
