"""The option `backup --check`, which verifies a backup file without an inventory or a cluster."""

import functools
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from mesosctl.cli.backup.files import contents_document, open_backup
from mesosctl.cli.envelope import conclude
from mesosctl.cli.screen import echo
from mesosctl.errors import ExitCode, UsageError
from mesosctl.operations.backup import contents, instances
from mesosctl.support.text import list_some, plural


def check_option(write_backup: Callable[..., ExitCode]) -> Callable[..., ExitCode]:
    """Add --check, which runs instead of the command. Put it above the decorator that looks for the inventory."""

    @click.option("--check", is_flag=True, help="Write nothing, and exit with 0 if FILE is intact. Needs no cluster.")
    @functools.wraps(write_backup)
    def command(check: bool, file: Path, passphrase: str | None, yes: bool, **options: Any) -> ExitCode:
        if not check:
            return write_backup(file=file, passphrase=passphrase, yes=yes, **options)
        if any(options.values()):
            raise UsageError("--check only reads an existing file", fix="pass only FILE, --passphrase and --output")

        archive, secret = open_backup(file, passphrase)
        contents.verify_volumes(file, archive, secret)
        kind = f"a backup with {plural(len(archive.volumes), 'volume')}" if archive.data else "a state export"
        omitted = sorted({volume.app for volume in instances.find_omitted_volumes(archive)})
        state = f"intact, but lacks the volumes of {list_some(omitted, 'in all')}" if omitted else "intact"
        echo(f"{file} is {state}: {kind}, made from {archive.cluster} on {archive.when} by {archive.by}", escape=True)
        return conclude(ExitCode.OK, lambda: contents_document(file, archive))

    return command
