"""Chooses how to show the progress of a command on the hosts: as a live table on a terminal, or as plain lines.

`watch` provides a listener. The threads that work on the hosts call the listener for every event, so it must return
quickly. `StageLog` and `VerboseLog` only print a line. `Board` only stores the event, and a separate thread draws the
table a few times a second.
"""

import sys
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager

from mesosctl.cli.common import RunOptions
from mesosctl.cli.output.run_log import StageLog, VerboseLog
from mesosctl.cli.screen import can_draw_live, screen
from mesosctl.model.report import ReportListener, SilentListener
from mesosctl.tasks import Stage
lazy from mesosctl.cli.output.live import Board, draw_live


@contextmanager
def watch(
    title: str, hosts: Sequence[str], stages: Sequence[Stage], options: RunOptions, *, quiet: bool
) -> Iterator[ReportListener]:
    """Provide a listener that shows the progress of these hosts through these stages during the `with` block.

    With `quiet`, standard output is reserved for the command's result. The same is true with `--output json` or `yaml`,
    which sets `screen.hidden_by`. In both cases, progress is drawn on standard error if standard error is a terminal,
    and is otherwise not shown.
    """
    uses_stderr = quiet or bool(screen.hidden_by)
    stream = sys.stderr if uses_stderr else screen.stream
    wants_verbose_log = options.verbose and not uses_stderr
    if can_draw_live(stream) and not wants_verbose_log:
        board = Board(title, hosts, [stage.name for stage in stages])
        with draw_live(board, stream, prints_stages=not uses_stderr):
            yield board
    elif uses_stderr:
        yield SilentListener()
    elif options.verbose:
        yield VerboseLog()
    else:
        with closing(StageLog(hosts, stages)) as log:
            yield log
