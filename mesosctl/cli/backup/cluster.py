"""`mesosctl backup` and `restore`: the state of a whole cluster in one file, and back."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from mesosctl.cli import outcome
from mesosctl.cli.backup.files import (
    announce,
    check_target,
    file_options,
    finish,
    new_passphrase,
    opened,
    save,
    saved_document,
    show,
)
from mesosctl.cli.common import (
    RunOptions,
    ask_login_option,
    ask_sudo_option,
    inventory_only_option,
    no_stop_option,
    run_options_without,
    treat_termination_as_interrupt,
)
from mesosctl.cli.output.orphaned_workloads import loss_lines, note_losses
from mesosctl.cli.output.tasks_and_volumes import byte_size
from mesosctl.cli.output.transfer import meter
from mesosctl.errors import ExitCode, MesosctlError, RefusedError, UsageError
from mesosctl.support.text import plural, printable, some

if TYPE_CHECKING:
    from mesosctl.cli.session import Session
    from mesosctl.operations.backup.contents import Contents, Data, SavedVolume
    from mesosctl.operations.backup.volumes import BackupPlan
    from mesosctl.operations.recovery.outgrowing import Arrival
    from mesosctl.operations.recovery.restore import RestorePlan

LOSSES = ("lost-apps", "lost-settings", "lost-volumes", "lost-features", "gained-rights")
"""The ids that `restore --accept` takes."""
AFTER_BACKUP = "Next: keep a copy on another machine, and store the passphrase separately"


@click.command(short_help="Save the cluster's data, keys and inventory in one encrypted file.")
@outcome.documented("backup")
@inventory_only_option
@click.option("--volumes", "all_volumes", is_flag=True, help="Include the data of all persistent volumes.")
@click.option("--volume", "apps", multiple=True, metavar="APP", help="Include the volumes of an app, pod or group.")
@no_stop_option
@file_options
@ask_login_option
@ask_sudo_option
def backup(
    file: Path,
    inventory: Path,
    all_volumes: bool,
    apps: tuple[str, ...],
    no_stop: bool,
    passphrase: str | None,
    dry_run: bool,
    yes: bool,
    ask_login: bool,
    ask_sudo: bool,
) -> ExitCode:
    """Save the cluster's data, keys and inventory in one encrypted FILE.

    It holds Marathon's apps, the masters' settings and all other data in ZooKeeper, as they are at one moment, and
    everything that `mesosctl state export` saves. That changes nothing on the hosts.

    Persistent volumes are included only with --volumes or --volume. Their instances are then stopped one at a time,
    each while its volumes are read.
    """
    from mesosctl.cli.session import Session
    from mesosctl.inventory.load import read
    from mesosctl.operations.backup import control_machine
    from mesosctl.operations.backup.volumes import BackUpWithVolumes

    selection = ("/", *apps) if all_volumes else apps
    if no_stop and not selection:
        raise UsageError("--no-stop applies only to volumes", fix="add --volumes or --volume APP")
    session = Session(inventory, RunOptions(ask_login=ask_login, ask_sudo=ask_sudo))
    replaces = bool(check_target(file))  # before the hosts are asked
    session.catch_up()
    data = _cluster_data(session, dry_run=dry_run)
    loaded = read(inventory)
    try:
        archive = control_machine.collect(inventory, loaded, session.cluster, data)
    except OSError as error:
        raise MesosctlError(f"cannot be read: {error.strerror}", where=error.filename) from None
    held = [*_held(data), *control_machine.summary(archive, inventory, loaded)]
    if not selection:
        held += _omissions(archive)
        return save(file, archive, held, passphrase=passphrase, dry_run=dry_run, yes=yes, after=AFTER_BACKUP)

    def show_plan(plan: BackupPlan) -> None:
        announce(file, plan.contents, [*held, *_volumes_to_save(plan)])

    treat_termination_as_interrupt()
    operation = BackUpWithVolumes(
        file=file,
        contents=archive,
        ask_passphrase=lambda: new_passphrase(passphrase),
        selection=selection,
        stops=not no_stop,
        replaces=replaces,
        meter=meter,
    )
    written = session.perform(operation, yes=yes, dry_run=dry_run, show=show_plan).outcome
    return finish(file, archive, written.kept, AFTER_BACKUP) if written else ExitCode.CHANGES_PENDING


def _cluster_data(session: Session, *, dry_run: bool) -> Data:
    """Read ZooKeeper, and bring this machine's files up to date with the cluster."""
    from mesosctl.clients.endpoints import require_vault
    from mesosctl.inspection.disasters import lost_data
    from mesosctl.operations.access.users import current_users
    from mesosctl.operations.backup import instances, secret_keys, trees, znodes
    from mesosctl.operations.refusals import refuse
    from mesosctl.security import users

    require_vault(session.cluster)
    with znodes.connected(session.cluster) as zookeeper:
        data = trees.read(zookeeper, session.cluster)
    if trees.interrupted(data) is not None or instances.unfilled(data):
        raise RefusedError("a restore of this cluster was interrupted", fix="finish it first: mesosctl restore FILE")
    if not trees.apps(data):
        with session.run("backup") as run:
            run.gather()
        if loss := lost_data(session.cluster, run.facts):
            refuse([loss])
    if not dry_run:  # another control machine may have changed the users
        users.keep(replace(session.cluster, users=current_users(session.context)))
        secret_keys.fetch(session.context, data)
    return data


