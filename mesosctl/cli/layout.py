"""Fits tables and long lines to the terminal. In a pipe every row stays one line, because scripts read it."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Sequence

import click

from mesosctl.text import printable

GAP = "  "


def say(text: str = "", *, colour: str | None = None, err: bool = False) -> None:
    """Print a line that may quote an app or the output of a task."""
    click.echo(click.style(printable(text), fg=colour) if colour else printable(text), err=err)


def width() -> int:
    """The number of characters that fit into a line."""
    import shutil  # it loads three compression libraries, and most commands print no table

    return shutil.get_terminal_size((sys.maxsize, 40)).columns if sys.stdout.isatty() else sys.maxsize


def columns(rows: Sequence[tuple[str, ...]], fold: int | None = None) -> Iterator[str]:
    """Rows as aligned columns. If they are too wide, each continues on an indented line, because ids and fingerprints
    are useless when cut: from the column with the index `fold`, or from the first one that does not fit."""
    rows = [tuple(printable(cell).replace("\n", r"\n") for cell in row) for row in rows]  # no cell can forge a row
    sizes = [max(map(len, column)) + len(GAP) for column in zip(*rows, strict=True)]
    room = width() + len(GAP)
    fit = max(1, sum(sum(sizes[: number + 1]) <= room for number in range(len(sizes))))
    if fold and fit < len(sizes):
        fit = min(fit, fold)
    for row in rows:
        cells = [cell.ljust(size) for cell, size in zip(row, sizes, strict=True)]
        yield "".join(cells[:fit]).rstrip()
        if rest := "".join(cells[fit:]).rstrip():
            yield wrapped(GAP + rest)


def wrapped(text: str, indent: int = 2) -> str:
    """A text, which may have colours, broken at blanks. `Commands` stay whole, so that they can be copied."""
    room = width()
    lines = []
    for line in text.split("\n"):
        lines.append("")
        for word in re.findall(r" *(?:`[^`]*`|[^ ])+", line):
            if lines[-1].strip(" →") and len(click.unstyle(lines[-1] + word)) > room:
                lines.append(" " * indent + word.lstrip())
            else:
                lines[-1] += word
    return "\n".join(lines)
