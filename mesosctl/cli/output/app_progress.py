"""Shows the progress of a Marathon deployment while a command such as `mesosctl app apply` waits for it.

The command polls Marathon, and passes each result to `ProgressDisplay` as a `Snapshot` of the apps. On a terminal,
`AppBoard` draws the snapshots as a live table. In a pipe or a log, `AppLines` prints a line whenever something has
changed.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from mesosctl.cli.output.app_access import format_log_excerpt
from mesosctl.cli.output.display import can_draw_live
from mesosctl.cli.screen import echo, screen
from mesosctl.inspection.apps.logs import LogExcerpt
from mesosctl.inspection.apps.waiting import Snapshot
from mesosctl.shared.marathon_model.answers.diagnosis import WaitsFor
from mesosctl.shared.marathon_model.answers.serving import UrlState
from mesosctl.support.text import printable

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.live import Live

    from mesosctl.clients.state import AppState

BAR_WIDTH = 20
"""The width of an app's progress bar, in characters."""


class ProgressDisplay:
    """Shows the progress of one deployment. The display starts in the constructor, and ends with `close`."""

    def __init__(self, title: str, ids: Collection[str], *, quiet: bool) -> None:
        self._excerpts: dict[str, LogExcerpt] = {}
        """The last output of crashed instances, by app id.

        The live table shows this output. If the deployment fails, `close` prints the output again after erasing the
        table.
        """
        self._live: Live | None = None
        self._display: AppBoard | AppLines | None = None

        if quiet:
            return
        if can_draw_live(screen.stream):
            from rich import console, live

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

    def add_crash_output(self, id: str, excerpt: LogExcerpt) -> None:
        """Show the last output of an app's crashed instance.

        If progress is shown as plain lines, print the output immediately. Otherwise keep the output, so that the live
        table and `close` can show it.
        """
        if isinstance(self._display, AppLines):
            show_excerpt(id, excerpt)
        else:
            self._excerpts[id] = excerpt

    def close(self, *, succeeded: bool) -> None:
        """Erase the live table. If the deployment has failed, print the kept output of its crashed instances."""
        if self._live:
            self._live.stop()
        if not succeeded:
            for id, excerpt in self._excerpts.items():
                show_excerpt(id, excerpt)


def show_excerpt(id: str, excerpt: LogExcerpt) -> None:
    """Print the last output of an app's failed instance to standard error."""
    for heading, lines in format_log_excerpt(excerpt):
        echo("\n  ".join([f"{id}: {heading}", *lines]), escape=True, err=True)


class AppLines:
    """The display for output that is not a terminal: it prints a line for each thing that has changed."""

    def __init__(self) -> None:
        self._last_printed: dict[str, str] = {}

    def show(self, snapshot: Snapshot) -> None:
        """Print what is new in this snapshot: each app's state, waits and crashes, and any outage of Marathon."""
        for id, app in snapshot.apps.items():
            failure = snapshot.find_failure(app)
            # In a crash loop, the number of instances keeps changing, and a line for each change would be noise.
            if not (failure and app.crash_loop):
                self._print_if_changed(id, f"{id}: {app.summary}")
            if wait_reason := _describe_wait(snapshot, app):
                # The message may contain a number of seconds that keeps growing. Compare the messages without their
                # numbers.
                self._print_if_changed(f"{id} waits", f"{id}: {wait_reason}", key=re.sub(r"\d+", "", wait_reason))
            if failure:
                self._print_if_changed(f"{id} failed", f"{id}: {snapshot.describe_crashes(app)}", key=failure.task)

        outage = f"Marathon is not responding: {snapshot.outage}" if snapshot.outage else ""
        self._print_if_changed(topic="", line=outage)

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


def _describe_wait(snapshot: Snapshot, app: AppState) -> str:
    """Return what the app is waiting for, or "". Crashes and very short waits are not reported here.

    `app.progress` is Marathon's description of what the app's deployment is waiting for.
    """
    # An obstacle is the reason why an instance is unhealthy, or cannot be placed on any agent.
    if obstacle := snapshot.describe_obstacle(app):
        return obstacle if app.status == "unhealthy" else f"an instance is waiting: {obstacle}"
    if app.waits_for == WaitsFor.OTHER_APPS:
        # A deployment updates its apps in steps, and is currently busy with other apps. If this app is ready, its own
        # step is already done, and it is not waiting for anything.
        return "" if app.ready else app.progress
    if app.ready and (unserved := app.required_urls(UrlState.NOT_SERVED)):
        return f"{unserved[0].url or 'a port'} is not served: {unserved[0].message}"
    return app.progress if app.waits_for in (WaitsFor.HEALTH_CHECK, WaitsFor.READINESS_CHECK) else ""


class AppBoard:
    """The display for a terminal: a table with a row for each app, followed by notes on waits and crashes."""

    def __init__(self, title: str, ids: Collection[str], excerpts: Mapping[str, LogExcerpt]) -> None:
        self._title = title
        self._ids = tuple(ids)
        self._begun = time.monotonic()
        self._snapshot = Snapshot({})
        self._excerpts = excerpts

    def show(self, snapshot: Snapshot) -> None:
        self._snapshot = snapshot

    def draw(self) -> RenderableType:
        """Render the latest snapshot. Rich calls this several times a second, from a thread of its own."""
        from rich.console import Group
        from rich.table import Table
        from rich.text import Text

        from mesosctl.cli.output.live import format_clock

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
            if wait_reason := _describe_wait(snapshot, app):
                notes.append((f"{id}: {wait_reason}", "yellow"))
            if crashes := snapshot.describe_crashes(app):
                notes.append((f"{id}: {crashes}", "red"))
            for heading, lines in format_log_excerpt(self._excerpts.get(id, LogExcerpt())):
                notes += [(f"  {line}", "") for line in (heading, *lines)]

        if snapshot.outage:
            notes.append((f"Marathon is not responding: {snapshot.outage}", "yellow"))
        return Group(head, table, *(Text(printable(note), style=style) for note, style in notes), Text())


def _draw_bar(app: AppState) -> RenderableType:
    """Return a bar that shows an app's instances by state.

    green   healthy, or running if the app has no health checks
    cyan    running, but not yet known to be healthy
    red     unhealthy
    yellow  staged
    grey    of an outdated version
    dots    missing
    """
    from rich.text import Text

    instance_count = max(app.wanted, len(app.instances), 1)
    # `app.checked` tells whether the app has health checks. `app.wanted` above is its desired number of instances.
    good = app.healthy if app.checked else app.running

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
