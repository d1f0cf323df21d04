"""Lets a command group accept a second name for a subcommand, without listing that name in the help."""

import click

_SYNONYMS = {"remove": "destroy", "destroy": "remove"}
"""Apps and jobs are destroyed, and secrets are removed. Nobody should have to remember which is which."""


class GroupWithAliases(click.Group):
    """A group in which `remove` and `destroy` stand for each other."""

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return super().get_command(ctx, cmd_name) or super().get_command(ctx, _SYNONYMS.get(cmd_name, cmd_name))
