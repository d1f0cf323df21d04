"""Refuses a command line on which a value is empty, or is replaced by a later one.

A command would treat an empty value like a missing one, so `reset --limit "$UNSET"` would select every host. And of
`-i common.yaml -i hosts.yaml`, click keeps only the last. Every command line is therefore checked here before its
command runs.

Environment variables are not checked, because an empty one counts as unset.
"""

import copy
import re
from collections.abc import Sequence

import click

from mesosctl.errors import UsageError
lazy from mesosctl.cli.screen import PENDING_DOCUMENT_KEY

_MAY_BE_EMPTY = ("COMMAND", "--accept", "--data")
"""The parameters whose empty value means what it says, as in `exec -- grep -c '' FILE`."""

_EMPTY = re.compile(r"[\s,]*|//+")
"""Matches what is left of `"$A"`, `"$A, $B"` or `"/$A/$B"`. A single slash is the name of the root group."""


def check_given_values(root: click.Context, command: click.Command, arguments: Sequence[str]) -> None:
    """Raise UsageError if a top-level command is given an empty value, or two values where it accepts one."""
    context, single_options = _parse_as_typed(root, command, arguments)
    for param in filter(accepts_text, context.command.params):
        values = _list_given_values(context, param)
        if get_label(param) not in _MAY_BE_EMPTY and any(_is_empty(context, value) for value in values):
            problem, fix = "is empty", "give it a value; in a script, check for an unset variable"
        elif param in single_options and len(set(values)) > 1:
            problem, fix = "is given twice", "give it once; it accepts only one value"
        else:
            continue

        if context.params.get("output") in ("json", "yaml"):
            root.meta[PENDING_DOCUMENT_KEY] = context
        raise UsageError(f"{get_label(param)} {problem}, so `{_get_command_name(context)}` did nothing", fix=fix)


def accepts_text(param: click.Parameter) -> bool:
    """Return whether a parameter's value is a text or a path. click itself rejects an empty number or choice."""
    return param.type.name not in ("boolean", "choice", "integer", "integer range", "float", "float range")


def get_label(param: click.Parameter) -> str:
    """Return a parameter's name as the help shows it, such as `--limit` or `HOST`."""
    if isinstance(param, click.Option):
        return max(param.opts, key=len)
    return re.sub(r"[][. -]", "", param.human_readable_name)


def _parse_as_typed(
    parent: click.Context, command: click.Command, arguments: Sequence[str]
) -> tuple[click.Context, list[click.Option]]:
    """Return the context of the innermost subcommand, and those of its options that accept only one text.

    The context has every text as the user has typed it. A copy of the command does the parsing, because the real
    parameters drop or convert values, and open files. Mistakes are left for the real command to report.
    """
    if isinstance(command, click.Group):
        context = click.Context(command, parent, info_name=command.name)
        for position, word in enumerate(arguments):
            if subcommand := command.get_command(context, word):
                return _parse_as_typed(context, subcommand, arguments[position + 1 :])

    plain_command = copy.copy(command)
    plain_command.params = [copy.copy(param) for param in command.params]
    single_options = []
    for param in plain_command.params:
        param.callback = None
        param.expose_value = True
        if accepts_text(param):
            param.type = click.UNPROCESSED
            if isinstance(param, click.Option) and not param.multiple:
                param.multiple, param.default = True, ()
                single_options.append(param)
    return plain_command.make_context(command.name, list(arguments), parent, resilient_parsing=True), single_options


def _list_given_values(context: click.Context, param: click.Parameter) -> list[str]:
    name = param.name or ""
    if context.get_parameter_source(name) is not click.core.ParameterSource.COMMANDLINE:
        return []
    given = context.params.get(name)
    return [value for value in (given if isinstance(given, tuple) else (given,)) if isinstance(value, str)]


def _is_empty(context: click.Context, value: str) -> bool:
    # `destroy "/$UNSET"` names no app or job. Only with --group does the slash have a meaning.
    if context.command.name == "destroy" and value == "/":
        return not context.params.get("group")
    return bool(_EMPTY.fullmatch(value))


def _get_command_name(context: click.Context) -> str:
    """Return a name such as `app destroy`, even if the user has typed an alias."""
    return context.command_path.removeprefix(f"{context.find_root().command_path} ")
