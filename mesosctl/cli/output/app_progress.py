"""Shows the progress of a Marathon deployment while a command such as `mesosctl app apply` waits for it.

The command polls Marathon, and passes each result to `ProgressDisplay` as a `Snapshot` of the apps. On a terminal,
`AppBoard` draws the snapshots as a live table. In a pipe or a log, `AppLines` prints a line whenever something has
changed. Both show what each app is waiting for, and how long the command will wait.
"""

import math
import re
import time
from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

lazy from rich import console, live
lazy from rich.console import Group, RenderableType
lazy from rich.live import Live
lazy from rich.table import Table
lazy from rich.text import Text

from mesosctl.apps.inspection.logs import LogExcerpt
from mesosctl.apps.inspection.waiting import Snapshot
from mesosctl.apps.inspection.waits import Wait
from mesosctl.cli.output.app_access import format_log_excerpt
from mesosctl.cli.screen import can_draw_live, echo, screen, wrap_message
from mesosctl.support.text import printable
lazy from mesosctl.cli.output.live import format_clock
lazy from mesosctl.clients.state import AppState

BAR_WIDTH = 20
"""The width of an app's progress bar, in characters."""
REMINDER_SECONDS = 30.0
"""In a log, a wait is repeated this often, so that neither a reader nor a CI system takes the command for hung."""
ROUTINE_SECONDS = 5.0
"""In a log, a wait that every deployment has is mentioned only after it has lasted this long."""


class ProgressDisplay:
    """Shows the progress of one deployment. The display starts in the constructor, and ends with `close`."""

    def __init__(self, title: str, ids: Collection[str], *, quiet: bool) -> None:
        self._excerpts: dict[str, LogExcerpt] = {}
        """The last output of crashed instances, by app id.

        The live table shows this output. If the deployment fails, `close` prints the output again after erasing the
        table.
        """
        self._hints: Mapping[str, str] = {}
        """The latest hints about the apps' mistakes, by app id."""
        self._printed_hints: set[str] = set()
        """The ids of the apps whose hint has been printed."""
        self._live: Live | None = None
        self._display: AppBoard | AppLines | None = None

        if quiet:
            return
        if can_draw_live(screen.stream):
            self._display = AppBoard(title, ids, self._excerpts)
            terminal = console.Console(file=screen.stream)
            self._live = live.Live(
                get_renderable=self._display.draw, console=terminal, refresh_per_second=6, transient=True
            )
            self._live.start()
        else:
            echo(title, escape=True)
            self._display = AppLines()

    def show(self, snapshot: Snapshot) -> None:
        if self._display:
            self._display.show(snapshot)

    def show_waits(self, waits: Mapping[str, Wait], hints: Mapping[str, str]) -> None:
        """Show what the apps are waiting for, and the hints about their mistakes. Both are indexed by app id."""
        self._hints = hints
        if self._display:
            self._display.show_waits(waits)

        # A hint is a warning, so a quiet command prints it too.
        if isinstance(self._display, AppBoard):
            self._display.hints = hints
        else:
            self._print_new_hints()

    def _print_new_hints(self) -> None:
        for id, hint in self._hints.items():
            if id not in self._printed_hints:
                self._printed_hints.add(id)
                echo(f"{id}: {hint}", wrap=True, escape=True, colour="yellow", err=True)

    def add_crash_output(self, id: str, excerpt: LogExcerpt) -> None:
        """Show the last output of an app's crashed instance.

        If progress is shown as plain lines, print the output immediately. Otherwise keep the output, so that the live
        table and `close` can show it.
        """
        if isinstance(self._display, AppLines):
            show_excerpt(id, excerpt)
        else:
            self._excerpts[id] = excerpt

    def close(self, *, succeeded: bool, is_interrupted: bool = False) -> None:
        """Erase the live table. If the deployment has failed, print the kept output of its crashed instances."""
        if self._live:
            self._live.stop()
        # The user may have pressed Ctrl-C in order to follow a hint, so it must not vanish with the table.
        if is_interrupted:
            self._print_new_hints()
        if not succeeded:
            for id, excerpt in self._excerpts.items():
                show_excerpt(id, excerpt)


def show_excerpt(id: str, excerpt: LogExcerpt) -> None:
    """Print the last output of an app's failed instance to standard error."""
    for heading, lines in format_log_excerpt(excerpt):
        echo("\n  ".join([f"{id}: {heading}", *lines]), escape=True, err=True)


class _Reminder(NamedTuple):
    """When to print an app's wait next. Times are readings of the monotonic clock."""

    key: str
    """The reason for the wait, without any numbers."""
    due: float


