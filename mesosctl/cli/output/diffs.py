"""Shows how two definitions differ."""

from __future__ import annotations

from collections.abc import Iterable

from mesosctl.cli.layout import say

_COLOURS = {"+": "green", "-": "red", "@": "cyan"}


def show_diff(lines: Iterable[str]) -> None:
    """Print a unified diff."""
    for line in lines:
        say(line, colour=_COLOURS.get(line[:1]))
