"""Shared parts of the commands that write or read a backup file: the passphrase, the plan, the question."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from mesosctl.cli import outcome
from mesosctl.cli.common import agree, yes_option
from mesosctl.errors import ExitCode, RefusedError, UsageError
from mesosctl.model import Secret

if TYPE_CHECKING:
    from mesosctl.operations.backup.contents import Contents, SavedVolume
    from mesosctl.operations.backup.previous import KeptBackup

Function = TypeVar("Function", bound=Callable[..., Any])
SHORTEST = 8
"""Characters of a new passphrase."""


def file_options(function: Function) -> Function:
    """Adds FILE, --passphrase, --dry-run and --yes; the command gets `file`, `passphrase`, `dry_run` and `yes`."""
    file = click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
    passphrase = click.option(
        "--passphrase",
        metavar="SECRET",
        help="The file's passphrase, as env:NAME or file:PATH. Default: prompt for it.",
    )
    dry_run = click.option("-n", "--dry-run", is_flag=True, help="Only show what would be written; exits with 2.")
    return file(passphrase(dry_run(yes_option(function))))


def new_passphrase(reference: str | None) -> Secret:
    """The passphrase of a new file. Raises UsageError."""
    passphrase = _passphrase(reference, twice=True)
    if len(passphrase.reveal()) < SHORTEST:
        raise UsageError(f"the passphrase has fewer than {SHORTEST} characters", fix="choose a longer one")
    return passphrase


def opened(file: Path, reference: str | None) -> tuple[Contents, Secret]:
    """Open a backup file. Returns its passphrase too. Raises RefusedError and UsageError."""
    from mesosctl.operations.backup import contents, previous, sealed

    data = sealed.read(file)
    passphrase = _passphrase(reference, twice=False)
    archive = contents.read(data, passphrase, file)
    _note(file, archive)
    if kept := previous.kept_beside(file):
        click.echo(f"note: an earlier file was kept because it may hold more: {kept[-1]}", err=True)
    return archive, passphrase


def _note(file: Path, archive: Contents) -> None:
    """Put the names of what a backup holds into the command's document."""
    made = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(archive.made))
    held: dict[str, object] = {
        "cluster": archive.cluster,
        "made": made,
        "by": archive.by,
        "files": [*archive.files],
        "state": [*archive.state],
    }
    if archive.data:
        from mesosctl.operations.backup import trees
        from mesosctl.operations.backup.instances import omitted

        held["jobs"] = trees.jobs(archive.data)
        held["volumes"] = [saved_document(volume) for volume in archive.volumes]
        held["omitted_volumes"] = [
            {"app": volume.app, "host": volume.host, "id": volume.id, "container_path": volume.path}
            for volume in omitted(archive)
        ]
        held["apps"] = sorted(trees.apps(archive.data))
        held["settings"] = list(trees.settings(archive.data))
        held["znodes"] = list(trees.names(archive.data))
        held["omitted_znodes"] = list(archive.data.foreign)
    outcome.note(cluster=archive.cluster, file=str(file), contents=held)


def saved_document(volume: SavedVolume) -> dict[str, object]:
    return {
        "app": volume.app,
        "host": volume.host,
        "id": volume.id,
        "container_path": volume.path,
        "used_bytes": volume.used_bytes,
        "consistent": not volume.is_live,
    }


def check_target(file: Path) -> str:
    """What writing a backup there would overwrite, "" for nothing. Raises RefusedError for another kind of file."""
    from mesosctl.operations.backup import sealed

    if not file.parent.is_dir():
        raise RefusedError("the folder does not exist", where=str(file.parent), fix="create it, or choose another file")
    if not file.exists():
        return ""
    with file.open("rb") as present:
        if present.read(len(sealed.MAGIC)) != sealed.MAGIC:
            raise RefusedError("exists and is not a backup", where=str(file), fix="choose another file")
    return f"will replace the existing backup, {file}"


def show(title: str, lines: Iterable[str]) -> None:
    click.echo(title)
    for line in lines:
        click.echo(f"  {line}")


def save(
    file: Path, archive: Contents, held: Iterable[str], *, passphrase: str | None, dry_run: bool, yes: bool, after: str
) -> ExitCode:
    """Show what a backup file will hold, and write it; ask first if that replaces one. `after` is the next step."""
    from mesosctl.operations.backup import previous

    replaces = announce(file, archive, held)
    if dry_run:
        return ExitCode.CHANGES_PENDING
    if replaces:
        agree("Replace it?", yes)
    return finish(file, archive, previous.write_over(file, archive, new_passphrase(passphrase)), after)


def announce(file: Path, archive: Contents, held: Iterable[str]) -> bool:
    """Show what a backup file will hold. Returns whether it will replace one."""
    replaces = check_target(file)
    _note(file, archive)
    outcome.note(replaces=bool(replaces), bytes=None, kept=None)
    show(f"{file} will contain, from {archive.cluster}:", held)
    if replaces:
        click.echo(replaces)
    return bool(replaces)


def finish(file: Path, archive: Contents, kept: KeptBackup | None, after: str) -> ExitCode:
    """Record and report that a backup file has been written."""
    from mesosctl.operations.backup import control_machine

    control_machine.remember(archive)
    written = file.stat().st_size
    outcome.note(bytes=written, kept=str(kept.path) if kept else None)
    if kept:
        click.echo(f"warning: the previous file was kept as {kept.path}, because {kept.reason}", err=True)
    click.echo(f"Wrote {file} ({size(written)}). {after}")
    return ExitCode.OK


def size(count: int) -> str:
    """A number of bytes as a user reads it."""
    return f"{count / 1e6:.1f} MB" if count >= 1e6 else f"{max(1, round(count / 1e3))} kB"


def _passphrase(reference: str | None, *, twice: bool) -> Secret:
    if reference:
        from mesosctl.settings.references import secret

        return secret(reference, option="--passphrase")
    if not sys.stdin.isatty():
        raise UsageError(
            "cannot prompt for the passphrase: standard input is not a terminal",
            fix="pass it with --passphrase env:NAME or file:PATH",
        )
    return Secret("asked", click.prompt("Passphrase", hide_input=True, confirmation_prompt=twice, err=True))