class AppLines:
    """The display for output that is not a terminal: it prints a line for each thing that has changed."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._last_printed: dict[str, str] = {}
        self._reminders: dict[str, _Reminder] = {}
        """When to print the wait of each waiting app, by id."""

    def show(self, snapshot: Snapshot) -> None:
        """Print what is new in this snapshot: each app's state and crashes, and any outage of Marathon."""
        for id, app in snapshot.apps.items():
            failure = snapshot.find_failure(app)
            # In a crash loop, the number of instances keeps changing, and a line for each change would be noise.
            if not (failure and app.crash_loop):
                self._print_if_changed(id, f"{id}: {app.summary}")
            if failure:
                self._print_if_changed(f"{id} failed", f"{id}: {snapshot.describe_crashes(app)}", key=failure.task)

        self._print_if_changed(topic="", line=_describe_outage(snapshot), key=snapshot.outage)

    def show_waits(self, waits: Mapping[str, Wait]) -> None:
        """Print each wait that is new, and repeat those that last long."""
        now = self._clock()
        reminders = {}
        for id, wait in waits.items():
            # The reason may contain a number of seconds that keeps growing, so compare it without its numbers.
            key = re.sub(r"\d+", "", wait.reason)
            # After an election, the deadline is known a moment later than the reason.
            key += " without a deadline" if wait.seconds_left == math.inf else ""
            reminder = self._reminders.get(id)
            if reminder is None or reminder.key != key:
                reminder = _Reminder(key, due=now + ROUTINE_SECONDS if wait.is_routine else now)

            if now >= reminder.due:
                echo(f"{id}: {wait}", escape=True)
                reminder = _Reminder(key, due=now + REMINDER_SECONDS)
            reminders[id] = reminder
        self._reminders = reminders

    def _print_if_changed(self, topic: str, line: str, key: str = "") -> None:
        """Print the line, unless it is empty or the same as the last line that was printed for this topic.

        A topic is any string that identifies a series of lines, such as "/web failed". If `key` is given, the keys are
        compared instead of the lines. A caller uses that to avoid repeating a line whose only difference is a time or a
        count.
        """
        if self._last_printed.get(topic, "") != (key or line):
            self._last_printed[topic] = key or line
            if line:
                echo(line, escape=True)


def _describe_outage(snapshot: Snapshot) -> str:
    if not snapshot.outage:
        return ""
    return f"Marathon is not responding: {Wait(reason=snapshot.outage, seconds_left=snapshot.seconds_left)}"


class AppBoard:
    """The display for a terminal: a table with a row for each app, followed by notes on waits and crashes."""

    def __init__(self, title: str, ids: Collection[str], excerpts: Mapping[str, LogExcerpt]) -> None:
        self._title = title
        self._ids = tuple(ids)
        self._begun = time.monotonic()
        self._snapshot = Snapshot({})
        self._excerpts = excerpts
        self._waits: Mapping[str, Wait] = {}
        self.hints: Mapping[str, str] = {}
        """The hints about the apps' mistakes, by app id."""

    def show(self, snapshot: Snapshot) -> None:
        self._snapshot = snapshot

    def show_waits(self, waits: Mapping[str, Wait]) -> None:
        self._waits = waits

    def draw(self) -> RenderableType:
        """Render the latest snapshot. Rich calls this several times a second, from a thread of its own."""
        snapshot = self._snapshot
        head = Text(no_wrap=True, overflow="ellipsis")
        head.append(self._title, style="bold").append(f"   {format_clock(time.monotonic() - self._begun)}")
        if snapshot.steps:
            head.append(f"   step {snapshot.step} of {snapshot.steps}", style="bright_black")
            head.append(f"   {', '.join(snapshot.actions)}", style="bright_black")

        table = Table(box=None, padding=(0, 2, 0, 0), show_header=False)
        notes = []
        for id in self._ids:
            app = snapshot.apps.get(id)
            if app is None:
                table.add_row(id, "", Text("·", style="bright_black"))
                continue
            table.add_row(id, _draw_bar(app), app.summary)
            if wait := self._waits.get(id):
                notes.append((f"{id}: {wait}", "yellow" if wait.is_problem else "bright_black"))
            if hint := self.hints.get(id):
                notes.append((f"{id}: {hint}", ""))
            if crashes := snapshot.describe_crashes(app):
                notes.append((f"{id}: {crashes}", "red"))
            for heading, lines in format_log_excerpt(self._excerpts.get(id, LogExcerpt())):
                notes += [(f"  {line}", "") for line in (heading, *lines)]

        if snapshot.outage:
            notes.append((_describe_outage(snapshot), "yellow"))
        return Group(head, table, *(Text(wrap_message(printable(note)), style=style) for note, style in notes), Text())


def _draw_bar(app: AppState) -> RenderableType:
    """Return a bar that shows an app's instances by state.

    green   healthy, or running if the app has no health checks
    cyan    running, but not yet known to be healthy
    red     unhealthy
    yellow  staged
    grey    of an outdated version
    dots    missing
    """
    instance_count = max(app.desired_instances, len(app.instances), 1)
    good = app.healthy if app.has_health_checks else app.running

    text = Text()
    drawn_width = 0
    instances_so_far = 0
    for count, style, mark in (
        (good, "green", "━"),
        (max(app.running - good - app.unhealthy, 0), "cyan", "━"),
        (app.unhealthy, "red", "━"),
        (app.staged, "yellow", "━"),
        (app.outdated, "bright_black", "━"),
    ):
        # Round the running total instead of each part, so that the rounding errors do not add up.
        instances_so_far += count
        width = min(BAR_WIDTH, round(BAR_WIDTH * instances_so_far / instance_count)) - drawn_width
        text.append(mark * max(width, 0), style=style)
        drawn_width += max(width, 0)
    return text.append("·" * (BAR_WIDTH - drawn_width), style="bright_black")
