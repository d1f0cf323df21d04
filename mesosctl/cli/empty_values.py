"""Keeps an unset shell variable from choosing what a command destroys.

Most commands treat an empty value like a missing one, so `reset --limit "$UNSET"` would select every host. Every
command line is therefore checked here before its command runs. A destructive command refuses an empty value that
selects its target. Any other empty value keeps its meaning, and causes a warning.

Environment variables are not checked, because an empty one counts as unset.
"""

import copy
import re
from collections.abc import Sequence

import click

from mesosctl.errors import UsageError
lazy from mesosctl.cli import screen
lazy from mesosctl.cli.screen import PENDING_DOCUMENT_KEY

STRICT_COMMANDS = {
    "delete": (
        *("reset", "remove", "replace", "unlock", "proxy unset", "lab down"),
        *("app destroy", "job destroy", "secret remove", "volume purge", "volume start-empty"),
    ),
    "stop": ("stop-cluster", "drain", "app kill", "app cancel", "job stop", "lab stop", "lab partition"),
    "restart": ("restart", "reboot", "patch", "app restart"),
    "revoke": ("keys revoke", "user remove"),
    "run the user's command": ("exec", "ssh", "app exec", "job run", "lab ssh"),
}
"""The commands that refuse an empty target, by their purpose."""

_NOT_TARGETS = {"--accept", "--agent-user", "--ca-file", "--cmd", "--image", "--user", "--var", "--yes-really"}
"""The options of those commands that select no target. All others do, so that a new parameter is safe by default."""

_EMPTY = re.compile(r"[\s,]*|//+")
"""Matches what is left of `"$A"`, `"$A, $B"` or `"/$A/$B"`. A single slash is the name of the root group."""


def check_empty_values(root: click.Context, command: click.Command, arguments: Sequence[str]) -> None:
    """Raise UsageError if the arguments of a top-level command have an empty target. Warn of other empty values."""
    context = _parse_as_typed(root, command, arguments)
    labels = [get_label(param) for param in context.command.params if _is_given_empty(context, param)]
    if not labels:
        return

    for label in labels:
        if not _must_have_value(context, label):
            screen.echo(f"warning: {label} is empty; check for an unset shell variable", wrap=True, err=True)
            continue

        if context.params.get("output") in ("json", "yaml"):
            root.meta[PENDING_DOCUMENT_KEY] = context
        raise UsageError(
            f"{label} is empty, so `{_get_command_name(context)}` did nothing",
            fix="give it a value; in a script, check for an unset variable",
        )


def accepts_text(param: click.Parameter) -> bool:
    """Return whether a parameter's value is a text or a path. click itself rejects an empty number or choice."""
    return param.type.name not in ("boolean", "choice", "integer", "integer range", "float", "float range")


def get_label(param: click.Parameter) -> str:
    """Return a parameter's name as the help shows it, such as `--limit` or `HOST`."""
    if isinstance(param, click.Option):
        return max(param.opts, key=len)
    return re.sub(r"[][. -]", "", param.human_readable_name)


def _parse_as_typed(parent: click.Context, command: click.Command, arguments: Sequence[str]) -> click.Context:
    """Return the context of the innermost subcommand, with each text as the user has typed it.

    A copy of the command does the parsing, because the real parameters hide or convert values, and open files. Mistakes
    are left for the real command to report.
    """
    if isinstance(command, click.Group):
        context = click.Context(command, parent, info_name=command.name)
        for position, word in enumerate(arguments):
            if subcommand := command.get_command(context, word):
                return _parse_as_typed(context, subcommand, arguments[position + 1 :])

    plain_command = copy.copy(command)
    plain_command.params = [copy.copy(param) for param in command.params]
    for param in plain_command.params:
        param.callback = None
        param.expose_value = True
        if accepts_text(param):
            param.type = click.UNPROCESSED
    return plain_command.make_context(command.name, list(arguments), parent, resilient_parsing=True)


def _is_given_empty(context: click.Context, param: click.Parameter) -> bool:
    name = param.name or ""
    # The words of the user's own command may well be empty, as in `exec -- grep -c '' FILE`.
    if name == "command" or context.get_parameter_source(name) is not click.core.ParameterSource.COMMANDLINE:
        return False

    given = context.params.get(name)
    values = given if isinstance(given, tuple) else (given,)
    # `destroy "/$UNSET"` names no app or job. Only with --group does the slash have a meaning.
    if context.command.name == "destroy" and "/" in values and not context.params.get("group"):
        return True
    return any(isinstance(value, str) and _EMPTY.fullmatch(value) for value in values)


def _must_have_value(context: click.Context, label: str) -> bool:
    if label in _NOT_TARGETS:
        return False

    match _get_command_name(context):
        case "proxy set":
            return label == "URL"
        case "app apply":
            return bool(context.params["prune"])
        case "app scale":
            return bool(context.params["instances"] == 0)
        case name:
            return any(name in commands for commands in STRICT_COMMANDS.values())


def _get_command_name(context: click.Context) -> str:
    """Return a name such as `app destroy`, even if the user has typed an alias."""
    return context.command_path.removeprefix(f"{context.find_root().command_path} ")
