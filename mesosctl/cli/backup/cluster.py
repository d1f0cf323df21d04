"""The commands `mesosctl backup` and `mesosctl restore`, which save a cluster in one encrypted file and bring it back.

The work is done in `operations/backup/` and `operations/recovery/`.
"""

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

import click

from mesosctl.apps.operations.plans import AppsPlan
from mesosctl.cli.backup.check import check_option
from mesosctl.cli.backup.files import (
    SaveView,
    contents_document,
    file_options,
    open_backup,
    read_new_passphrase,
    saved_volume_document,
)
from mesosctl.cli.backup.restored_apps import RestoreAppsView
from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.common import (
    RunOptions,
    ask_login_option,
    ask_sudo_option,
    inventory_only_option,
    no_local_copy_option,
    no_stop_option,
    run_options_without,
    treat_termination_as_interrupt,
)
from mesosctl.cli.envelope import reporting_errors, with_output_document
from mesosctl.cli.layout import show_list
from mesosctl.cli.output.apps import AppsView
from mesosctl.cli.output.orphaned_workloads import build_losses_document, format_losses
from mesosctl.cli.output.tasks_and_volumes import build_endangered_document, format_byte_size, format_endangered_entry
from mesosctl.cli.output.transfer import describe_pause_length, show_transfer_progress
from mesosctl.cli.perform import perform_locally
from mesosctl.cli.questions import is_attended, offer
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode, RefusedError, UsageError
from mesosctl.operations.backup import control_machine, instances, saving, sealed, secret_keys, trees
from mesosctl.operations.backup.contents import Contents, Data, SavedVolume
from mesosctl.operations.backup.generations import describe_newer_volumes
from mesosctl.operations.backup.instances import find_omitted_volumes
from mesosctl.operations.backup.partial import describe_gaps
from mesosctl.operations.backup.saving import BackupWritten
from mesosctl.operations.backup.volumes import BackupPlan, BackUpWithVolumes, SavedData, is_selected
from mesosctl.operations.recovery.apps.operation import RestoreApps
from mesosctl.operations.recovery.outgrowing import AdaptedBackup, OldLogins
from mesosctl.operations.recovery.restore import Restore, Restored, RestorePlan, RestoreRefusal
from mesosctl.operations.storage.fill_progress import HOW_TO_FILL_AGAIN
from mesosctl.shared.disk_space import TOO_FULL_FOR_TRASH
from mesosctl.support.text import list_some, plural, printable

ACCEPTABLE_LOSSES = (
    "lost-apps",
    "lost-settings",
    "lost-volumes",
    "lost-features",
    "gained-rights",
    "split-data",
)
"""The ids that `restore --accept` takes.

The command refuses a restore that would cause one of these kinds of loss, unless the user accepts the loss by its id.
"""
ALL_SELECTED_APPS = "*"
"""The value that `--replace-volume` has if it is given without an app. It stands for every app selected by `--app`."""
ADVICE_AFTER_BACKUP = "Next: keep a copy on another machine, and store the passphrase separately"


