"""The commands `mesosctl volume list`, `export`, `import`, `restore`, `start-empty` and `purge`.

`export` and `import` copy a volume to and from a tar file. `restore` and `purge` work on the trash, a folder in which
agents can keep the volumes of destroyed apps for a while.

Operations such as `ExportVolume` do the work, and the views in `volume_views.py` print the plans and results.
"""

import sys
from contextlib import nullcontext
from typing import BinaryIO

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.volumes import Spare, fetch_volumes, find_spares
from mesosctl.cli.common import (
    RunOptions,
    dry_run_option,
    limit_option,
    no_local_copy_option,
    no_stop_option,
    print_table,
    run_options_without,
    treat_termination_as_interrupt,
    yes_option,
)
from mesosctl.cli.connection import connection_options, open_host_session
from mesosctl.cli.envelope import conclude, reporting_errors, with_output_document
from mesosctl.cli.output.tasks_and_volumes import (
    build_deleted_entry_document,
    build_holdings_document,
    format_used_size,
)
from mesosctl.cli.output.transfer import show_transfer_progress
from mesosctl.cli.screen import Fields, echo, screen, text_to_stderr
from mesosctl.cli.workloads.volume_views import (
    PurgeView,
    StartEmptyView,
    VolumeExportView,
    VolumeImportView,
    VolumeRestoreView,
)
from mesosctl.errors import ExitCode, UsageError
from mesosctl.operations.storage.lost_volumes import StartEmpty
from mesosctl.operations.storage.volume_file import TarSource, TarTarget
from mesosctl.operations.storage.volume_transfer import (
    ExportVolume,
    ImportVolume,
    VolumeChoice,
)
from mesosctl.operations.storage.volumes import (
    PurgeVolumes,
    RestoreVolume,
    require_all_agents_answered,
)
from mesosctl.shared.durations import format_duration
from mesosctl.support.app_ids import absolute
from mesosctl.support.text import host_list, printable
from mesosctl.transport.http import server_time
lazy from mesosctl.clients.trash import DeletedEntry, StoredVolume

host_options = run_options_without("timeout", "step_timeout", "output")
"""The common options of commands that work on hosts, without the ones that do not apply to volumes."""
volume_option = click.option(
    "--volume",
    "name",
    default="",
    metavar="PATH",
    help="The volume's path in the container, if the instance has several volumes.",
)


@click.group(short_help="List, export, import and restore persistent volumes.")
def volume() -> None:
    """List, export, import and restore persistent volumes.

    A persistent volume is a directory on one agent that keeps an app's data across restarts.

    If the inventory sets `volume_retention`, agents move the volumes of destroyed apps to a trash, and keep them there
    for that long.

    \b
    Examples:
      mesosctl volume list
      mesosctl volume export db db.tar
    """


@volume.command("list")
@with_output_document("volume list")
@click.argument("app", required=False)
@limit_option
@connection_options
def list_(app: str | None, limit: tuple[str, ...], connection: ClusterConnection) -> ExitCode:
    """List the persistent volumes, including those in the trash.

    With APP, only the volumes of that app or pod are listed.

    \b
    Example:
      mesosctl volume list db
    """
    session = open_host_session(connection, RunOptions(limit=limit), needs_ssh=False)
    holdings = fetch_volumes(connection, session.limit.hosts, app)
    # A spare is an extra copy of a volume. It is left behind by an unfinished move of the volume to another host.
    spares = find_spares(connection, holdings)
    deleted_early = [entry for agent in holdings for entry in agent.deleted_early]
    fields: Fields = {
        "cluster": session.cluster.name,
        **build_holdings_document(holdings),
        "spares": list(spares),
        "deleted_early": [build_deleted_entry_document(entry) for entry in deleted_early],
    }

    volumes = [volume for agent in holdings for volume in (*agent.volumes, *agent.trash)]
    if volumes:
        rows = [_format_volume_row(volume, spares.get(volume.id)) for volume in volumes]
        print_table(
            [("HOST", "APP", "VOLUME", "STATE", "ID", "USED", "SIZE", "AGE", "PATH"), *rows],
            optional=("PATH", "AGE", "SIZE", "USED", "VOLUME", "ID"),
        )

    if spares:
        echo("A move is not finished. If its `remove` or `replace` has ended, run that again", err=True)
    if any(volume.is_over_size for volume in volumes):
        echo("! larger than its size, which is not a limit: it uses disk that other apps may reserve", err=True)
    if full_hosts := [volume.host for volume in volumes if volume.entry and not volume.trash_keeps()]:
        hosts = host_list(list(dict.fromkeys(full_hosts)), 60)
        echo(
            f"{hosts}: a disk is so full that its trash may be deleted at any time; see mesosctl doctor",
            wrap=True,
            err=True,
        )
    for entry in deleted_early:
        echo(_describe_early_deletion(entry), err=True)

    # Fail if an agent has not answered, but only after the other agents' volumes have been shown. `reporting_errors`
    # adds `fields` to the JSON output of that failure.
    with reporting_errors(lambda: fields):
        require_all_agents_answered(holdings)
    if not volumes:
        echo(f"{absolute(app)} has no persistent volumes" if app else "There are no persistent volumes")
    return conclude(ExitCode.OK, lambda: fields)