def _volumes_to_save(plan: BackupPlan) -> Iterator[str]:
    for volume in plan.contents.volumes:
        warning = ", read while its task runs, so it may be inconsistent" if volume.is_live else ""
        yield f"{_described(volume)} on {volume.host}{warning}"
    yield from _omissions(plan.contents)
    for unowned in plan.unowned:
        yield f"not the volume {unowned.id} on {unowned.host}, which no app has: use mesosctl volume export"
    if plan.interrupted:
        yield f"{some(plan.interrupted, 'in all')}: each instance will be stopped while its volumes are read"


def _omissions(archive: Contents) -> Iterator[str]:
    from mesosctl.operations.backup import trees
    from mesosctl.operations.backup.instances import omitted

    if archive.data and trees.REGISTRY not in archive.data.marathon and trees.apps(archive.data):
        yield "not the data in persistent volumes: use mesosctl volume export"
    elif apps := sorted({volume.app for volume in omitted(archive)}):
        yield click.style(f"not the volumes of {', '.join(apps)}: add --volumes to include them", fg="yellow")


def _described(volume: SavedVolume) -> str:
    size = "" if volume.used_bytes is None else f" ({byte_size(volume.used_bytes)})"
    return f"{volume.app}: volume {volume.path}{size}"


@click.command(short_help="Restore the apps, settings and volumes of a backup.")
@outcome.documented("restore")
@inventory_only_option
@click.option(
    "--accept",
    type=click.Choice(LOSSES),
    multiple=True,
    help="Replace apps, secrets or settings of the masters, or release volumes, that the backup does not have; "
    "or accept what differs on another Mesos.",
)
@click.option(
    "--replace-volume",
    "replaced",
    multiple=True,
    metavar="APP",
    help="Fill the volumes of an app, pod or group even if they still exist; their contents are set aside.",
)
@file_options
@run_options_without("limit", "output")
def restore(
    file: Path,
    inventory: Path,
    accept: tuple[str, ...],
    replaced: tuple[str, ...],
    passphrase: str | None,
    dry_run: bool,
    yes: bool,
    options: RunOptions,
) -> ExitCode:
    """Restore the apps and settings of the backup FILE, and wait until the apps run.

    The cluster may be a new one with other hosts, or one whose ZooKeeper has lost its data. Marathon, masters and
    agents are restarted. Tasks in the backup that are still running are kept; the others are started again. Newer tasks
    end, and newer volumes are released. Refused if apps, settings or volumes would be lost. If it is interrupted, run
    it again.

    Volumes in the backup that no agent has are filled before their apps start. Those that still exist keep their data.

    A backup of the bundled runtime also fits an empty cluster of Apache Mesos or Clusterd. Schedules arrive disabled.

    To restore the keys and the inventory, use `mesosctl state import FILE`.
    """
    from mesosctl.cli.session import Session
    from mesosctl.operations.backup import control_machine, instances, sealed, secret_keys, trees
    from mesosctl.operations.backup.volumes import SavedData
    from mesosctl.operations.recovery.outgrowing import OldLogins
    from mesosctl.operations.recovery.restore import Restore, RestoreRefusal

    archive, secret = opened(file, passphrase)
    if archive.data is None:
        raise RefusedError(
            "this is an export of a control machine, and has none of the cluster's data",
            where=str(file),
            fix=f"import it with: mesosctl state import {file}",
        )
    session, data = Session(inventory, options), archive.data
    outcome.note(cluster=session.cluster.name, tasks=dict(trees.tasks(data)))

    def show_plan(plan: RestorePlan) -> None:
        _note(plan)
        if plan.resumed:
            click.echo("This will continue a restore that was interrupted.")
        if plan.only_fills:
            lines = [*_volume_fates(plan.filled, plan, replaced)]
        else:
            restored = plan.arrival.data if plan.arrival else data
            lines = [*_held(restored), *_volume_fates(archive.volumes, plan, replaced), *_plan(restored, plan)]
        show(f"From {file}, made on {archive.when} by {archive.by}, into {session.cluster.name}:", lines)

    saved = None
    if archive.volumes:
        streams = sealed.Streams(file, secret, len(archive.volumes))
        saved = SavedData(archive.volumes, streams, instances.hold_reason(archive.made), meter)
    logins = OldLogins(users=control_machine.user_names(archive), registries=control_machine.registry_names(archive))
    operation = Restore(
        data=data, made=archive.when, keys=secret_keys.of(archive), saved=saved, replaced=replaced, logins=logins
    )
    try:
        done = session.perform(operation, yes=yes, dry_run=dry_run, accepted=accept, show=show_plan)
    except RestoreRefusal as refusal:
        _note(refusal.plan)
        raise
    if not done.outcome:
        return ExitCode.CHANGES_PENDING
    filled = done.outcome.filled
    outcome.note(empty_volumes=list(done.outcome.empty_volumes), filled_volumes=list(map(saved_document, filled)))
    volumes = f" and {plural(len(filled), 'volume')}" if filled else ""
    click.echo(f"Restored {plural(len(trees.apps(data)), 'app')}{volumes}. Next: mesosctl app list, mesosctl verify")
    return ExitCode.OK


