"""Finds the commands in a piece of advice, as a reader would copy them."""

from __future__ import annotations

import re

from click.shell_completion import split_arg_string

from mesosctl.cli import COMMANDS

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
