"""Shows the progress of a volume that is read or filled."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from mesosctl.cli.output.tasks_and_volumes import byte_size
from mesosctl.cli.screen import echo
from mesosctl.support.text import printable

REDRAW_SECONDS = 0.2
LINE_SECONDS = 10.0
"""Between lines if standard error is not a terminal."""
START_OVER = "\r\x1b[K"


@contextmanager
def meter(title: str, expected: int | None) -> Iterator[Callable[[int], None]]:
    """A `volume_data.Meter` on standard error. In a terminal it is one line, which is drawn in place."""
    is_terminal = sys.stderr.isatty()
    began = shown = time.monotonic()

    def show(size: int) -> None:
        nonlocal shown
        now = time.monotonic()
        if now - shown < (REDRAW_SECONDS if is_terminal else LINE_SECONDS):
            return
        shown = now
        total = f" of about {byte_size(expected)}" if expected else ""
        line = printable(f"  {title}: {byte_size(size)}{total}, {byte_size(round(size / (now - began)))}/s")
        _write(START_OVER + line if is_terminal else f"{line}\n")

    try:
        yield show
    finally:
        if is_terminal:
            _write(START_OVER)


def pause_length(copies_locally: bool) -> str:
    """For how long a plan says that an instance will be stopped. The room is measured when its turn has come."""
    if copies_locally:
        return "for a copy on its host (for the whole transfer if the disk lacks room)"
    return "for the whole transfer"


def _write(text: str) -> None:
    with suppress(OSError):  # the transfer continues even if nobody is watching
        echo(text, nl=False, err=True)