@click.command(short_help="Save the cluster's data and keys in one encrypted file.")
@with_output_document("backup")
@check_option
@inventory_only_option
@click.option("--volumes", "all_volumes", is_flag=True, help="Include the data of all persistent volumes.")
@click.option(
    "--volume", "apps", multiple=True, metavar="APP", help="Include the data of the volumes of this app, pod or group."
)
@click.option(
    "--keep", type=click.IntRange(min=1), metavar="N", help="Keep the newest N backups, with the newest at FILE."
)
@no_stop_option
@no_local_copy_option
@file_options
@ask_login_option
@ask_sudo_option
def backup(
    file: Path,
    inventory: Path,
    all_volumes: bool,
    apps: tuple[str, ...],
    keep: int | None,
    no_stop: bool,
    no_local_copy: bool,
    passphrase: str | None,
    dry_run: bool,
    yes: bool,
    ask_login: bool,
    ask_sudo: bool,
) -> ExitCode:
    """Save the cluster's data and keys in one encrypted file.

    FILE contains a snapshot of Marathon's apps, the masters' settings and all other data in ZooKeeper. It also contains
    the inventory, the keys and everything else that `mesosctl state export` saves. Such a backup stops nothing.

    The data in persistent volumes are included only if you pass --volumes or --volume. mesosctl then stops one instance
    at a time, copies its volumes on their host, and waits until the instance is ready again. If the disk has too little
    free space for that copy, the instance stays stopped until its volumes have been transferred.

    If volumes exist and you pass neither option, mesosctl asks. With --yes or in a script, it writes FILE without them,
    and exits with 1. To leave them out on purpose, set `backups.require_volumes: false` in the inventory.

    If an instance does not come back, or a host with volumes is down, the backup is partial and the command exits with
    1. While such a host is down, mesosctl stops only the apps that you pass to --volume. With --keep, a partial
    backup goes to FILE.partial, and is counted separately.

    \b
    Examples:
      mesosctl backup cluster.backup --volumes
      mesosctl backup cluster.backup --volumes --keep 7 --passphrase env:PHRASE
      mesosctl backup cluster.backup --check
    """
    # The selection lists the apps and groups whose volumes are saved. The root group `/` contains all apps.
    selection = ("/", *apps) if all_volumes else apps
    if (no_stop or no_local_copy) and not selection:
        option = "--no-stop" if no_stop else "--no-local-copy"
        raise UsageError(f"{option} applies only to volumes", fix="add --volumes or --volume APP")

    session = Session(inventory, RunOptions(ask_login=ask_login, ask_sudo=ask_sudo), uses_proxy=False)
    # Check the target file first, so that a mistake shows before any host is contacted.
    file = saving.follow_link(file)
    replaces_file = saving.check_target(file)

    # Fetch what was changed from other operators' machines, so that the saved keys and settings are current.
    session.catch_up()
    data = saving.fetch_cluster_data(session.context, dry_run=dry_run)
    # Add this machine's files, such as the inventory and the keys. `local_lines` describe these files for the user.
    archive, local_lines = saving.collect(inventory, session.cluster, data)
    content_lines = [*_describe_cluster_data(data), *local_lines]
    ask_passphrase = partial(read_new_passphrase, passphrase)

    undecided = [] if selection else saving.list_apps_with_required_volumes(session.cluster, archive)
    if undecided and is_attended() and not (yes or dry_run):
        question = f"Include the volumes of {list_some(undecided, 'in all')}? Each instance will stop briefly"
        selection, undecided = ("/",) if offer(question) else (), []
    shortfall = saving.find_shortfall(session.cluster, archive, undecided)

    if not selection:
        content_lines += _describe_omitted_volumes(archive)
        save = saving.SaveFile(file, archive, ask_passphrase, keep, partial(saving.record_on_hosts, session.context))
        save_view: SaveView[saving.SavePlan] = SaveView(
            file, lambda plan: content_lines, ADVICE_AFTER_BACKUP, keep=keep, shortfall=shortfall
        )
        return perform_locally(save, save_view, yes=yes, dry_run=dry_run)

    treat_termination_as_interrupt()
    operation = BackUpWithVolumes(
        file=file,
        contents=archive,
        ask_passphrase=ask_passphrase,
        selection=selection,
        keep=keep,
        stops_instances=not no_stop,
        copies_locally=not no_local_copy,
        overwrites_file=replaces_file,
        meter=show_transfer_progress,
    )
    view = SaveVolumesView(
        file,
        lambda plan: [*content_lines, *_describe_volume_plan(plan)],
        ADVICE_AFTER_BACKUP,
        operation,
        keep=keep,
        shortfall=shortfall,
    )
    return session.perform(operation, view, yes=yes, dry_run=dry_run)


@dataclass
class SaveVolumesView(SaveView[BackupPlan]):
    """The view of a backup that includes persistent volumes."""

    operation: BackUpWithVolumes

    def document(self, plan: BackupPlan | None, outcome: BackupWritten | None) -> Fields:
        """Return the JSON document.

        A backup is *partial* if it could not save all selected volumes. The command then ends with an error, so
        `outcome` is None. The backup file was written nevertheless, and the document must describe that file.
        """
        return super().document(plan, outcome or self.operation.written)


