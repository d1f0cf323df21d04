"""`mesosctl backup` and `restore`: the state of a whole cluster in one file, and back."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from mesosctl.cli import outcome
from mesosctl.cli.backup_file import check_target, file_options, opened, save, show
from mesosctl.cli.common import (
    RunOptions,
    ask_login_option,
    ask_sudo_option,
    inventory_only_option,
    run_options_without,
)
from mesosctl.cli.losses import loss_lines, note_losses
from mesosctl.errors import ExitCode, MesosctlError, RefusedError
from mesosctl.tasks.refusal import some
from mesosctl.text import plural

if TYPE_CHECKING:
    from mesosctl.operations.backup.contents import Data
    from mesosctl.operations.restore import RestorePlan

LOSSES = ("lost-apps", "lost-settings", "lost-volumes")
"""The ids that `restore --accept` takes."""


@click.command(short_help="Save the cluster's data, keys and inventory in one encrypted file.")
@outcome.documented("backup")
@inventory_only_option
@file_options
@ask_login_option
@ask_sudo_option
def backup(
    file: Path, inventory: Path, passphrase: str | None, dry_run: bool, yes: bool, ask_login: bool, ask_sudo: bool
) -> ExitCode:
    """Save the cluster's data, keys and inventory in one encrypted FILE.

    It holds Marathon's apps, the masters' settings and all other data in ZooKeeper, as they are at one moment, and
    everything that `mesosctl state export` saves. Changes nothing on the hosts, and does not stop anything. Data of
    tasks, such as persistent volumes, is not in it.
    """
    from mesosctl.cli.session import Session
    from mesosctl.clients.endpoints import require_secrets
    from mesosctl.inspection.disasters import lost_data
    from mesosctl.inventory.load import read
    from mesosctl.operations.backup import control_machine, secret_keys, trees, znodes
    from mesosctl.operations.refusals import refuse
    from mesosctl.operations.users import current_users
    from mesosctl.security import users

    session = Session(inventory, RunOptions(ask_login=ask_login, ask_sudo=ask_sudo))
    check_target(file)  # before the hosts are asked
    require_secrets(session.cluster)
    with znodes.connected(session.cluster) as zookeeper:
        data = trees.read(zookeeper, session.cluster)
    if trees.interrupted(data) is not None:
        raise RefusedError("a restore of this cluster was interrupted", fix="finish it first: mesosctl restore FILE")
    if not trees.apps(data):  # a nightly run must not replace the last good backup by an empty one
        with session.run("backup") as run:
            run.gather()
        if loss := lost_data(session.cluster, run.facts):
            refuse([loss.refusal()])
    if not dry_run:  # another control machine may have changed the users
        users.keep(replace(session.cluster, users=current_users(session.context)))
        secret_keys.fetch(session.context, data)
    loaded = read(inventory)
    try:
        found = control_machine.collect(inventory, loaded, session.cluster, data)
    except OSError as error:
        raise MesosctlError(f"cannot be read: {error.strerror}", where=error.filename) from None
    held = [*_held(data), *control_machine.summary(found, inventory, loaded)]
    after = "Next: keep a copy on another machine, and store the passphrase separately"
    return save(file, found, held, passphrase=passphrase, dry_run=dry_run, yes=yes, after=after)


@click.command(short_help="Restore the apps and settings of a backup.")
@outcome.documented("restore")
@inventory_only_option
@click.option(
    "--accept",
    type=click.Choice(LOSSES),
    multiple=True,
    help="Replace apps, secrets or settings of the masters, or release volumes, that the backup does not have.",
)
@file_options
@run_options_without("limit", "output")
def restore(
    file: Path,
    inventory: Path,
    accept: tuple[str, ...],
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

    To restore the keys and the inventory, use `mesosctl state import FILE`.
    """
    from mesosctl.cli.session import Session
    from mesosctl.operations.backup import secret_keys, trees
    from mesosctl.operations.restore import Restore, RestoreRefusal

    found = opened(file, passphrase)
    if found.data is None:
        raise RefusedError(
            "this is an export of a control machine, and has none of the cluster's data",
            where=str(file),
            fix=f"import it with: mesosctl state import {file}",
        )
    session, data = Session(inventory, options), found.data
    outcome.note(cluster=session.cluster.name, tasks=dict(trees.tasks(data)))

    def show_plan(plan: RestorePlan) -> None:
        _note(plan)
        if plan.resumed:
            click.echo("This will continue a restore that was interrupted.")
        show(f"From {file}, made on {found.when} by {found.by}, into {session.cluster.name}:", _plan(data, plan))

    operation = Restore(data, found.when, secret_keys.of(found))
    try:
        done = session.perform(operation, yes=yes, dry_run=dry_run, accepted=accept, show=show_plan)
    except RestoreRefusal as refusal:
        _note(refusal.plan)
        raise
    if not done.outcome:
        return ExitCode.CHANGES_PENDING
    outcome.note(empty_volumes=list(done.outcome.empty_volumes))
    click.echo(f"Restored {plural(len(trees.apps(data)), 'app')}. Next: mesosctl app list, mesosctl verify")
    return ExitCode.OK


def _note(plan: RestorePlan) -> None:
    lost = {"apps": list(plan.lost.apps), "settings": list(plan.lost.settings)}
    note_losses(plan.losses)
    outcome.note(resumed=plan.resumed, lost=lost, empty_volumes=list(plan.empty_volumes))


def _held(data: Data) -> Iterator[str]:
    """Describe the cluster's data in a backup, a line each."""
    from mesosctl.operations.backup import trees

    apps, settings = list(trees.apps(data)), list(trees.settings(data))
    yield f"{plural(len(apps), 'app')}: {some(sorted(apps), 'in all')}" if apps else "no apps"
    if secrets := sorted(trees.secrets(data)):
        yield f"{plural(len(secrets), 'secret')} of apps ({some(secrets, 'in all')})"
    if settings:
        yield f"settings of the masters: {some(settings, 'in all')}"
    if others := trees.names(data):
        yield f"other data in ZooKeeper: {some(others, 'in all')}"
    if data.foreign:
        yield f"not {some(data.foreign, 'in all')} in ZooKeeper, which belongs to another login"


def _plan(data: Data, plan: RestorePlan) -> Iterator[str]:
    from mesosctl.operations.backup import trees

    yield from _held(data)
    if kept := [name for name in trees.names(data) if name not in plan.others]:
        yield f"of these, {some(kept, 'in all')} already exist and will be left unchanged"
    if plan.lost:
        yield click.style(f"replaces {some((*plan.lost.apps, *plan.lost.settings), 'in all')}", fg="red")
    yield (
        f"{trees.tasks(data).total()} tasks were running; any that are still running on this cluster's agents will "
        "be kept"
    )
    yield from loss_lines(plan.losses)
    if plan.empty_volumes:
        empty = some(plan.empty_volumes, "in all")
        yield click.style(f"{empty}: will start with an empty volume, because no agent has its old one", fg="yellow")
    if plan.starts_zookeeper:
        yield "ZooKeeper will be started first"
    yield "Marathon, masters and agents will restart"
