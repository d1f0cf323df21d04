"""The logs of a service from all its hosts, files and journals, as entries that can be sorted by time.

Formats: ISO 8601 date and time with comma and milliseconds at the beginning of a line (`ISO8601` of logback and log4j),
in the host's own time zone; `short-unix` of journalctl(1). A line without a time belongs to the entry before it.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone

from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import script
from mesosctl.errors import UsageError
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Host
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS

IN_FILE = re.compile(r"(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)[,.](\d{3})\s*")
IN_JOURNAL = re.compile(r"(\d+\.\d+) \S+ ")
UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
FOLLOWED_FOR = 365 * 86400.0
"""Seconds that a log is followed, unless someone ends it."""
LONGEST_AGE = 50 * 365 * 86400
"""Seconds. That is older than any log, and still after 1970."""

Since = datetime | timedelta
"""A time, or an age. Each host measures an age on its own clock, which has also dated its log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LogLine:
    """A line of a log."""

    time: float
    """Seconds since 1970; the time of the previous line if the line has none."""
    host: str
    text: str
    """The line without its time, with masked secrets."""
    follows: bool = False
    """Whether the line continues the previous one."""


def service_named(name: str) -> Component:
    """The component with that service or role. Raises UsageError if there is none."""
    for component in COMPONENTS:
        if {name, name.removesuffix("s")} & {component.service, component.role}:
            return component
    known = ", ".join(component.service for component in COMPONENTS)
    raise UsageError(f"there is no service {name}", fix=f"known: {known}. For an app, run: mesosctl app logs {name}")


def parse_since(text: str) -> Since:
    """`10m`, `2h`, `3d`, or a local date and time in ISO 8601. Raises UsageError."""
    if match := re.fullmatch(r"(\d+)([smhd])", text):
        return timedelta(seconds=min(int(match[1]) * UNITS[match[2]], LONGEST_AGE))
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        raise UsageError(
            f"--since: {text} is not a valid time",
            fix="write 90s, 10m, 2h, 3d, or a time like 2025-01-31T18:00",
        ) from None


class LogReader(PrintedValues):
    """Turns the lines that logs.sh prints into entries."""

    def __init__(self, host: str, nonce: str, mask: Callable[[str], str], take: Callable[[LogLine], None]) -> None:
        super().__init__(nonce)
        self._host = host
        self._mask = mask
        self._take = take
        self._last = {"file": 0.0, "journal": 0.0}

    def line(self, line: str) -> None:
        key, _, text = line.removeprefix(self._prefix).partition(" ")
        if not line.startswith(self._prefix) or key not in self._last:
            super().line(line)
            return
        match = (IN_FILE if key == "file" else IN_JOURNAL).match(text)
        if match:
            self._last[key] = self._file_time(match) if key == "file" else float(match[1])
            text = text[match.end() :]
        elif not self._last[key]:
            return  # the rest of an entry that began before the requested time
        self._take(LogLine(time=self._last[key], host=self._host, text=self._mask(text), follows=not match))

    def _file_time(self, match: re.Match[str]) -> float:
        zone = self.first("zone") or "+0000"
        offset = timedelta(hours=int(zone[1:3]), minutes=int(zone[3:5])) * (-1 if zone[0] == "-" else 1)
        moment = datetime.fromisoformat(f"{match[1]}T{match[2]}.{match[3]}")
        return moment.replace(tzinfo=timezone(offset)).timestamp()


def read(run: Run, component: Component, *, count: int, since: Since | None) -> list[LogLine]:
    """The last `count` lines of each host's file and journal, in the order of time."""
    entries: list[LogLine] = []
    _on_hosts(run, component, entries.append, count=count, since=since, follow=False)
    return sorted(entries, key=lambda entry: entry.time)


def follow(run: Run, component: Component, take: Callable[[LogLine], None], *, count: int, since: Since | None) -> None:
    """Call `take` with each new entry, one call at a time, until the run is interrupted."""
    told = threading.Lock()

    def one_at_a_time(entry: LogLine) -> None:
        with told:
            take(entry)

    _on_hosts(run, component, one_at_a_time, count=count, since=since, follow=True)


def _on_hosts(
    run: Run,
    component: Component,
    take: Callable[[LogLine], None],
    *,
    count: int,
    since: Since | None,
    follow: bool,
) -> None:
    body = script(
        "inspection/logs.sh",
        {
            "unit": component.service,
            "file": component.log(run.cluster),
            "count": str(count),
            "since": str(int(since.timestamp())) if isinstance(since, datetime) else "",
            "age": str(int(since.total_seconds())) if isinstance(since, timedelta) else "",
            "follow": str(int(follow)),
        },
    )

    def work(host: Host) -> None:
        timeout = FOLLOWED_FOR if follow else run.options.host_timeout
        ask_one(run, host, body, lambda nonce: LogReader(host.name, nonce, run.mask, take), timeout=timeout)

    run.on_hosts("logs", [host for host in run.alive if host.has(component.role)], work)