def _describe_volume_plan(plan: BackupPlan) -> Iterator[str]:
    """Yield a line for each volume that will or will not be saved, and a line about the apps that will be stopped.

    The lines continue the heading "FILE will contain", which is why some lines begin with "not".
    """
    for volume in plan.contents.volumes:
        warning = ", read while its task runs, so it may be inconsistent" if volume.is_live else ""
        yield f"{_describe_volume(volume)} on {volume.host}{warning}"
    for gap in describe_gaps(plan.contents.unsaved):
        yield click.style(f"not the volumes of {gap}", fg="yellow")
    yield from _describe_omitted_volumes(plan.contents, explained=[instance.app for instance in plan.contents.unsaved])
    for unowned in plan.unowned:
        yield f"not the volume {unowned.id} on {unowned.host}, which no app has: use mesosctl volume export"
    if plan.interrupted:
        pause_length = describe_pause_length(plan.copies_locally)
        yield f"{list_some(plan.interrupted, 'in all')}: each instance will be stopped {pause_length}"


def _describe_omitted_volumes(archive: Contents, explained: Sequence[str] = ()) -> Iterator[str]:
    """Yield a line about the volumes that the backup leaves out.

    `explained` lists apps that the line should skip, because the caller has already printed why their volumes are
    missing.
    """
    # mesosctl can only list the volumes of apps that its own implementation of Marathon has stored. That Marathon is
    # recognized by the znode `REGISTRY`. If the apps come from any other Marathon, print a general warning.
    if archive.data and trees.REGISTRY not in archive.data.marathon and trees.list_app_versions(archive.data):
        yield "not the data in persistent volumes: use mesosctl volume export"
    elif apps := sorted({volume.app for volume in find_omitted_volumes(archive)}.difference(explained)):
        yield click.style(f"not the volumes of {', '.join(apps)}: add --volumes to include them", fg="yellow")


def _describe_volume(volume: SavedVolume) -> str:
    size = "" if volume.used_bytes is None else f" ({format_byte_size(volume.used_bytes)})"
    return f"{volume.app}: volume {volume.path}{size}"


