"""Lays out the lists and tables that commands print.

If a table is too wide for the terminal, each row is split over two lines. Output to a pipe has no width limit, so that
every row stays on one line for the scripts that read it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate

from mesosctl.cli.screen import echo, get_line_width, wrap_text
from mesosctl.support.text import printable

GAP = "  "


def show_list(title: str, lines: Iterable[str]) -> None:
    echo(title)
    for line in lines:
        echo(f"  {line}")


def format_columns(rows: Sequence[tuple[str, ...]], fold: int | None = None) -> Iterator[str]:
    """Yield the lines of a table with aligned columns.

    If the table is too wide, each row continues on an indented line. Cells are never cut, because that would make ids
    and fingerprints useless. The second line begins with the first column that does not fit, or with the column at
    index `fold` if that comes earlier.
    """
    # Escape control characters and line breaks, so that no cell can fake another row.
    rows = [tuple(printable(cell).replace("\n", r"\n") for cell in row) for row in rows]
    widths = [max(map(len, column)) + len(GAP) for column in zip(*rows, strict=True)]

    # The last column of a line needs no gap after it.
    room = get_line_width() + len(GAP)
    fitting_columns = sum(1 for right_edge in accumulate(widths) if right_edge <= room)
    first_line_columns = max(1, fitting_columns)
    if fold and first_line_columns < len(widths):
        first_line_columns = min(first_line_columns, fold)

    for row in rows:
        cells = [cell.ljust(width) for cell, width in zip(row, widths, strict=True)]
        yield "".join(cells[:first_line_columns]).rstrip()
        if rest := "".join(cells[first_line_columns:]).rstrip():
            yield wrap_text(GAP + rest)
