"""Draws a command's progress on a terminal, as a live table with a row for each host and a column for each stage.

`Board` stores the events that the hosts report. `draw_live` keeps the table on the screen, and `LiveView` renders each
frame.

If the cluster has more hosts than the terminal has lines, the table instead counts the hosts in each stage. The hosts
that have been busy longest are listed below it.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import TextIO

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.spinner import Spinner
from rich.table import Table
from rich.text import Text

from mesosctl.cli import keyboard
from mesosctl.cli.output.failures import summarize_failure
from mesosctl.cli.output.new_hosts import StageTally
from mesosctl.cli.output.phrases import format_stage_position
from mesosctl.model.report import HostFailure, Result, StageNumbers, Status

REFRESHES_PER_SECOND = 6
"""How many times a second the table is redrawn."""
RESERVED_LINES = 5
"""How many lines of the terminal are not available for hosts: the title, the header, blank lines, and a spare one."""
GAP = 2
"""The number of spaces between two columns."""
STEP_WIDTH = 26
"""How many characters are reserved for the last column, which shows what each host is working on."""
MAX_SLOW_HOSTS = 8
"""The maximum number of busy hosts that are listed below the table of a large cluster."""


@dataclass(slots=True)
class Cell:
    """A host's state in a stage."""

    begun: float
    """When the host began the stage, by `time.monotonic`."""
    done: bool = False
    failed: bool = False
    changes: int = 0


@dataclass(slots=True)
class HostRow:
    """A host's row in the table. `cells` has the host's state in each stage that it has begun, by stage name."""

    cells: dict[str, Cell] = field(default_factory=dict)
    step: str = ""
    """The file, package or service that the host is working on. Only steps that may take long are shown here."""
    step_begun: float = 0.0
    failure: HostFailure | None = None


class Board:
    """The progress of all hosts so far. The methods implement the `ReportListener` protocol.

    The threads that work on the hosts call these methods, one call at a time. Meanwhile, the drawing thread reads the
    attributes.
    """

    def __init__(self, title: str, hosts: Sequence[str], stages: Sequence[str]) -> None:
        self.title = title
        self.begun = time.monotonic()
        self.stages = list(stages)
        self.position = ""
        """Which of the planned stages is running, such as `stage 4 of 10`."""
        self._numbers = StageNumbers({})
        self.rows = {host: HostRow() for host in hosts}
        self.print_line: Callable[[str], None] | None = None
        """Prints a line above the table, where it stays after the table is erased."""
        self._new_hosts: frozenset[str] = frozenset()
        self._tally = StageTally()

    def new_hosts_found(self, hosts: frozenset[str]) -> None:
        self._new_hosts = hosts

    def end_stage(self) -> None:
        """Print what the current stage has done to new hosts."""
        if self.print_line and (line := self._tally.format_line(list(self.rows))):
            self.print_line(line)

    def stages_numbered(self, numbers: StageNumbers) -> None:
        """Keep only the columns of the stages that have begun or will run."""
        self._numbers = numbers
        self.stages = list(dict.fromkeys([*self._list_begun_stages(), *numbers.by_stage]))

    def _list_begun_stages(self) -> list[str]:
        return [name for name in self.stages if any(name in row.cells for row in self.rows.values())]

    def stage_started(self, stage: str, hosts: list[str]) -> None:
        """Update the position. If the stage was not planned, insert its column after those that have begun."""
        if stage != self._tally.stage:
            self.end_stage()
            self._tally = StageTally(stage, format_stage_position(stage, self._numbers), self._new_hosts)

        self.position = format_stage_position(stage, self._numbers) or self.position
        if stage not in self.stages:
            position = len(self._list_begun_stages())
            self.stages = [*self.stages[:position], stage, *self.stages[position:]]

    def host_started(self, host: str, stage: str) -> None:
        row = self.rows[host]
        row.cells.setdefault(stage, Cell(time.monotonic())).done = False

    def resource_started(self, host: str, stage: str, resource: str) -> None:
        row = self.rows[host]
        row.step, row.step_begun = resource, time.monotonic()

    def result(self, host: str, stage: str, result: Result) -> None:
        """Record the result of a host's work on one file, package or service."""
        row = self.rows[host]
        row.step = ""
        self._tally.add_result(host, result)
        if result.status in (Status.CHANGED, Status.PENDING):
            row.cells.setdefault(stage, Cell(time.monotonic())).changes += 1

    def host_finished(self, host: str, stage: str, failure: HostFailure | None) -> None:
        row = self.rows[host]
        row.step = ""
        cell = row.cells.setdefault(stage, Cell(time.monotonic()))
        cell.done, cell.failed = True, failure is not None
        row.failure = failure or row.failure
        self._tally.finish_host(host, failure)