@click.command(short_help="Restore the whole cluster, or single apps, from a backup.")
@with_output_document("restore")
@inventory_only_option
@click.option(
    "--app",
    "apps",
    multiple=True,
    metavar="ID",
    help="Restore only this app, pod or group, without restarting any service. Repeatable.",
)
@click.option(
    "--accept",
    type=click.Choice(ACCEPTABLE_LOSSES),
    metavar="REFUSAL",
    multiple=True,
    help="Continue despite the refusal with this id. You can accept losing apps, secrets, masters' settings or "
    "volumes that are not in the backup, or the differences of another Mesos. "
    f"The ids are {', '.join(ACCEPTABLE_LOSSES)}.",
)
@click.option(
    "--replace-volume",
    "replaced",
    multiple=True,
    is_flag=False,
    flag_value=ALL_SELECTED_APPS,
    metavar="[APP]",
    help="Restore the data of this app, pod or group even if its volumes still exist. Their current contents are "
    "set aside. Without APP, this applies to each --app.",
)
@file_options
@run_options_without("limit", "output")
def restore(
    file: Path,
    inventory: Path,
    apps: tuple[str, ...],
    accept: tuple[str, ...],
    replaced: tuple[str, ...],
    passphrase: str | None,
    dry_run: bool,
    yes: bool,
    options: RunOptions,
) -> ExitCode:
    """Restore the whole cluster, or single apps, from a backup.

    The command restores the apps, settings and volumes in FILE, and waits until the apps are running. If it is
    interrupted, run it again on the same machine, which skips the apps that it has filled. To restore the inventory and
    the keys, use `mesosctl state import FILE`.

    With --app, only that app is restored. If the app no longer exists, it is created with its data and any secrets that
    are missing. If it exists, it keeps its definition, and gets the data from the backup only if you pass
    --replace-volume. Without that option, only an instance that is kept stopped because its host was lost gets them.

    Without --app, the whole cluster is restored. This can be a new cluster with other hosts, or one whose ZooKeeper has
    lost its data. Marathon, the masters and the agents are restarted. Tasks in the backup that are still running are
    kept, and the others are started again. Tasks that are newer than the backup are stopped, and newer volumes are
    released. If apps, settings or volumes would be lost, the command refuses to run unless you pass --accept.

    A volume that no longer exists is filled from the backup before its app starts. A volume that still exists keeps its
    data. If the backup lacks the data of a missing volume, its instance stays stopped, and the command exits with 1.

    A backup of the Mesos that comes with mesosctl can also be restored to an empty cluster of Apache Mesos or Clusterd.
    The schedules of jobs are then disabled.

    \b
    Examples:
      mesosctl restore cluster.backup --app /shop/db
      mesosctl restore cluster.backup --dry-run
    """
    if ALL_SELECTED_APPS in replaced and not apps:
        raise UsageError("--replace-volume needs an app", fix="add --app ID, or name one: --replace-volume APP")
    # A script may pass an unset variable, as in --app "$APP". That must not select all apps.
    if not all(name.strip() for name in apps):
        raise UsageError("--app is empty", fix="give the id of an app, pod or group; / selects all")

    archive, file_passphrase = open_backup(file, passphrase)
    with reporting_errors(lambda: contents_document(file, archive)):
        if archive.data is None:
            raise RefusedError(
                "this is an export of a control machine, and has none of the cluster's data",
                where=str(file),
                fix=f"import it with: mesosctl state import {file}",
            )
        session, data = Session(inventory, options), archive.data

    for note in describe_newer_volumes(file, archive, file_passphrase, apps):
        echo(f"note: {note}", err=True, escape=True)

    saved_volumes = None
    if archive.volumes:
        streams = sealed.Streams(file, file_passphrase, len(archive.volumes))  # the encrypted data of each volume
        # During the restore, Marathon keeps each instance stopped until its volumes have been filled. Marathon shows
        # this text as the reason. `archive.made` is the time of the backup.
        hold_reason = instances.format_hold_reason(archive.made)
        source = f"{file.name} (made on {archive.when})"
        saved_volumes = SavedData(archive.volumes, streams, hold_reason, source=source, meter=show_transfer_progress)

    # With --app, restore only those apps. Otherwise restore the whole cluster, further below.
    if apps:
        treat_termination_as_interrupt()
        progress: AppsView[AppsPlan] = AppsView(quiet=False)
        with closing(progress):
            apps_operation = RestoreApps(
                data=data,
                made=archive.made,
                selection=apps,
                replaced=["/" if name == ALL_SELECTED_APPS else name for name in replaced],
                keys=secret_keys.extract_keys(archive),
                saved=saved_volumes,
                registries=control_machine.list_registry_names(archive),
                emit=progress.show_event,
            )
            apps_view = RestoreAppsView(session, file, archive)
            return session.perform(apps_operation, apps_view, yes=yes, dry_run=dry_run, accepted=accept)

    # The old cluster's users and Docker registry logins are not restored. The operation gets only their names, so that
    # it can report what will be missing.
    logins = OldLogins(
        users=control_machine.list_user_names(archive), registries=control_machine.list_registry_names(archive)
    )
    operation = Restore(
        data=data,
        made=archive.when,
        keys=secret_keys.extract_keys(archive),
        saved=saved_volumes,
        replaced=replaced,
        logins=logins,
    )
    view = RestoreView(session, file, archive, data, replaced)
    return session.perform(operation, view, yes=yes, dry_run=dry_run, accepted=accept)


