"""Progress of a run: a live table on a terminal, plain lines elsewhere.

`watch` chooses. A listener is called from the worker threads for every event, so it only remembers (live) or prints a
line (`run_log`); the live table is drawn a few times a second by a thread of its own (`live`).
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from typing import TextIO

from mesosctl.cli.common import RunOptions
from mesosctl.cli.output.run_log import StageLog, VerboseLog
from mesosctl.cli.screen import screen
from mesosctl.model.report import ReportListener, Silent
from mesosctl.tasks import Stage


@contextmanager
def watch(
    title: str, hosts: Sequence[str], stages: Sequence[Stage], options: RunOptions, *, quiet: bool
) -> Iterator[ReportListener]:
    """A listener that shows a run over these hosts and stages.

    With `quiet`, or with JSON output, standard output is left to the result: progress goes to standard error, and
    only if that is a terminal.
    """
    aside = quiet or bool(screen.hidden_by)
    stream = sys.stderr if aside else screen.stream
    if lively(stream) and (aside or not options.verbose):
        from mesosctl.cli.output.live import Board, live

        board = Board(title, hosts, [stage.name for stage in stages])
        with live(board, stream):
            yield board
    elif aside:
        yield Silent()
    elif options.verbose:
        yield VerboseLog()
    else:
        with closing(StageLog(hosts, stages)) as log:
            yield log


def lively(stream: TextIO) -> bool:
    """Whether a live table can be drawn: on a terminal, unless plain text was requested."""
    plain = os.environ.get("NO_COLOR") or os.environ.get("CI") or os.environ.get("TERM") == "dumb"
    return stream.isatty() and not plain
