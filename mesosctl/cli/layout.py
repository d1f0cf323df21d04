"""Fits tables and long lines to the terminal. In a pipe every row stays one line, because scripts read it."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator, Sequence

import click

from mesosctl.cli.screen import echo, screen
from mesosctl.support.text import printable

GAP = "  "
WORD = r"(?<=:) mesosctl [^,;]{1,60}$| *(?:`[^`]*`|[^ ])+"
"""What is never broken: a command after a colon at the end of a line, or a word with its quoted commands."""


def say(text: str = "", *, colour: str | None = None, err: bool = False) -> None:
    """Print a line that may quote an app or the output of a task."""
    echo(click.style(printable(text), fg=colour) if colour else printable(text), err=err)


def tell(*lines: str, err: bool = False, always: bool = False) -> None:
    """Print messages, fitted to the terminal. See `echo` for the options."""
    for line in lines:
        echo(fitted(line, err=err), err=err, always=always)


def show_list(title: str, lines: Iterable[str]) -> None:
    echo(title)
    for line in lines:
        echo(f"  {line}")


def width(*, err: bool = False) -> int:
    """The number of characters that fit into a line of standard output, or of standard error."""
    import shutil  # it loads three compression libraries, and most commands print no table

    stream = sys.stderr if err else screen.stream
    return shutil.get_terminal_size((sys.maxsize, 40)).columns if stream.isatty() else sys.maxsize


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


def fitted(text: str, *, err: bool = False) -> str:
    """A message whose long lines continue below themselves, indented. Quoted source and diffs stay as they are."""
    lines = text.split("\n")
    shown = []
    for line, following in zip(lines, [*lines[1:], ""], strict=True):
        is_quoted = following.lstrip(" |").startswith("^") or click.unstyle(line).startswith(("+", "-"))
        depth = len(line) - len(line.lstrip(" "))
        shown.append(line if is_quoted else wrapped(line, min(depth + 2, max(depth, 4)), err=err))
    return "\n".join(shown)


def wrapped(text: str, indent: int = 2, *, err: bool = False) -> str:
    """A text, which may have colours, broken at blanks. `Commands` stay whole, so that they can be copied."""
    room = width(err=err)
    if len(text) <= room:
        return text
    lines = []
    for line in text.split("\n"):
        lines.append("")
        for word in re.findall(WORD, line):
            if lines[-1].strip(" →") and len(click.unstyle(lines[-1] + word)) > room:
                lines.append(" " * indent + word.lstrip())
            else:
                lines[-1] += word
    return "\n".join(lines)
