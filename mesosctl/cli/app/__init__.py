"""Defines the command group `mesosctl app`, for the apps and pods on the cluster's Marathon.

The module of each subcommand is imported only when that command is run. Startup time matters, because scripts run
commands such as `app list` in loops.
"""

import importlib
from collections.abc import Iterator, Mapping

import click

from mesosctl.cli.aliases import GroupWithAliases

COMMANDS = {
    "apply": "apply:apply",
    "run": "run:run",
    "list": "list:list_",
    "show": "show:show",
    "scale": "change:scale",
    "restart": "change:restart",
    "update": "change:update",
    "kill": "change:kill",
    "history": "history:history",
    "rollback": "rollback:rollback",
    "cancel": "rollback:cancel",
    "destroy": "destroy:destroy",
    "wait": "change:wait",
    "logs": "logs:logs",
    "exec": "exec:exec_",
}
"""For each subcommand, where this package defines it, as `module:attribute`."""
FOREIGN_COMMANDS = {
    **dict.fromkeys(("delete", "rm", "down"), "destroy"),
    **dict.fromkeys(("create", "deploy", "up"), "apply"),
    **dict.fromkeys(("get", "ls", "ps"), "list"),
    **dict.fromkeys(("describe", "inspect", "status"), "show"),
    "start": "scale ID 1",
    "stop": "scale ID 0",
    "undo": "rollback",
}
"""Maps subcommands that users know from kubectl, Docker or Compose to our equivalents.

These words are not accepted as commands. The error message suggests the equivalent instead.
"""


class _LazyCommands(Mapping[str, click.Command]):
    """The subcommands by name. A subcommand's module is imported when its name is looked up."""

    def __getitem__(self, name: str) -> click.Command:
        module, _, attribute = COMMANDS[name].partition(":")
        command: click.Command = getattr(importlib.import_module(f"mesosctl.cli.app.{module}"), attribute)
        return command

    def __iter__(self) -> Iterator[str]:
        return iter(COMMANDS)

    def __len__(self) -> int:
        return len(COMMANDS)


class _AppGroup(GroupWithAliases):
    """A click group that suggests the right subcommand to someone who types a subcommand of another tool."""

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if args and args[0] in FOREIGN_COMMANDS and not ctx.resilient_parsing:
            ctx.fail(f"there is no command {args[0]}; did you mean {FOREIGN_COMMANDS[args[0]]}?")
        return super().resolve_command(ctx, args)


@click.group(cls=_AppGroup, short_help="Deploy, inspect, change and remove apps.")
def app() -> None:
    """Deploy, inspect, change and remove apps.

    An app is a long-running service, like a service in Docker Compose. Marathon, the cluster's scheduler, keeps the
    requested number of its instances running. A pod is a set of containers that run together on one host. These
    commands accept a pod wherever they accept an app.

    Marathon's address comes from the inventory, or from --marathon.

    A command that changes an app starts a deployment, and shows its progress. It exits with 0 when the deployment is
    complete, and with 1 if the deployment fails or takes longer than --timeout.

    \b
    Examples:
      mesosctl example web > web.yaml
      mesosctl app apply web.yaml
      mesosctl app logs web
    """


app.commands = _LazyCommands()  # type: ignore[assignment]