@dataclass
class RestoreView(ClusterView[RestorePlan, Restored]):
    """The view of a restore of the whole cluster. `replaced` has the values of `--replace-volume`."""

    file: Path
    archive: Contents
    data: Data
    replaced: Sequence[str]

    def show_plan(self, plan: RestorePlan, *, dry_run: bool) -> None:
        archive, replaced = self.archive, self.replaced
        if plan.resumed:
            echo("This will continue a restore that was interrupted.")

        # If an interrupted restore has already done everything except filling the volumes, list only the volumes.
        if plan.only_volumes_remain:
            lines = [*_describe_volume_fates(plan.filled, plan, replaced)]
        else:
            data = plan.migration.data if plan.migration else self.data
            lines = [
                *_describe_cluster_data(data),
                *_describe_volume_fates(archive.volumes, plan, replaced),
                *_describe_restore_plan(data, plan),
            ]

        show_list(f"From {self.file}, made on {archive.when} by {archive.by}, into {self.cluster.name}:", lines)

    def show_outcome(self, plan: RestorePlan, outcome: Restored) -> None:
        apps = plural(len(trees.list_app_versions(self.data)), "app")
        volumes = f" and {plural(len(outcome.filled), 'volume')}" if outcome.filled else ""
        echo(f"Restored {apps}{volumes}. Next: mesosctl app list, mesosctl verify", wrap=True)
        outcome.require_complete()

    def document(self, plan: RestorePlan | None, outcome: Restored | None) -> Fields:
        """Return the JSON document: the backup's contents and, if there is a plan, the effects of the restore.

        `plan.lost` has the current apps and settings that the restore will replace. `plan.losses` has the current tasks
        that will be killed, and the volumes that will be released.
        """
        fields = contents_document(self.file, self.archive) | {"tasks": dict(trees.count_running_tasks(self.data))}

        if plan:
            # The plan predicts what will be held or filled, and the outcome tells what really is.
            latest, migration = outcome or plan, plan.migration
            fields |= {
                **build_losses_document(plan.losses),
                **build_endangered_document(plan.cost.endangered),
                "resumed": plan.resumed,
                "lost": {"apps": list(plan.lost.apps), "settings": list(plan.lost.settings)},
                "held_apps": sorted(set(latest.held.values())),
                "filled_volumes": list(map(saved_volume_document, latest.filled)),
                "ending_runs": [{"job": job, "run": run} for job, run in plan.ending_runs],
                "lost_features": list(map(asdict, migration.lost_features)) if migration else [],
                "gained_rights": list(map(asdict, migration.gained_rights)) if migration else [],
                "risks": list(map(asdict, migration.risks)) if migration else [],
                "suspended": list(migration.suspended) if migration else [],
                "disabled_schedules": list(migration.unscheduled) if migration else [],
            }

        return fields

    def refused_plan(self, refusal: RefusedError) -> RestorePlan | None:
        """If the restore was refused, return its plan, so that the JSON document can still show the plan."""
        return refusal.plan if isinstance(refusal, RestoreRefusal) else None


def _describe_cluster_data(data: Data) -> Iterator[str]:
    """Yield a line for each kind of cluster data in a backup: apps, jobs, secrets, settings and other znodes."""
    apps, settings = list(trees.list_app_versions(data)), list(trees.list_master_settings(data))
    yield f"{plural(len(apps), 'app')}: {list_some(sorted(apps), 'in all')}" if apps else "no apps"
    if jobs := trees.list_jobs(data):
        yield f"{plural(len(jobs), 'job')}: {list_some(jobs, 'in all')}"
    if secrets := sorted(trees.list_secrets(data)):
        yield f"{plural(len(secrets), 'secret')} of apps ({list_some(secrets, 'in all')})"
    if settings:
        yield f"settings of the masters: {list_some(settings, 'in all')}"
    if others := trees.list_other_trees(data):
        yield f"other data in ZooKeeper: {list_some(others, 'in all')}"
    if data.foreign:
        yield f"not {list_some(data.foreign, 'in all')} in ZooKeeper, which belongs to another login"


