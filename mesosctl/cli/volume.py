"""`mesosctl volume list`, `restore` and `purge`: persistent volumes, and the agents' trash."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import RunOptions, dry_run_option, limit_option, run_options_without, table, yes_option
from mesosctl.cli.connection import connection_options, host_session
from mesosctl.cli.holdings import deleted, described, holdings_document, span, used, volume_document, volume_line
from mesosctl.errors import ExitCode, UsageError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.lookup import absolute
from mesosctl.inspection.apps.volumes import volumes_of
from mesosctl.operations.volumes import PurgePlan, PurgeVolumes, RestoreVolume, VolumeRestoration, require_reports
from mesosctl.text import plural

if TYPE_CHECKING:
    from mesosctl.clients.trash import StoredVolume

host_options = run_options_without("timeout", "step_timeout", "output")


@click.group(short_help="List persistent volumes, and restore or purge destroyed ones.")
def volume() -> None:
    """List persistent volumes, and restore or purge destroyed ones.

    With `volume_retention` in the inventory, agents keep the volumes of destroyed apps in a trash for that long.
    """


@volume.command("list")
@outcome.documented("volume list")
@click.argument("app", required=False)
@limit_option
@connection_options
def list_(app: str | None, limit: tuple[str, ...], connection: ClusterConnection) -> ExitCode:
    """List the live and trashed volumes of all apps and pods, or of APP."""
    session = host_session(connection, RunOptions(limit=limit), needs_ssh=False)
    holdings = volumes_of(connection, session.limit.hosts, app)
    outcome.note(cluster=session.cluster.name, **holdings_document(holdings))
    if rows := [_row(each) for agent in holdings for each in (*agent.volumes, *agent.trash)]:
        table([("HOST", "APP", "VOLUME", "STATE", "ID", "USED", "SIZE", "AGE", "PATH"), *rows])
    require_reports(holdings)
    if not rows:
        click.echo(f"{absolute(app)} has no persistent volumes" if app else "There are no persistent volumes")
    return ExitCode.OK


def _row(volume: StoredVolume) -> tuple[str, ...]:
    now = time.time()
    if volume.expires:
        state = f"{'waiting for its app' if volume.claim else 'trashed'}, {span(volume.expires - now)} left"
    else:
        state = "in use" if volume.used_by else "live"
    names = (volume.host, volume.app or "-", volume.container_path or "-")
    age = span(now - volume.since) if volume.since else "?"
    return (*names, state, volume.entry or "-", used(volume), f"{volume.megabytes:.0f} MB", age, volume.path)


@volume.command(short_help="Put the data of a destroyed volume back into an app's volume.")
@outcome.documented("volume restore")
@click.argument("name", metavar="ID|APP")
@click.option("--to", default="", metavar="APP", help="Another app or pod, or the persistence id of a volume.")
@click.option("--replace", is_flag=True, help="Restore even if the volume is not empty; its contents go to the trash.")
@click.option("--next", "next_volume", is_flag=True, help="Use the app's next volume, even if it already has volumes.")
@dry_run_option
@yes_option
@host_options
@connection_options
def restore(
    name: str,
    to: str,
    replace: bool,
    next_volume: bool,
    dry_run: bool,
    yes: bool,
    options: RunOptions,
    connection: ClusterConnection,
) -> ExitCode:
    """Put the data of a destroyed volume back into an app's volume.

    Pass an ID from `mesosctl volume list`, or an APP that has one volume in the trash. Data stay on their host. If the
    app has no volume, its next one on that host starts with the data. If it has one, its task must be stopped.
    """

    def show(plan: VolumeRestoration) -> None:
        into = plan.volume and volume_document(plan.volume)
        outcome.note(volumes=[volume_document(plan.entry)], into=into, claim=plan.claim or None)
        owner = plan.app or plan.claim
        if plan.volume:
            click.echo(f"  {described(plan.entry)} will be moved to\n    {plan.volume.path}")
            if not plan.volume.empty:
                click.echo(f"  the current contents of that volume ({used(plan.volume)}) will go to the trash")
        elif plan.pending:
            click.echo(f"  {described(plan.entry)} will become the next volume of {owner} on that disk")
        for entry in plan.unclaimed:
            click.echo(f"  {described(entry)} will no longer wait for it, and will stay in the trash")

    session = host_session(connection, options, needs_ssh=False)
    outcome.note(cluster=session.cluster.name)
    operation = RestoreVolume(name=name, to=to, replace=replace, next_volume=next_volume)
    plan = session.perform(operation, yes=yes, dry_run=dry_run, show=show).plan
    if dry_run and plan.pending:
        return ExitCode.CHANGES_PENDING
    if plan.volume:
        click.echo("The data have been restored." + f" Next: mesosctl app scale {plan.app} N" * bool(plan.app))
    else:
        where = f", with {plan.constraint} so that it starts there" if plan.constraint else ""
        click.echo(f"The data are waiting on {plan.entry.host}. Next: run {plan.app or 'the framework'}{where}")
    return ExitCode.OK


@volume.command(short_help="Permanently delete volumes in the trash.")
@outcome.documented("volume purge")
@click.argument("names", metavar="[ID|APP]...", nargs=-1)
@click.option("--all", "everything", is_flag=True, help="Empty the trash of all agents, or of those in --limit.")
@dry_run_option
@yes_option
@host_options
@connection_options
def purge(
    names: tuple[str, ...],
    everything: bool,
    dry_run: bool,
    yes: bool,
    options: RunOptions,
    connection: ClusterConnection,
) -> ExitCode:
    """Permanently delete volumes in the trash: by their ID in `mesosctl volume list`, or all those of an APP.

    Live volumes are never touched.
    """

    def show(plan: PurgePlan) -> None:
        outcome.note(volumes=[volume_document(each) for each in plan.entries])
        for entry in plan.entries:
            click.echo(volume_line(entry, deleted()))

    if bool(names) == everything:
        raise UsageError("specify either the volumes to purge, or --all", fix="mesosctl volume list shows the trash")
    session = host_session(connection, options, needs_ssh=False)
    outcome.note(cluster=session.cluster.name)
    plan = session.perform(PurgeVolumes(names), yes=yes, dry_run=dry_run, show=show).plan
    if dry_run and plan.pending:
        return ExitCode.CHANGES_PENDING
    click.echo(f"Purged {plural(len(plan.entries), 'volume')}" if plan.pending else "The trash is empty")
    return ExitCode.OK
