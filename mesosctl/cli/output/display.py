"""Progress of a run: a live table on a terminal, plain lines elsewhere.

`watch` chooses. A listener is called from the worker threads for every event, so it only remembers (live) or prints a
line (plain); the live table is drawn a few times a second by a thread of its own (`mesosctl.cli.output.live`).
"""

from __future__ import annotations

import os
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TextIO

import click

from mesosctl.cli.common import RunOptions
from mesosctl.report import HostFailure, ReportListener, Result, Silent, Status
from mesosctl.text import plural

COLOURS = {
    Status.OK: "green",
    Status.CHANGED: "yellow",
    Status.PENDING: "yellow",
    Status.FAILED: "red",
    Status.SKIPPED: "bright_black",
}
"""Colours of statuses, for `click.style`."""
SLOW_STEP = 5.0
"""Seconds after which a step that is still running gets a line, so that a log shows what a run is waiting for."""


@contextmanager
def watch(
    title: str, hosts: Sequence[str], stages: Sequence[str], options: RunOptions, *, quiet: bool
) -> Iterator[ReportListener]:
    """A listener that shows a run over these hosts and stages.

    With `quiet`, or with JSON output, standard output is left to the result: progress goes to standard error, and
    only if that is a terminal.
    """
    aside = quiet or options.for_programs
    stream = sys.stderr if aside else sys.stdout
    if lively(stream):
        from mesosctl.cli.output.live import Board, live

        board = Board(title, hosts, stages)
        with live(board, stream):
            yield board
    elif aside:
        yield Silent()
    else:
        yield RunLines(verbose=options.verbose)


def lively(stream: TextIO) -> bool:
    """Whether a live table can be drawn: on a terminal, unless plain text was requested."""
    plain = os.environ.get("NO_COLOR") or os.environ.get("CI") or os.environ.get("TERM") == "dumb"
    return stream.isatty() and not plain


class RunLines:
    """Prints a line for each change, failure and slow step. With `verbose` also stages, and what is up to date."""

    def __init__(self, *, verbose: bool) -> None:
        self._verbose = verbose
        self._begun: dict[str, float] = {}
        self._counts: dict[str, dict[Status, int]] = {}
        self._slow: dict[str, threading.Timer] = {}
        self._stage = ""
        self._broken = False

    def stage_started(self, stage: str, hosts: list[str]) -> None:
        if self._verbose and stage != self._stage:  # members of a quorum go through the same stage one at a time
            self._print(f"== {stage}: {plural(len(hosts), 'host')}")
        self._stage = stage

    def host_started(self, host: str, stage: str) -> None:
        self._begun[host] = time.monotonic()
        self._counts[host] = {}

    def resource_started(self, host: str, stage: str, resource: str) -> None:
        line = f"{host}: {resource} …"
        if self._verbose:
            self._print(line)
            return
        self._step_ended(host)
        timer = self._slow[host] = threading.Timer(SLOW_STEP, self._print, [line])
        timer.daemon = True
        timer.start()

    def _step_ended(self, host: str) -> None:
        if timer := self._slow.pop(host, None):
            timer.cancel()

    def result(self, host: str, stage: str, result: Result) -> None:
        self._step_ended(host)
        counts = self._counts.setdefault(host, {})
        counts[result.status] = counts.get(result.status, 0) + 1
        if self._verbose or result.status in (Status.CHANGED, Status.PENDING):
            message = f": {result.message}" if result.message else ""
            self._print(f"{host}: {paint(result.status)} {result.resource}{message}")

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None:
        self._step_ended(host)
        if failure and failure.cause == "interrupted":
            self._print(f"{host}: interrupted in the stage {stage}")
        elif failure:
            self._print(f"{host}: {paint(Status.FAILED)} in the stage {stage}: {failure.message} [{failure.cause}]")
        elif self._verbose:
            seconds = time.monotonic() - self._begun.get(host, time.monotonic())
            counts = ", ".join(f"{count} {status}" for status, count in self._counts.get(host, {}).items())
            self._print(f"{host}: {stage} done{f': {counts}' if counts else ''} ({seconds:.1f} s)")

    def _print(self, line: str) -> None:
        """Prints, and ignores a reader that went away (`| head`): it must not end a run that changes hosts."""
        if not self._broken:
            try:
                echo(line)
            except BrokenPipeError:
                self._broken = True


def echo(line: str) -> None:
    """Print from a worker thread. It lacks click's context, which turns colours off for NO_COLOR."""
    click.echo(line, color=False if os.environ.get("NO_COLOR") else None)


def paint(status: Status) -> str:
    """The name of a status in its colour."""
    return click.style(str(status), fg=COLOURS[status])
