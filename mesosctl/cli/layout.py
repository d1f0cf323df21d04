"""Lays out lists and tables. In a pipe every row stays one line, because scripts read it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from mesosctl.cli.screen import echo, width, wrapped
from mesosctl.support.text import printable

GAP = "  "


def show_list(title: str, lines: Iterable[str]) -> None:
    echo(title)
    for line in lines:
        echo(f"  {line}")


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
