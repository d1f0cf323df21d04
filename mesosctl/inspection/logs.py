"""Reads or follows a service's logs on all its hosts, for `mesosctl logs`.

The script `logs.sh` prints lines from the service's log file and from its systemd journal. This module parses their
timestamps, so that the lines of all hosts can be sorted by time.

A line of a file begins with an ISO 8601 date and time with milliseconds, in the host's time zone (`ISO8601` of logback
and log4j). The script converts the timestamps of Apache Mesos and Clusterd to that format. A line of the journal has
the format `short-unix` of journalctl(1). A line without a timestamp continues the entry before it.
"""

import re
import threading
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone

from mesosctl.engine.probe import ask_one
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.errors import UsageError
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Host
from mesosctl.tasks.component import Component
from mesosctl.tasks.components import COMPONENTS

FILE_TIMESTAMP = re.compile(r"(\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)[,.](\d{3})\s*")
"""Matches the timestamp at the beginning of a line of a log file."""
JOURNAL_TIMESTAMP = re.compile(r"(\d+\.\d+) \S+ ")
"""Matches the timestamp and host name at the beginning of a line of the journal."""
SECONDS_PER_UNIT = {"s": 1, "m": 60, "h": 3600, "d": 86400}
FOLLOW_TIMEOUT = 365 * 86400.0
"""The time limit for following a log, in seconds. In practice the user interrupts it first."""
LONGEST_AGE = 50 * 365 * 86400
"""The largest age for `--since`, in seconds.

This limit reaches back before any log, but not before 1970, where timestamps would become negative.
"""

Since = datetime | timedelta
"""The value of `--since`: a point in time, or an age.

An age is sent to the hosts as it is. Each host subtracts the age from its own clock, because the timestamps in the
host's logs come from that clock too.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class LogLine:
    """A line of a log."""

    time: float
    """Seconds since 1970. A line without a timestamp gets the time of the previous line."""
    host: str
    text: str
    """The line without its time, with masked secrets."""
    follows: bool = False
    """Whether the line has no timestamp of its own, and so continues the previous line."""


def find_component(name: str, *, app_command: str = "logs") -> Component:
    """Return the component (ZooKeeper, Marathon and so on) that has `name` as its service name or role.

    A plural such as `masters` is accepted too. Raises UsageError if there is no such component. That error
    suggests `mesosctl app APP_COMMAND`.
    """
    spellings = (name, name.removesuffix("s"))
    for component in COMPONENTS:
        if component.service in spellings or component.role in spellings:
            return component
    known = ", ".join(component.service for component in COMPONENTS)
    fix = f"known: {known}. For an app, run: mesosctl app {app_command} {name}"
    raise UsageError(f"there is no service {name}", fix=fix)


def parse_since(text: str) -> Since:
    """Parse an age such as `10m`, `2h` or `3d`, or a local date and time in ISO 8601. Raises UsageError."""
    if match := re.fullmatch(r"(\d+)([smhd])", text):
        number, unit = match.groups()
        return timedelta(seconds=min(int(number) * SECONDS_PER_UNIT[unit], LONGEST_AGE))
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        raise UsageError(
            f"--since: {text} is not a valid time",
            fix="write 90s, 10m, 2h, 3d, or a time like 2025-01-31T18:00",
        ) from None


class LogReader(PrintedValues):
    """Parses the output of logs.sh on one host, and calls `on_line` with a `LogLine` for each line of a log.

    The script prints each log line as `NONCE file TEXT` or `NONCE journal TEXT`. The nonce is a random word that marks
    the script's own output. The script also prints other values, such as the host's time zone under the key `zone`. The
    base class collects those values. `mask` hides secrets in a line.
    """

    def __init__(self, host: str, nonce: str, mask: Callable[[str], str], on_line: Callable[[LogLine], None]) -> None:
        super().__init__(nonce)
        self._host = host
        self._mask = mask
        self._on_line = on_line
        self._last_timestamps = {"file": 0.0, "journal": 0.0}
        """The latest timestamp from each of the two sources, or 0 before the first."""

    def add_line(self, line: str) -> None:
        """Handle one line of the script's output. Lines that are not from a log are left to the base class."""
        key, _, text = line.removeprefix(self._prefix).partition(" ")
        if not line.startswith(self._prefix) or key not in self._last_timestamps:
            super().add_line(line)
            return

        match = (FILE_TIMESTAMP if key == "file" else JOURNAL_TIMESTAMP).match(text)
        if match:
            self._last_timestamps[key] = self._parse_file_time(match) if key == "file" else float(match[1])
            text = text[match.end() :]
        elif not self._last_timestamps[key]:
            # No timestamp has been seen yet. So this line is the rest of an entry whose beginning was not requested.
            return
        self._on_line(
            LogLine(time=self._last_timestamps[key], host=self._host, text=self._mask(text), follows=not match)
        )

    def _parse_file_time(self, match: re.Match[str]) -> float:
        """Return a log file's timestamp as seconds since 1970, using the time zone that the host has reported."""
        zone = self.first("zone") or "+0000"
        sign, hours, minutes = zone[0], zone[1:3], zone[3:5]
        offset = timedelta(hours=int(hours), minutes=int(minutes)) * (-1 if sign == "-" else 1)
        moment = datetime.fromisoformat(f"{match[1]}T{match[2]}.{match[3]}")
        return moment.replace(tzinfo=timezone(offset)).timestamp()


def read_lines(run: Run, component: Component, *, count: int, since: Since | None) -> list[LogLine]:
    """Return the last `count` lines of the log file and the journal on each host, sorted by time."""
    entries: list[LogLine] = []
    _stream_logs(run, component, entries.append, count=count, since=since, follow=False)
    return sorted(entries, key=lambda entry: entry.time)


def follow(
    run: Run, component: Component, on_line: Callable[[LogLine], None], *, count: int, since: Since | None
) -> None:
    """Call `on_line` with the last `count` lines of each log, and then with each new line, until the user interrupts.

    The calls come from several threads, but never overlap.
    """
    lock = threading.Lock()

    def call_with_lock(entry: LogLine) -> None:
        with lock:
            on_line(entry)

    _stream_logs(run, component, call_with_lock, count=count, since=since, follow=True)


def _stream_logs(
    run: Run,
    component: Component,
    on_line: Callable[[LogLine], None],
    *,
    count: int,
    since: Since | None,
    follow: bool,
) -> None:
    """Run logs.sh on the component's hosts in parallel. Each host's thread calls `on_line` with each line."""
    script = render_script(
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

    def read_host(host: Host) -> None:
        timeout = FOLLOW_TIMEOUT if follow else run.options.host_timeout
        ask_one(run, host, script, lambda nonce: LogReader(host.name, nonce, run.mask, on_line), timeout=timeout)

    run.on_hosts("logs", [host for host in run.alive if host.has(component.role)], read_host)
