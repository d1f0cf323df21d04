"""Lays out the lists and tables that commands print.

If a table is too wide for the terminal, its least important columns are hidden. Output to a pipe has no width limit, so
that scripts always get every column, and every row on one line.
"""

import textwrap
from collections.abc import Iterable, Iterator, Sequence

import click

from mesosctl.cli.screen import echo, get_line_width, wrap_text
from mesosctl.support.text import printable

GAP = "  "
MIN_TEXT_WIDTH = 30
"""A column of free text is wrapped down to this width before any other column is hidden."""


def show_list(title: str, lines: Iterable[str]) -> None:
    echo(title)
    for line in lines:
        echo(f"  {line}")


def format_columns(
    rows: Sequence[tuple[str, ...]], *, optional: Sequence[str] = (), ends_with_text: bool = False
) -> Iterator[str]:
    """Yield the lines of a table with aligned columns. The first row has the headings.

    `optional` has the headings of the columns that may be hidden, the least important first. `ends_with_text` means
    that the last column is free text, which may be wrapped within its column. No cell is ever cut, because that would
    make ids and fingerprints useless.
    """
    # Escape control characters and line breaks, so that no cell can fake another row.
    rows = [tuple(printable(cell).replace("\n", r"\n") for cell in row) for row in rows]
    widths = [max(map(len, column)) + len(GAP) for column in zip(*rows, strict=True)]

    # The last column needs no gap after it.
    last_width = widths[-1] - len(GAP)
    needed_widths = [*widths[:-1], min(last_width, MIN_TEXT_WIDTH) if ends_with_text else last_width]
    visible = choose_columns(rows[0], needed_widths, optional)
    *leading, last = visible

    indent = sum(widths[column] for column in leading)
    text_width = max(get_line_width() - indent, MIN_TEXT_WIDTH)
    wraps = ends_with_text and last == len(widths) - 1
    for row in rows:
        first_line, *more_lines = _wrap_cell(row[last], text_width) if wraps else [row[last]]
        yield ("".join(row[column].ljust(widths[column]) for column in leading) + first_line).rstrip()
        yield from (" " * indent + line for line in more_lines)

    yield from format_hidden_columns(rows[0], visible)


def choose_columns(headings: Sequence[str], widths: Sequence[int], optional: Sequence[str]) -> list[int]:
    """Return the indices of the columns to show in the terminal. `widths` include the gaps between the columns.

    If several columns have the same heading, each mention of it in `optional` stands for one, from right to left.
    """
    room = get_line_width()
    visible, hidden = list(range(len(headings))), []
    for heading in optional:
        matches = [column for column in visible if headings[column] == heading]
        if matches and sum(widths[column] for column in visible) > room:
            visible.remove(matches[-1])
            hidden.append(matches[-1])

    # Hiding a wide column may have made room for a narrow one that was hidden before it. A repeated heading makes sense
    # only next to its neighbour, so such a column does not come back.
    for candidate in reversed(hidden):
        fits = sum(widths[column] for column in (*visible, candidate)) <= room
        if fits and headings.count(headings[candidate]) == 1:
            visible.append(candidate)
    return sorted(visible)


def format_hidden_columns(headings: Sequence[str], visible: Sequence[int]) -> Iterator[str]:
    """Yield a line that lists the hidden columns, if there are any."""
    if hidden := dict.fromkeys(heading for column, heading in enumerate(headings) if column not in visible):
        yield wrap_text(click.style(f"(a wider terminal or a pipe also shows {', '.join(hidden)})", fg="bright_black"))


def _wrap_cell(text: str, width: int) -> list[str]:
    if len(text) <= width:
        return [text]
    return textwrap.wrap(text, width, break_long_words=False, break_on_hyphens=False) or [""]
