"""Prints the difference between two definitions of an app or a job, as a coloured unified diff."""

from collections.abc import Iterable

from mesosctl.cli.screen import echo

_COLOURS = {"+": "green", "-": "red", "@": "cyan"}


def show_diff(lines: Iterable[str]) -> None:
    """Print the lines of a unified diff, coloured by their first character."""
    for line in lines:
        echo(line, escape=True, colour=_COLOURS.get(line[:1]))
