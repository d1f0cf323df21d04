"""`mesosctl volume`: persistent volumes, their data as tar files, and the agents' trash."""

from __future__ import annotations

import sys
import time
from contextlib import nullcontext, redirect_stdout
from typing import TYPE_CHECKING, BinaryIO

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import (
    RunOptions,
    dry_run_option,
    limit_option,
    no_stop_option,
    run_options_without,
    table,
    treat_termination_as_interrupt,
    yes_option,
)
from mesosctl.cli.connection import connection_options, host_session
from mesosctl.cli.output.tasks_and_volumes import (
    byte_size,
    deleted,
    described,
    holdings_document,
    used,
    volume_document,
    volume_line,
)
from mesosctl.cli.output.transfer import meter
from mesosctl.errors import ExitCode, UsageError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.lookup import absolute
from mesosctl.inspection.apps.volumes import Spare, spares_among, volumes_of
from mesosctl.operations.storage.volumes import (
    PurgePlan,
    PurgeVolumes,
    RestoreVolume,
    VolumeRestoration,
    require_reports,
)
from mesosctl.support.text import duration, plural, printable

if TYPE_CHECKING:
    from mesosctl.clients.trash import StoredVolume
    from mesosctl.operations.storage.volume_transfer import ExportPlan, ImportPlan, Transferred

host_options = run_options_without("timeout", "step_timeout", "output")
volume_option = click.option("--volume", "name", default="", metavar="PATH", help="Which of an instance's volumes.")


@click.group(short_help="List, export and import persistent volumes, and restore destroyed ones.")
def volume() -> None:
    """List, export and import persistent volumes, and restore destroyed ones.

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
    spares = spares_among(connection, holdings)
    outcome.note(cluster=session.cluster.name, **holdings_document(holdings), spares=list(spares))
    volumes = [volume for agent in holdings for volume in (*agent.volumes, *agent.trash)]
    if volumes:
        rows = [_row(volume, spares.get(volume.id)) for volume in volumes]
        table([("HOST", "APP", "VOLUME", "STATE", "ID", "USED", "SIZE", "AGE", "PATH"), *rows])
    if spares:
        click.echo("A move is not finished. If its `remove` or `replace` has ended, run that again", err=True)
    if any(volume.is_over_size for volume in volumes):
        click.echo("! larger than its size, which is not a limit: it uses disk that other apps may reserve", err=True)
    require_reports(holdings)
    if not volumes:
        click.echo(f"{absolute(app)} has no persistent volumes" if app else "There are no persistent volumes")
    return ExitCode.OK


def _row(volume: StoredVolume, spare: Spare | None) -> tuple[str, ...]:
    now = time.time()
    if volume.expires:
        state = f"{'waiting for its app' if volume.claim else 'trashed'}, {duration(volume.expires - now)} left"
    elif spare:
        state = spare
    else:
        state = "in use" if volume.used_by else "live"
    names = (volume.host, volume.app or "-", volume.container_path or "-")
    age = duration(now - volume.since) if volume.since else "?"
    usage = f"{used(volume)}!" if volume.is_over_size else used(volume)
    return (*names, state, volume.entry or "-", usage, f"{volume.megabytes:.0f} MB", age, volume.path)


@volume.command(short_help="Save a volume as a tar file.")
@outcome.documented("volume export")
@click.argument("owner", metavar="APP|ID")
@click.argument("file", type=click.Path(dir_okay=False, allow_dash=True, readable=False))
@volume_option
@no_stop_option
@dry_run_option
@yes_option
@host_options
@connection_options
def export(
    owner: str,
    file: str,
    name: str,
    no_stop: bool,
    dry_run: bool,
    yes: bool,
    options: RunOptions,
    connection: ClusterConnection,
) -> ExitCode:
    """Save a volume as a tar FILE with a checksum; `-` is standard output.

    Name it by its app or pod, its persistence id, or its ID in the trash. Its instance is stopped during the export,
    and then returns to its previous state, whatever happens. Needs SSH to the volume's host.
    """
    from mesosctl.operations.storage.volume_file import TarTarget
    from mesosctl.operations.storage.volume_transfer import ExportVolume, VolumeChoice

    def show(plan: ExportPlan) -> None:
        outcome.note(volumes=[volume_document(plan.volume)], file=file, consistent=not plan.is_live)
        outcome.note(bytes=None, sha256=None)
        click.echo(f"  {described(plan.volume)} will be written to {target.name}")
        if plan.replaces:
            click.echo("  the existing file will be replaced")
        if plan.instance and not plan.instance.stopped:
            click.echo("  its instance will be stopped until that is done")
        if plan.is_live:
            click.echo("  its task will keep running, so the copy may be inconsistent")

    target = TarTarget("standard output", _binary_output()) if file == "-" else TarTarget(file)
    with redirect_stdout(sys.stderr) if target.stream else nullcontext():
        treat_termination_as_interrupt()
        session = host_session(connection, options)
        outcome.note(cluster=session.cluster.name)
        operation = ExportVolume(choice=VolumeChoice(owner, name), target=target, stops=not no_stop, meter=meter)
        exported = session.perform(operation, yes=yes, dry_run=dry_run, show=show).outcome
        if not exported:
            return ExitCode.CHANGES_PENDING
        click.echo(f"Exported {_noted(exported)}")
    return ExitCode.OK


def _binary_output() -> BinaryIO:
    if sys.stdout is sys.stderr:  # `outcome.documented` has taken it for the document
        raise UsageError("standard output cannot carry both the volume and a document", fix="give a file, or omit -o")
    if sys.stdout.isatty():
        raise UsageError("standard output is a terminal", fix="give a file, or use a pipe")
    return sys.stdout.buffer


def _noted(transferred: Transferred) -> str:
    """Put the result into the command's document, and describe it."""
    file = transferred.file
    outcome.note(volumes=[volume_document(transferred.volume)], bytes=file.size, sha256=file.sha256)
    return f"{byte_size(file.size)} (SHA-256 {file.sha256})"