def _describe_replaced_data(volume: SavedVolume, plan: RestorePlan) -> str:
    """Return the end of a sentence that says what happens to an app's current data when a saved volume replaces it.

    Normally the agent keeps the old data for a while in a *trash* folder. If the disk has no room for the old data, the
    agent may delete the data at once (`TOO_FULL_FOR_TRASH`). An agent that has no trash moves the old data to another
    folder, which the message calls "set aside".
    """
    if not plan.has_trash:
        return "will be set aside"
    if not plan.trash_keeps_replaced(volume.app):
        return TOO_FULL_FOR_TRASH
    return f"will go to the trash{plan.trash_caveat(volume.app)}"


def _describe_volume_fates(volumes: Sequence[SavedVolume], plan: RestorePlan, replaced: Sequence[str]) -> Iterator[str]:
    """Yield a line for each saved volume, which says whether it will be used and what happens to existing data."""
    for volume in volumes:
        if volume not in plan.filled and volume.app in plan.already_filled:
            fate = f"will be skipped, because an unfinished restore of this backup has filled it; {HOW_TO_FILL_AGAIN}"
        elif volume not in plan.filled:
            fate = f"will not be used, because the app still has one; to go back to it: --replace-volume {volume.app}"
        elif is_selected(volume.app, replaced):
            fate = click.style(
                f"will replace the app's current data, which {_describe_replaced_data(volume, plan)}", fg="red"
            )
        else:
            fate = "will be filled before the app starts"
        warning = ", which was read while its task ran," if volume.is_live else ""
        yield f"{_describe_volume(volume)}{warning} {fate}"

    # An agent without a trash moves the old contents of a replaced volume to another folder. `plan.previous` lists
    # those folders.
    for host, path in plan.previous:
        yield f"the current data on {host} will be kept in {printable(path)}"
    # Warn about old volumes in the trash that may be deleted to make room for the restored data.
    yield from map(format_endangered_entry, plan.cost.endangered)


def _describe_migration(migration: AdaptedBackup) -> Iterator[str]:
    """Yield the lines about restoring into another implementation of Mesos, such as Apache's.

    An app may lose features or gain rights on that other Mesos. Those changes are not listed here, because the user
    must accept them with `--accept`, and the operation itself prints whatever the user has accepted.
    """
    if migration.suspended:
        yield f"{', '.join(migration.suspended)}: will be scaled to 0 until you apply a corrected definition"
    if migration.unscheduled:
        yield f"the schedules of {', '.join(migration.unscheduled)} will be disabled until you apply these jobs again"
    for risk in migration.risks:
        yield click.style(str(risk), fg="yellow")
    yield "the old cluster will not be contacted: whatever still runs there will run twice"


def _describe_restore_plan(data: Data, plan: RestorePlan) -> Iterator[str]:
    """Yield the lines that say what a full restore will do to the cluster's present data, tasks and services."""
    # The backup also has znodes of programs other than Mesos and Marathon. Such a znode is restored only if the cluster
    # lacks it, and `plan.others` lists these missing znodes. The rest stay unchanged.
    if kept := [name for name in trees.list_other_trees(data) if name not in plan.others]:
        yield f"of these, {list_some(kept, 'in all')} already exist and will be left unchanged"
    if plan.lost:
        yield click.style(
            f"replaces or removes {list_some((*plan.lost.apps, *plan.lost.settings), 'in all')}", fg="red"
        )

    running = plural(trees.count_running_tasks(data).total(), "running task")
    if plan.migration:
        yield f"{running} will be started here"
        yield from _describe_migration(plan.migration)
    else:
        yield f"{running}: each will be kept if that very task still runs, and otherwise started again"

    yield from format_losses(plan.losses)
    for job, run in plan.ending_runs:
        yield click.style(f"the run {run} of the job {job} will end", fg="red")
    if held := sorted(set(plan.held.values())):
        text = f"{list_some(held, 'in all')}: will stay stopped, because neither the backup nor an agent has a volume"
        yield click.style(text, fg="yellow")

    if plan.starts_zookeeper:
        yield "ZooKeeper will be started first"
    yield "Marathon, masters and agents will restart"
