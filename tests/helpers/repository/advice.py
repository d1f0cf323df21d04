"""Finds the commands in a piece of advice, as a reader would copy them, and parses them."""

from __future__ import annotations

import re

import click
from click.shell_completion import split_arg_string

from mesosctl.cli import COMMANDS, root
from mesosctl.problems.catalogue import is_known

_PROSE = "and|or|to|first|again|shows|lists|says|starts|restarts|restores|installs|moves"
"""Words with which a sentence goes on after a command that is not in backticks."""
_COMMAND = re.compile(
    rf"""`mesosctl\ (?P<quoted>[^`]+)`
    | (?P<announced>:\ +|\()? (?<![\w/.`-]) mesosctl\ (?!(?:has|is|does|cannot)\ ) (?P<bare>(?:'[^']*'|[^\n])+?)
      (?= [.,:]?$ | [.,:]\s | [;)\n] | \ [ (&|<>] | \ (?:{_PROSE})\b )""",
    re.VERBOSE,
)


def commands_in(text: str) -> list[list[str]]:
    """Return the arguments of each `mesosctl …` command.

    "mesosctl" is also the subject of sentences. It begins a command in backticks, after a colon or a parenthesis, and
    before the name of a command.
    """
    return [
        split_arg_string(match["quoted"] or match["bare"])
        for match in _COMMAND.finditer(text)
        if match["quoted"] or match["announced"] or match["bare"].partition(" ")[0] in COMMANDS
    ]


def is_placeholder(word: str) -> bool:
    return "{" in word or "%" in word or word.isupper()


def parse(words: list[str]) -> None:
    """Parse arguments with the commands' own parsers, which runs nothing. Raises click.UsageError."""
    command: click.Command = root
    while isinstance(command, click.Group) and words and not words[0].startswith("-"):
        name, *words = words
        if is_placeholder(name):
            return
        if not (subcommand := command.get_command(click.Context(command), name)):
            raise click.UsageError(f"no command {name}")
        command = subcommand
    context = click.Context(command, **command.context_settings)
    values, surplus, _ = command.make_parser(context).parse_args(list(words))
    if not all(map(is_placeholder, surplus)):
        raise click.UsageError(f"surplus arguments {surplus}")
    for parameter in command.params:
        given = values.get(parameter.name)
        for value in given if isinstance(given, list | tuple) else [given]:
            if isinstance(value, str) and not is_placeholder(value):
                check_value(parameter, value)


def check_value(parameter: click.Parameter, value: str) -> None:
    if isinstance(parameter.type, click.Choice):
        parameter.type.convert(value, parameter, None)
    elif "--accept" in parameter.opts and not is_known(value):
        raise click.UsageError(f"no id {value}")
    elif "inventory" in parameter.name and not value.endswith(".yaml"):  # this argument would swallow any stray word
        raise click.UsageError(f"{value} would be taken for the inventory")
