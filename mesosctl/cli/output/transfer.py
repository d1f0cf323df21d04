"""Shows the progress while the data of a persistent volume is exported, imported or moved."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from mesosctl.cli.output.tasks_and_volumes import format_byte_size
from mesosctl.cli.screen import echo
from mesosctl.support.text import printable

REDRAW_SECONDS = 0.2
"""The time between two updates of the progress line on a terminal."""
LINE_SECONDS = 10.0
"""The time between two lines of progress if standard error is not a terminal."""
ERASE_LINE = "\r\x1b[K"
"""Moves the cursor to the start of the line, and erases the line."""


@contextmanager
def show_transfer_progress(title: str, expected: int | None) -> Iterator[Callable[[int], None]]:
    """Provide a callback that prints the progress to standard error. It takes the number of bytes transferred so far.

    `expected` is the estimated total in bytes, if known. On a terminal, a single line is redrawn, and is erased at the
    end of the `with` block. Otherwise a new line is printed every `LINE_SECONDS`.
    """
    is_terminal = sys.stderr.isatty()
    began = last_shown_at = time.monotonic()

    def show(transferred_bytes: int) -> None:
        nonlocal last_shown_at
        now = time.monotonic()
        if now - last_shown_at < (REDRAW_SECONDS if is_terminal else LINE_SECONDS):
            return
        last_shown_at = now

        total = f" of about {format_byte_size(expected)}" if expected else ""
        speed = format_byte_size(round(transferred_bytes / (now - began)))
        line = printable(f"  {title}: {format_byte_size(transferred_bytes)}{total}, {speed}/s")
        _write(ERASE_LINE + line if is_terminal else f"{line}\n")

    try:
        yield show
    finally:
        if is_terminal:
            _write(ERASE_LINE)


def describe_pause_length(copies_locally: bool) -> str:
    """Return a phrase that says for how long an app's instance will be stopped while its volume is read.

    With `copies_locally`, the volume is first copied on its own host, so that the instance can start again while the
    copy is transferred. But the disk may lack room for the copy, and mesosctl only finds out just before copying. So
    the phrase mentions both possibilities.
    """
    if copies_locally:
        return "for a copy on its host (for the whole transfer if the disk lacks room)"
    return "for the whole transfer"


def _write(text: str) -> None:
    # A closed standard error must not abort the transfer.
    with suppress(OSError):
        echo(text, nl=False, err=True)
