"""Shows how two definitions differ."""

from __future__ import annotations

from collections.abc import Iterable

from mesosctl.cli.screen import echo

_COLOURS = {"+": "green", "-": "red", "@": "cyan"}


def show_diff(lines: Iterable[str]) -> None:
    """Print a unified diff."""
    for line in lines:
        echo(line, escape=True, colour=_COLOURS.get(line[:1]))
