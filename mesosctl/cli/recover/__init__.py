"""The command group `mesosctl recover`. Each subcommand handles one kind of disaster, and has its own module."""

import click

from mesosctl.cli.recover import quorum, vault, without_backup


@click.group(short_help="Get a cluster working again after a disaster.")
def recover() -> None:
    """Get a cluster working again after a disaster.

    Run `mesosctl doctor` first: it tells you which of these commands you need. To restore a backup, use `mesosctl
    restore`.

    \b
    Example:
      mesosctl recover quorum m2 m3
    """


for command in (quorum.quorum, vault.secrets, without_backup.without_backup):
    recover.add_command(command)
