"""The command group `mesosctl recover`. Each subcommand handles one kind of disaster, and has its own module."""

from __future__ import annotations

import click

from mesosctl.cli.recover import quorum, vault, without_backup


@click.group(short_help="Get a cluster back after a disaster.")
def recover() -> None:
    """Get a cluster back after a disaster.

    `mesosctl doctor` says which of these is needed. To restore a backup, use `mesosctl restore`.
    """


for command in (quorum.quorum, vault.secrets, without_backup.without_backup):
    recover.add_command(command)