def _describe_early_deletion(entry: DeletedEntry) -> str:
    """Return the warning about a trashed volume that was deleted before it expired, because its disk was too full."""
    age = format_duration(server_time.now() - entry.deleted)
    what = f"trashed volume {entry.entry} on {entry.host}"
    return printable(f"{entry.app or entry.id}: {what} was deleted early, {age} ago, because its disk was too full")


def _format_volume_row(volume: StoredVolume, spare: Spare | None) -> tuple[str, ...]:
    """Return a volume's row for the table of `volume list`.

    `!` marks a volume that uses more than its reserved size. A `spare` is also the text for the column STATE.
    """
    now = server_time.now()
    if volume.claim:  # `volume restore` has reserved this entry of the trash for the app's next volume
        state = "waiting for its app"
    elif volume.expires:  # only entries of the trash expire
        state = f"trashed, {format_duration(volume.expires - now)} left"
    elif spare:
        state = spare
    else:
        state = "in use" if volume.used_by else "live"

    names = (volume.host, volume.app or "-", volume.container_path or "-")
    age = format_duration(now - volume.since) if volume.since else "?"
    usage = f"{format_used_size(volume)}!" if volume.is_over_size else format_used_size(volume)
    return (*names, state, volume.entry or "-", usage, f"{volume.megabytes:.0f} MB", age, volume.path)


@volume.command(short_help="Save the contents of a volume as a tar file.")
@with_output_document("volume export")
@click.argument("owner", metavar="APP|ID")
@click.argument("file", type=click.Path(dir_okay=False, allow_dash=True, readable=False))
@volume_option
@no_stop_option
@no_local_copy_option
@dry_run_option
@yes_option
@host_options
@connection_options
def export(
    owner: str,
    file: str,
    name: str,
    no_stop: bool,
    no_local_copy: bool,
    dry_run: bool,
    yes: bool,
    options: RunOptions,
    connection: ClusterConnection,
) -> ExitCode:
    """Save the contents of a volume as a tar file.

    Select the volume by its app or pod, its persistence id, or its ID in the trash. FILE includes a checksum; - is
    standard output. The command needs SSH access to the volume's host.

    To get a consistent copy, mesosctl stops the instance while it copies the volume on its host. If the disk has too
    little free space for that copy, the instance stays stopped for the whole export. Afterwards the instance returns to
    its previous state, even if the export fails.

    \b
    Example:
      mesosctl volume export db db.tar
    """
    target = TarTarget("standard output", _get_binary_stdout()) if file == "-" else TarTarget(file)
    # If the tar file goes to standard output, `text_to_stderr` sends all text to standard error.
    with text_to_stderr() if target.stream else nullcontext():
        # SIGTERM and SIGHUP must end the command like Ctrl-C, so that a stopped instance is started again.
        treat_termination_as_interrupt()
        session = open_host_session(connection, options, uses_proxy=False)
        operation = ExportVolume(
            choice=VolumeChoice(owner, name),
            target=target,
            stops_instances=not no_stop,
            copies_locally=not no_local_copy,
            meter=show_transfer_progress,
        )
        return session.perform(operation, VolumeExportView(session, file, target.name), yes=yes, dry_run=dry_run)


