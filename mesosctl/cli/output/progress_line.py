"""Shows the progress of a long task, such as a download, on standard error."""

import sys
import time
from contextlib import suppress

lazy from rich import console, live
lazy from rich.text import Text

from mesosctl.cli.screen import can_draw_live, echo
from mesosctl.support.text import printable_line

REDRAW_SECONDS = 0.2
"""The time between two updates of the same step on a terminal."""
LINE_SECONDS = 10.0
"""The time between two lines about the same step in a log."""


class ProgressLine:
    """On a terminal, a single line that is redrawn. In a log, a line for each step, which is repeated now and then."""

    def __init__(self, step: str = "") -> None:
        """With a `step`, nothing is shown unless that step takes a while."""
        self._step, self._shown_at = step, time.monotonic()
        self._live = None
        if can_draw_live(sys.stderr):
            # Standard output may carry data, and a thread that redraws the line would overwrite a password prompt.
            terminal = console.Console(stderr=True)
            self._live = live.Live(console=terminal, transient=True, redirect_stdout=False, auto_refresh=False)

    def show(self, step: str, detail: str = "") -> None:
        if step == self._step and time.monotonic() - self._shown_at < (REDRAW_SECONDS if self._live else LINE_SECONDS):
            return
        self._step, self._shown_at = step, time.monotonic()
        line = printable_line(f"{step}: {detail}" if detail else step)

        with suppress(OSError):  # a closed standard error must not abort the task
            if self._live:
                self._live.update(Text(line, no_wrap=True, overflow="ellipsis"))
                self._live.start()
                self._live.refresh()
            else:
                echo(line, err=True)

    def close(self) -> None:
        """Erase the line, so that other output can follow. A later step draws it again."""
        if self._live:
            with suppress(OSError):
                self._live.stop()
