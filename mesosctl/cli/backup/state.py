"""`mesosctl state`: takes everything that a control machine has of a cluster to another one."""

from __future__ import annotations

import os
from contextlib import nullcontext
from pathlib import Path

import click

from mesosctl.cli import outcome
from mesosctl.cli.backup.files import file_options, opened, save, show
from mesosctl.cli.common import accept_option, agree, inventory_only_option
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.inventory.find import DEFAULT, VARIABLE
from mesosctl.support.text import plural


@click.group()
def state() -> None:
    """Move the inventory, keys and known hosts to another control machine.

    Daily work needs only the inventory and SSH. To issue certificates, a machine needs the key of the cluster's
    authority from an export, once for each rotation. A new machine in place of a lost one needs only the last export or
    backup, and its passphrase.
    """


@state.command()
@outcome.documented("state export")
@inventory_only_option
@file_options
def export(file: Path, inventory: Path, passphrase: str | None, dry_run: bool, yes: bool) -> ExitCode:
    """Write the inventory and the cluster's keys into one encrypted FILE.

    It holds the inventory, the files in its folder that it names, and the keys, known hosts and audit log that mesosctl
    keeps on this machine. Works without the hosts; `mesosctl backup` also saves the cluster's data.
    """
    from mesosctl.inventory.load import read
    from mesosctl.operations.backup import control_machine
    from mesosctl.settings.problem import InvalidInventory

    loaded = read(inventory, require_secrets=False)
    if loaded.cluster is None:
        raise InvalidInventory(inventory, loaded.problems)
    try:
        archive = control_machine.collect(inventory, loaded, loaded.cluster)
    except OSError as error:
        raise MesosctlError(f"cannot be read: {error.strerror}", where=error.filename) from None
    held = control_machine.summary(archive, inventory, loaded)
    after = f"On the other machine: mesosctl state import {file.name}"
    return save(file, archive, held, passphrase=passphrase, dry_run=dry_run, yes=yes, after=after)


@state.command("import")
@outcome.documented("state import")
@click.option(
    "-i",
    "--inventory",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path),
    help=f"Where to write the inventory. Default: ${VARIABLE} or ./{DEFAULT}.",
)
@accept_option
@file_options
def import_(
    file: Path, inventory: Path | None, accepted: tuple[str, ...], passphrase: str | None, dry_run: bool, yes: bool
) -> ExitCode:
    """Import the inventory, keys and known hosts from an export or backup FILE.

    Adds what this machine lacks, and replaces what is damaged or older here, keeping a copy. Refuses certificates and
    passwords that are unrelated to this machine's. This machine keeps its own operator's key if it has one.
    """
    from mesosctl.operations.backup import control_machine

    archive, _ = opened(file, passphrase)
    target = inventory or Path(os.environ.get(VARIABLE) or DEFAULT)
    try:
        with nullcontext() if dry_run else control_machine.locked(archive.cluster):
            changes = list(control_machine.changes(archive, target, accepted))
            kept = control_machine.kept(archive, target, [change.path for change in changes])
            outcome.note(changes=[{"path": str(change.path), "change": change.what} for change in changes])
            for path in kept:
                why = "is tracked by git" if control_machine.is_in_git(path) else "was changed after this export"
                click.echo(f"{path} {why}, so it will be kept. To get the exported one, delete it first.")
            if not changes:
                click.echo(
                    f"Nothing to change: this machine already has everything in {file}, made on {archive.when} by "
                    f"{archive.by}"
                )
                if not dry_run:
                    control_machine.remember(archive)
                return ExitCode.OK
            show(
                f"From {file}, made on {archive.when} by {archive.by}, for the cluster {archive.cluster}:",
                (f"{change.path}  {change.what}" for change in changes),
            )
            if dry_run:
                return ExitCode.CHANGES_PENDING
            agree("Write these files?", yes)
            control_machine.apply(changes, archive)
    except OSError as error:
        raise MesosctlError(
            f"cannot be read or written: {error.strerror}", where=error.filename, fix="correct it, and run this again"
        ) from None
    absent = control_machine.absent(target)
    outcome.note(missing=[str(path) for path in absent])
    first = f"copy {', '.join(map(str, absent))}, which the inventory names, to this machine; then " if absent else ""
    click.echo(f"Wrote {plural(len(changes), 'file')}. Next: {first}mesosctl plan {target}")
    if any(change.what == control_machine.OPERATOR_KEY for change in changes):
        click.echo(
            f"This machine logs in with the SSH key of {archive.by}. To get its own: mesosctl keys push {target}"
        )
    return ExitCode.OK