def _get_binary_stdout() -> BinaryIO:
    """Return standard output for writing a tar file.

    Raises UsageError if standard output is a terminal, or if it is needed for the JSON or YAML of --output.
    """
    # At this point, text has only been redirected to standard error if --output has asked for JSON or YAML.
    if screen.sends_text_to_stderr:
        raise UsageError("standard output cannot carry both the volume and a document", fix="give a file, or omit -o")
    if sys.stdout.isatty():
        raise UsageError("standard output is a terminal", fix="give a file, or use a pipe")
    return sys.stdout.buffer


@volume.command("import", short_help="Replace the contents of a volume with those of a tar file.")
@with_output_document("volume import")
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
    """Replace the contents of a volume with those of a tar file.

    Select the volume by its app or pod, or by its persistence id. An app without instances gets a new volume. FILE can
    be - for standard input. The command needs SSH access to the volume's host.

    If an instance of APP has lost its volume and is kept stopped, that instance gets the data, and then starts.

    The instance is stopped during the import, and then returns to its previous state. The volume's old contents are
    moved to the trash, or set aside on the host. If FILE is damaged, nothing is changed.

    \b
    Example:
      mesosctl volume import db db.tar
    """
    is_piped = file is sys.stdin.buffer
    if is_piped and file.isatty():
        raise UsageError("standard input is a terminal", fix="give a file, or use a pipe")
    source = TarSource("standard input" if is_piped else file.name, file)
    treat_termination_as_interrupt()
    session = open_host_session(connection, options, uses_proxy=False)
    operation = ImportVolume(choice=VolumeChoice(owner, name), source=source, meter=show_transfer_progress)
    return session.perform(operation, VolumeImportView(session, source.name), yes=yes, dry_run=dry_run)


@volume.command(short_help="Bring back the data of a volume that is in the trash.")
@with_output_document("volume restore")
@click.argument("name", metavar="ID|APP")
@click.option(
    "--to",
    default="",
    metavar="APP",
    help="Restore the data into this app or pod instead, or into the volume with this persistence id.",
)
@click.option(
    "--replace", is_flag=True, help="Restore even if the volume is not empty. Its contents are moved to the trash."
)
@click.option(
    "--next",
    "next_volume",
    is_flag=True,
    help="Put the data into the next volume that the app gets, even if it already has volumes.",
)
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
    """Bring back the data of a volume that is in the trash.

    Pass the ID that `mesosctl volume list` shows, or an APP that has exactly one volume in the trash. The data stay on
    the same host.

    If the app has no volume at present, the next volume that it gets on that host starts with the data. If the app has
    a volume, stop its instance first.

    \b
    Examples:
      mesosctl volume restore db
      mesosctl volume restore db --to db-copy
    """
    session = open_host_session(connection, options, needs_ssh=False)
    operation = RestoreVolume(name=name, to=to, replace=replace, next_volume=next_volume)
    return session.perform(operation, VolumeRestoreView(session), yes=yes, dry_run=dry_run)


@volume.command("start-empty", short_help="Start an instance that has lost its volume, without its data.")
@with_output_document("volume start-empty")
@click.argument("name", metavar="APP|INSTANCE")
@dry_run_option
@yes_option
@run_options_without("limit", "timeout", "step_timeout", "output")
@connection_options
def start_empty(name: str, dry_run: bool, yes: bool, options: RunOptions, connection: ClusterConnection) -> ExitCode:
    """Start an instance that has lost its volume, without its data.

    `mesosctl status` lists the instances that wait for a lost volume. Use this command if there is no backup, or for a
    replica that copies its data from the others. The app's other instances are not touched.

    \b
    Example:
      mesosctl volume start-empty db
    """
    session = open_host_session(connection, options, needs_ssh=False)
    return session.perform(StartEmpty(name), StartEmptyView(session), yes=yes, dry_run=dry_run)


@volume.command(short_help="Permanently delete volumes that are in the trash.")
@with_output_document("volume purge")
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
    """Permanently delete volumes that are in the trash.

    Pass the ID that `mesosctl volume list` shows for a volume, or pass an APP to delete all its volumes in the trash.
    Volumes that are not in the trash are never touched.

    \b
    Example:
      mesosctl volume purge db
    """
    has_both_or_neither = bool(names) == everything
    if has_both_or_neither:
        raise UsageError("specify either the volumes to purge, or --all", fix="mesosctl volume list shows the trash")
    session = open_host_session(connection, options, needs_ssh=False)
    return session.perform(PurgeVolumes(names), PurgeView(session), yes=yes, dry_run=dry_run)
