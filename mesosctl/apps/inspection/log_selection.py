"""Applies `--since`, `--until` and `--timestamps` to the logs of apps and jobs."""

import heapq
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from itertools import chain

from mesosctl.clients.log_reader import GAP, ROTATED_AWAY, LogText
from mesosctl.errors import UsageError
from mesosctl.shared.log_pages import END_OF_TIME, MICROSECONDS, PRECISION, Mark, Period
from mesosctl.shared.marathon_model.answers.task_output import without_chatter
from mesosctl.support.frozen import frozen
from mesosctl.support.text import prefix_lines
from mesosctl.transport.http import server_time

UNKNOWN_TIME = "some lines have no recorded time, so they are shown for any period, and may be out of order"
ROUGH_TIME = "some lines have only a rough time (~), so they may be out of order, or from outside the period"
_UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_NUMBER = r"\d+(?:\.\d+)?"
_AGE_PART = rf"({_NUMBER})(ms|[smhd])"
_EPOCH = datetime.fromtimestamp(0, UTC)


@frozen(kw_only=True)
class LogSelection:
    """Which lines of each log the user wants, and how."""

    lines: int | None = None
    """How many lines from the end of the period. None means all."""
    since: str | None = None
    until: str | None = None
    timestamps: bool = False

    @property
    def is_by_time(self) -> bool:
        return bool(self.timestamps or self.since or self.until)

    def resolve_period(self) -> Period | None:
        """Return the period, if there is one. Raises UsageError.

        Ages count back from the cluster's clock, which is known once a server has answered.
        """
        if self.since is None and self.until is None:
            return None
        since = 0 if self.since is None else _parse_time("--since", self.since)
        until = END_OF_TIME if self.until is None else _parse_time("--until", self.until)
        if since > until:
            raise UsageError("--since is later than --until", fix="write, for example: --since 1h --until 30m")
        return Period(since, until)

    def merge[Item](self, logs: Iterable[Iterable[tuple[Mark, Item]]]) -> Iterator[Item]:
        """Yield the items of all logs, merged by time if times were asked for. Unknown times come first."""

        def get_time(entry: tuple[Mark, Item]) -> int:
            mark, _ = entry
            return mark.latest if mark.earliest else 0

        for _, item in heapq.merge(*logs, key=get_time) if self.is_by_time else chain(*logs):
            yield item


class LogFormatter:
    """Adds timestamps and notes about doubtful times, and leaves out notes that would only repeat themselves."""

    def __init__(self, selection: LogSelection) -> None:
        self._selection = selection
        self._told: set[str] = set()

    def format(self, item: LogText, log: str, *, hides_chatter: bool) -> Iterator[LogText]:
        """Yield what to show for an item. `log` is the name of its log in notes."""
        text, mark, is_note = item
        if is_note:
            yield from self._tell(text, log, mark)
            return
        if hides_chatter and not (text := without_chatter(text)):
            return

        if self._selection.is_by_time:
            stamp = format_time(mark.latest)
            if not mark.earliest:
                stamp = "unknown".ljust(len(stamp))
                yield from self._tell(UNKNOWN_TIME, log, mark)
            elif mark.latest - mark.earliest > PRECISION:
                stamp = f"~{stamp}"
                yield from self._tell(ROUGH_TIME, log, mark)
            if self._selection.timestamps:
                text = prefix_lines(f"{stamp} ", text)
        yield LogText(text, mark)

    def _tell(self, note: str, log: str, mark: Mark) -> Iterator[LogText]:
        text = f"{log}: {note}"
        if note == ROTATED_AWAY:
            beginning = f"it now begins at {format_time(mark.latest)}; " if mark.earliest else ""
            text += f" ({beginning}a larger tasks.log_size keeps more)"
        if note == GAP or text not in self._told:
            self._told.add(text)
            yield LogText(text, mark, is_note=True)


def is_over(period: Period | None) -> bool:
    """Return whether no further line can be in the period."""
    return period is not None and server_time.now() * MICROSECONDS > period.until + PRECISION


def ends_before(period: Period | None, moment: str) -> bool:
    """Return whether the period ends before an ISO time from Marathon, even if the clocks differ by a minute."""
    with suppress(ValueError):
        return period is not None and period.until / MICROSECONDS + 60 < datetime.fromisoformat(moment).timestamp()
    return False


def format_time(time: int) -> str:
    """Return a time in the format of `docker logs --timestamps`."""
    return f"{_EPOCH + timedelta(microseconds=time):%Y-%m-%dT%H:%M:%S.%f}000Z"


def _parse_time(option: str, text: str) -> int:
    """Parse an age, a Unix time or a date, as `docker logs` does, or a time of today. The default zone is local."""
    with suppress(ValueError, OverflowError):
        if re.fullmatch(f"(?:{_AGE_PART})+", text):
            age = sum(float(number) * _UNIT_SECONDS[unit] for number, unit in re.findall(_AGE_PART, text))
            seconds = server_time.now() - age
        elif re.fullmatch(_NUMBER, text):
            seconds = float(text)
        elif re.match(r"\d\d:", text):
            today = datetime.fromtimestamp(server_time.now(), UTC).astimezone().date()
            seconds = datetime.fromisoformat(f"{today}T{text}").timestamp()
        else:
            seconds = datetime.fromisoformat(text).timestamp()
        return max(0, min(round(seconds * MICROSECONDS), END_OF_TIME))
    fix = "write an age such as 90s, 1h30m or 3d, or a time such as 18:00 or 2025-01-31T18:00"
    raise UsageError(f"{option}: '{text}' is not a valid time", fix=fix)
