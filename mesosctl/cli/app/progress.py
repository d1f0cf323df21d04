"""Progress of a deployment: a live table on a terminal, plain lines elsewhere."""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

from mesosctl.cli.display import lively
from mesosctl.cli.layout import say
from mesosctl.clients.state import AppState, Instance
from mesosctl.inspection.apps.wait import DeploymentError, Picture
from mesosctl.text import printable

if TYPE_CHECKING:
    from rich.console import RenderableType

Excerpts = Mapping[str, Sequence[str]]
"""The end of a failed instance's output, by app."""

BAR = 20
"""Characters of the bar of an app."""


class Watcher(Protocol):
    def show(self, picture: Picture, excerpts: Excerpts) -> None: ...


def watch(
    pictures: Iterable[Picture],
    ids: Collection[str],
    *,
    title: str,
    quiet: bool,
    excerpt: Callable[[str, Instance], list[str]] | None = None,
) -> Picture:
    """Show a deployment until it ends, with an `excerpt` of each app's first failure. Returns its last state."""
    picture = Picture({})
    excerpts: dict[str, list[str]] = {}
    try:
        with _watcher(title, ids, quiet) as watcher:
            for picture in pictures:
                for id, app in picture.apps.items():
                    if excerpt and id not in excerpts and (failure := picture.failure(app)):
                        excerpts[id] = excerpt(id, failure.instance)
                watcher.show(picture, excerpts)
    except (DeploymentError, KeyboardInterrupt):
        if quiet or lively(sys.stdout):  # the table has been erased
            for id, lines in excerpts.items():
                show_excerpt(id, lines)
        raise
    return picture


def show_excerpt(id: str, lines: Sequence[str]) -> None:
    for number, line in enumerate(lines):
        say(f"  {line}" if number else f"{id}: {line}", err=True)


@contextmanager
def _watcher(title: str, ids: Collection[str], quiet: bool) -> Iterator[Watcher]:
    if quiet:
        yield NoProgress()
    elif lively(sys.stdout):
        from rich.console import Console
        from rich.live import Live

        board = AppBoard(title, ids)
        console = Console(file=sys.stdout)
        with Live(get_renderable=board.draw, console=console, refresh_per_second=6, transient=True):
            yield board
    else:
        say(title)
        yield AppLines()


class NoProgress:
    def show(self, picture: Picture, excerpts: Excerpts) -> None: ...


class AppLines:
    """A line for each thing that has changed."""

    def __init__(self) -> None:
        self._said: dict[str, str] = {}
        self._explained: set[str] = set()

    def show(self, picture: Picture, excerpts: Excerpts) -> None:
        for id, app in picture.apps.items():
            failure = picture.failure(app)
            if not (failure and app.crash_loop):  # instances come and go
                self._say(id, f"{id}: {app.summary}")
            if delay := _delay(picture, app):
                self._say(f"{id} waits", f"{id}: {delay}", key=re.sub(r"\d+", "", delay))
            if failure:
                self._say(f"{id} failed", f"{id}: {picture.crashes(app)}", key=failure.task)
            if id in excerpts and id not in self._explained:
                self._explained.add(id)
                show_excerpt(id, excerpts[id])
        self._say("", f"Marathon is not responding: {picture.trouble}" if picture.trouble else "")

    def _say(self, about: str, line: str, key: str = "") -> None:
        """`key` stands for a line in which times and counts keep changing."""
        if self._said.get(about, "") != (key or line):
            self._said[about] = key or line
            if line:
                say(line)


def _delay(picture: Picture, app: AppState) -> str:
    """What the app waits for, unless that is a crash or only takes a moment."""
    if obstacle := picture.obstacle(app):
        return obstacle if app.status == "unhealthy" else f"an instance is waiting: {obstacle}"
    if app.waits_for == "other-apps":
        return "" if app.ready else app.progress  # one that has had its turn does not depend on the later ones
    return app.progress if app.waits_for in ("health-check", "readiness-check") else ""


class AppBoard:
    """A row for each app, followed by what delays it."""

    def __init__(self, title: str, ids: Collection[str]) -> None:
        self._title = title
        self._ids = tuple(ids)
        self._begun = time.monotonic()
        self._picture = Picture({})
        self._excerpts: Excerpts = {}

    def show(self, picture: Picture, excerpts: Excerpts) -> None:
        self._picture, self._excerpts = picture, dict(excerpts)

    def draw(self) -> RenderableType:
        from rich.console import Group
        from rich.table import Table
        from rich.text import Text

        from mesosctl.cli.live import clock

        picture = self._picture
        head = Text(no_wrap=True, overflow="ellipsis")
        head.append(self._title, style="bold").append(f"   {clock(time.monotonic() - self._begun)}")
        if picture.steps:
            head.append(f"   step {picture.step} of {picture.steps}", style="bright_black")
            head.append(f"   {', '.join(picture.actions)}", style="bright_black")
        table = Table(box=None, padding=(0, 2, 0, 0), show_header=False)
        notes = []
        for id in self._ids:
            app = picture.apps.get(id)
            if app is None:
                table.add_row(id, "", Text("·", style="bright_black"))
                continue
            table.add_row(id, _bar(app), app.summary)
            if delay := _delay(picture, app):
                notes.append((f"{id}: {delay}", "yellow"))
            if crashes := picture.crashes(app):
                notes.append((f"{id}: {crashes}", "red"))
            notes += [(f"  {line}", "") for line in self._excerpts.get(id, ())]
        if picture.trouble:
            notes.append((f"Marathon is not responding: {picture.trouble}", "yellow"))
        return Group(head, table, *(Text(printable(note), style=style) for note, style in notes), Text())


def _bar(app: AppState) -> RenderableType:
    """A bar: healthy instances green, running ones cyan, staged ones yellow, missing ones as dots."""
    from rich.text import Text

    total = max(app.wanted, len(app.instances), 1)
    good = app.healthy if app.checked else app.running
    text = Text()
    drawn = 0
    upto = 0
    for count, style, mark in (
        (good, "green", "━"),
        (max(app.running - good - app.unhealthy, 0), "cyan", "━"),
        (app.unhealthy, "red", "━"),
        (app.staged, "yellow", "━"),
        (app.outdated, "bright_black", "━"),
    ):
        upto += count
        width = min(BAR, round(BAR * upto / total)) - drawn
        text.append(mark * max(width, 0), style=style)
        drawn += max(width, 0)
    return text.append("·" * (BAR - drawn), style="bright_black")