@volume.command("import", short_help="Fill a volume from a tar file.")
@outcome.documented("volume import")
@click.argument("owner", metavar="APP|ID")
@click.argument("file", type=click.File("rb"))
@volume_option
@dry_run_option
@yes_option
@host_options
@connection_options
def import_(
    owner: str, file: BinaryIO, name: str, dry_run: bool, yes: bool, options: RunOptions, connection: ClusterConnection
) -> ExitCode:
    """Fill a volume from a tar FILE; `-` is standard input. What it held goes to the trash, or is set aside.

    Name it by its app or pod, or its persistence id. An app without instances gets a new volume. The instance is
    stopped during the import, and then returns to its previous state. A file that is damaged changes nothing. Needs SSH
    to the volume's host.
    """
    from mesosctl.operations.storage.volume_file import TarSource
    from mesosctl.operations.storage.volume_transfer import ImportVolume, VolumeChoice

    def show(plan: ImportPlan) -> None:
        outcome.note(volumes=[volume_document(plan.volume)] if plan.volume else [], file=source.name)
        outcome.note(bytes=None, sha256=None, verified=None, disarmed=None)
        into = described(plan.volume) if plan.volume else f"{plan.app}: a new volume"
        click.echo(f"  {into} will be filled from {source.name}")
        if plan.previous:
            click.echo(f"  its current contents will be set aside in\n    {printable(plan.previous)}")
        elif plan.volume and not plan.volume.empty:
            click.echo("  its current contents will go to the trash")
        if plan.instance and not plan.instance.stopped:
            click.echo("  its instance will be stopped until that is done")

    is_piped = file is sys.stdin.buffer
    if is_piped and file.isatty():
        raise UsageError("standard input is a terminal", fix="give a file, or use a pipe")
    source = TarSource("standard input" if is_piped else file.name, file)
    treat_termination_as_interrupt()
    session = host_session(connection, options)
    outcome.note(cluster=session.cluster.name)
    operation = ImportVolume(choice=VolumeChoice(owner, name), source=source, meter=meter)
    done = session.perform(operation, yes=yes, dry_run=dry_run, show=show)
    if not done.outcome:
        return ExitCode.CHANGES_PENDING
    _show_imported(done.plan, done.outcome)
    return ExitCode.OK


def _show_imported(plan: ImportPlan, imported: Transferred) -> None:
    outcome.note(verified=imported.file.has_checksum, disarmed=imported.disarmed)
    if not imported.file.has_checksum:
        click.echo("warning: the file has no checksum, because `volume export` did not write it", err=True)
    if imported.disarmed:
        what = "devices are left out, and set-user-ID and set-group-ID bits are cleared"
        click.echo(f"warning: {plural(imported.disarmed, 'file')} changed: {what}", err=True)
    is_suspended = plan.volume is None or (plan.instance is not None and plan.instance.suspended)
    after = f". Next: mesosctl app scale {plan.app} N" if is_suspended else ""
    click.echo(f"Imported {_noted(imported)}{after}")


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
        after = f" Next: mesosctl app scale {plan.app} N" if plan.app else ""
        click.echo(f"The data have been restored.{after}")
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
        outcome.note(volumes=[volume_document(entry) for entry in plan.entries])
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
