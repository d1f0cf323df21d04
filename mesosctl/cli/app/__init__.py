"""`mesosctl app`: apps on the cluster's Marathon.

A command's module is imported when the command is called: scripts run `app list` and `app show` in loops.
"""

from __future__ import annotations

import importlib
from collections.abc import Iterator, Mapping

import click

COMMANDS = {
    "apply": "apply:apply",
    "run": "run:run",
    "list": "show:list_",
    "show": "show:show",
    "scale": "change:scale",
    "restart": "change:restart",
    "update": "change:update",
    "kill": "change:kill",
    "history": "history:history",
    "rollback": "history:rollback",
    "cancel": "history:cancel",
    "destroy": "destroy:destroy",
    "wait": "change:wait",
    "logs": "logs:logs",
    "exec": "exec:exec_",
}
"""The `module:attribute` of each command."""


class _LazyCommands(Mapping[str, click.Command]):
    def __getitem__(self, name: str) -> click.Command:
        module, _, attribute = COMMANDS[name].partition(":")
        command: click.Command = getattr(importlib.import_module(f"mesosctl.cli.app.{module}"), attribute)
        return command

    def __iter__(self) -> Iterator[str]:
        return iter(COMMANDS)

    def __len__(self) -> int:
        return len(COMMANDS)


@click.group(short_help="Run, show, change and remove apps on Marathon.")
def app() -> None:
    """Run, show, change and remove apps on Marathon. Pods work wherever apps do.

    Marathon's address comes from the inventory or from --marathon. Commands that change something follow the deployment
    and exit with 0 when it is done, or with 1 if it fails or takes longer than --timeout.
    """


app.commands = _LazyCommands()  # type: ignore[assignment]