def _note(plan: RestorePlan) -> None:
    lost = {"apps": list(plan.lost.apps), "settings": list(plan.lost.settings)}
    note_losses(plan.losses)
    outcome.note(resumed=plan.resumed, lost=lost, empty_volumes=list(plan.empty_volumes))
    outcome.note(filled_volumes=list(map(saved_document, plan.filled)))
    outcome.note(ending_runs=[{"job": job, "run": run} for job, run in plan.ending_runs])
    if arrival := plan.arrival:
        outcome.note(
            lost_features=list(map(asdict, arrival.lost_features)),
            gained_rights=list(map(asdict, arrival.gained_rights)),
            suspended=list(arrival.suspended),
            disabled_schedules=list(arrival.unscheduled),
        )


def _held(data: Data) -> Iterator[str]:
    """Describe the cluster's data in a backup, a line each."""
    from mesosctl.operations.backup import trees

    apps, settings = list(trees.apps(data)), list(trees.settings(data))
    yield f"{plural(len(apps), 'app')}: {some(sorted(apps), 'in all')}" if apps else "no apps"
    if jobs := trees.jobs(data):
        yield f"{plural(len(jobs), 'job')}: {some(jobs, 'in all')}"
    if secrets := sorted(trees.secrets(data)):
        yield f"{plural(len(secrets), 'secret')} of apps ({some(secrets, 'in all')})"
    if settings:
        yield f"settings of the masters: {some(settings, 'in all')}"
    if others := trees.names(data):
        yield f"other data in ZooKeeper: {some(others, 'in all')}"
    if data.foreign:
        yield f"not {some(data.foreign, 'in all')} in ZooKeeper, which belongs to another login"


def _volume_fates(volumes: Sequence[SavedVolume], plan: RestorePlan, replaced: Sequence[str]) -> Iterator[str]:
    from mesosctl.operations.backup.volumes import is_selected

    for volume in volumes:
        if volume not in plan.filled:
            fate = f"will not be used, because the app still has one; to go back to it: --replace-volume {volume.app}"
        elif is_selected(volume.app, replaced):
            kept = "go to the trash" if plan.has_trash else "be set aside"
            fate = click.style(f"will replace the app's current data, which will {kept}", fg="red")
        else:
            fate = "will be filled before the app starts"
        warning = ", which was read while its task ran," if volume.is_live else ""
        yield f"{_described(volume)}{warning} {fate}"
    for host, place in plan.previous:
        yield f"the current data on {host} will be kept in {printable(place)}"


def _arrival_lines(arrival: Arrival) -> Iterator[str]:
    for difference in (*arrival.lost_features, *arrival.gained_rights):
        yield click.style(str(difference), fg="yellow")
    if arrival.suspended:
        yield f"{', '.join(arrival.suspended)}: will be scaled to 0 until you apply a corrected definition"
    if arrival.unscheduled:
        yield f"the schedules of {', '.join(arrival.unscheduled)} will be disabled until you apply these jobs again"
    yield "the old cluster will not be contacted: whatever still runs there will run twice"


def _plan(data: Data, plan: RestorePlan) -> Iterator[str]:
    from mesosctl.operations.backup import trees

    if kept := [name for name in trees.names(data) if name not in plan.others]:
        yield f"of these, {some(kept, 'in all')} already exist and will be left unchanged"
    if plan.lost:
        yield click.style(f"replaces {some((*plan.lost.apps, *plan.lost.settings), 'in all')}", fg="red")
    running = plural(trees.tasks(data).total(), "running task")
    if plan.arrival:
        yield f"{running} will be started here"
        yield from _arrival_lines(plan.arrival)
    else:
        yield f"{running}: each will be kept if that very task still runs, and otherwise started again"
    yield from loss_lines(plan.losses)
    for job, run in plan.ending_runs:
        yield click.style(f"the run {run} of the job {job} will end", fg="red")
    if plan.empty_volumes:
        empty = some(plan.empty_volumes, "in all")
        yield click.style(f"{empty}: will start with an empty volume, because no agent has its old one", fg="yellow")
    if plan.starts_zookeeper:
        yield "ZooKeeper will be started first"
    yield "Marathon, masters and agents will restart"