@contextmanager
def draw_live(board: Board, stream: TextIO, *, prints_stages: bool = False) -> Iterator[None]:
    """Draw the board on a terminal during the `with` block, and erase the table afterwards.

    The table is also hidden while the user is being asked for a password. With `prints_stages`, each stage on new
    hosts leaves a line on the screen.
    """
    console = Console(file=stream)
    view = LiveView(board, console)
    active_table = ExitStack()
    if prints_stages:
        board.print_line = lambda line: console.print(Text(line))

    def show() -> None:
        # Create a new Live each time. A restarted Live would first erase as many lines as it had drawn before, and
        # those lines now hold other text.
        table = Live(get_renderable=view.draw, console=console, refresh_per_second=REFRESHES_PER_SECOND, transient=True)
        active_table.enter_context(table)

    @contextmanager
    def hide_temporarily() -> Iterator[None]:
        active_table.close()
        yield
        show()

    with active_table, keyboard.pause_during_prompts(hide_temporarily):
        show()
        try:
            yield
        finally:
            board.end_stage()


class LiveView:
    """Renders the current state of a `Board` for the size of the terminal."""

    def __init__(self, board: Board, console: Console) -> None:
        self._board = board
        self._console = console
        self._spinner = Spinner("dots", style="cyan")

    def draw(self) -> RenderableType:
        rows = dict(self._board.rows)
        is_too_tall = len(rows) > self._console.height - RESERVED_LINES
        # The last line is empty, so that the terminal's echo of Ctrl-C does not disturb the table.
        return Group(
            self._draw_title(rows),
            Text(),
            self._draw_stage_counts(rows) if is_too_tall else self._draw_host_table(rows),
            Text(),
        )

    def _draw_title(self, rows: dict[str, HostRow]) -> Text:
        now = time.monotonic()
        failed = sum(row.failure is not None for row in rows.values())
        text = Text(no_wrap=True, overflow="ellipsis")
        text.append(self._board.title, style="bold")
        text.append(f"   {format_clock(now - self._board.begun)}   {len(rows)} host{'s' if len(rows) != 1 else ''}")
        if self._board.position:
            text.append(f"   {self._board.position}")
        if failed:
            text.append(f"   {failed} failed", style="red")
        return text

    def _draw_host_table(self, rows: dict[str, HostRow]) -> Table:
        """Return the table with a row for each host: its state in each stage, and its current step or failure."""
        table = _make_table()
        stages = self._choose_visible_stages(rows)
        table.add_column("host", no_wrap=True)
        for stage in stages:
            table.add_column(stage, no_wrap=True, min_width=len(stage))
        table.add_column("", no_wrap=True, overflow="ellipsis", ratio=1)

        for name, row in rows.items():
            table.add_row(name, *(self._draw_cell(row.cells.get(stage)) for stage in stages), _draw_activity(row))
        return table

    def _choose_visible_stages(self, rows: dict[str, HostRow]) -> list[str]:
        """Return the current stage, and as many of the stages around it as fit the terminal's width."""
        stages = self._board.stages
        begun_indexes = [
            number for number, name in enumerate(stages) if any(name in row.cells for row in rows.values())
        ]
        current = max(begun_indexes, default=0)
        first, last = 0, len(stages) - 1

        host_column_width = max(map(len, ["host", *rows]))
        available_width = self._console.width - host_column_width - GAP - STEP_WIDTH

        # While the columns are too wide, drop the first or the last stage, whichever is farther from the current stage.
        while first < last and sum(len(name) + GAP for name in stages[first : last + 1]) > available_width:
            if current - first >= last - current:
                first += 1
            else:
                last -= 1
        return stages[first : last + 1]

    def _draw_cell(self, cell: Cell | None) -> RenderableType:
        if cell is None:
            return Text("·", style="bright_black")
        if not cell.done:
            return self._spinner
        if cell.failed:
            return Text("✘", style="red")
        return Text(f"✔ {cell.changes}", style="yellow") if cell.changes else Text("✔", style="green")

    def _draw_stage_counts(self, rows: dict[str, HostRow]) -> RenderableType:
        """Return the display for a large cluster.

        The display has a row for each stage. The row counts the hosts that are waiting, at work, done, changed and
        failed. The slowest hosts are listed below the rows.
        """
        table = _make_table()
        table.add_column("stage", no_wrap=True)
        for name in ("waiting", "at work", "done", "changed", "failed"):
            table.add_column(name, justify="right", no_wrap=True)
        table.add_column("", ratio=1)

        for stage in self._board.stages:
            cells = [cell for row in rows.values() if (cell := row.cells.get(stage))]
            failed_earlier = sum(row.failure is not None and stage not in row.cells for row in rows.values())
            # These are the count and the colour for each column, in the order of the headings. A host that has failed
            # in an earlier stage does not count as waiting.
            counts = (
                (len(rows) - len(cells) - failed_earlier, "bright_black"),
                (sum(not cell.done for cell in cells), "cyan"),
                (sum(cell.done and not cell.failed for cell in cells), "green"),
                (sum(cell.changes > 0 for cell in cells), "yellow"),
                (sum(cell.failed for cell in cells), "red"),
            )
            table.add_row(stage, *(Text(str(count) if count else "·", style=style) for count, style in counts), "")

        # The table takes a line for each stage, and is followed by a blank line.
        free_lines = self._console.height - RESERVED_LINES - len(self._board.stages) - 1
        return Group(table, Text(), *self._draw_slowest_hosts(rows, min(free_lines, MAX_SLOW_HOSTS)))

    def _draw_slowest_hosts(self, rows: dict[str, HostRow], max_lines: int) -> Iterator[Text]:
        """Yield a line for each of the hosts that have been in their current stage longest, up to `max_lines`."""
        at_work: list[tuple[float, str, str, HostRow]] = []
        for name, row in rows.items():
            # Copy the cells, because a worker thread may add one meanwhile.
            for stage, cell in list(row.cells.items()):
                if not cell.done:
                    at_work.append((cell.begun, name, stage, row))

        at_work.sort(key=lambda item: item[0])  # by the time at which the stage was begun
        for begun, name, stage, row in at_work[: max(max_lines, 0)]:
            clock = format_clock(time.monotonic() - begun)
            text = Text(f"{name}  {stage}  {clock}  ", no_wrap=True, overflow="ellipsis")
            yield text.append(row.step, style="cyan")


def _make_table() -> Table:
    return Table(box=None, padding=(0, GAP, 0, 0), header_style="bright_black", expand=True)


def _draw_activity(row: HostRow) -> Text:
    """Return the last column of a host's row: the host's failure, or else its current step and the step's duration."""
    if row.failure:
        return Text(f"{row.failure.cause}: {summarize_failure(row.failure)}", style="red")
    if row.step:
        return Text(f"{format_clock(time.monotonic() - row.step_begun)}  {row.step}", style="cyan")
    return Text()


def format_clock(seconds: float) -> str:
    """Format a duration as minutes and seconds, such as 0:07 or 12:30."""
    return f"{int(seconds) // 60}:{int(seconds) % 60:02d}"
