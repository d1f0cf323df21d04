"""Validates the cron schedules of Marathon's jobs, and computes when they are due.

The times come from the library cronsim, which behaves like Debian's cron when daylight saving time begins or ends. All
times are in seconds since the epoch.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator
from datetime import datetime
from functools import cache
from importlib import resources
from itertools import islice
from zoneinfo import ZoneInfo

from msgspec.structs import replace

from mesosctl.runtime.marathon.cron_readings import find_ambiguities, find_zone_ambiguity
from mesosctl.shared.marathon_model import Violation
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.job import JobSchedule

_FIELD_COUNT = 5
_MAX_LINE_LENGTH = 1000
_RUNS_SHOWN = 4
_NICKNAMES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}


def normalize_schedule(schedule: JobSchedule) -> JobSchedule:
    """Return the schedule in the form that is stored.

    A nickname such as `@daily` becomes five fields, and the time zone `Z` becomes `UTC`.
    """
    line = _NICKNAMES.get(schedule.cron.strip().lower(), schedule.cron)
    return replace(schedule, cron=line, timezone="UTC" if schedule.timezone == "Z" else schedule.timezone)


def next_time(schedule: JobSchedule, after: float) -> float:
    """Return the first scheduled time later than `after`, or infinity if there is none."""
    return next((at for at in _iterate_times(schedule, after, reverse=False) if at > after), math.inf)


def times_until(schedule: JobSchedule, until: float) -> Iterator[float]:
    """Yield the scheduled times up to and including `until`, beginning with the latest."""
    return (at for at in _iterate_times(schedule, math.floor(until) + 1, reverse=True) if at <= until)


def find_violations(schedule: JobSchedule, now: float, path: str) -> Iterator[Violation]:
    """Yield the errors that make a normalized schedule unusable.

    `path` is the schedule's position in the job's JSON, for the error messages.
    """
    if schedule.timezone not in _load_zone_names():
        yield Violation(f"{path}/timezone", "is not a known time zone", fix=_suggest_zone(schedule.timezone))
    elif problem := _find_line_problem(schedule, now):
        yield Violation(f"{path}/cron", problem)


def find_warnings(schedule: JobSchedule, now: float, path: str) -> Iterator[Violation]:
    """Yield a warning for each way in which a valid schedule may not mean what its author thinks.

    Each warning lists the next few runs.
    """
    # Pair each ambiguity with the name of the schedule's field that causes it.
    ambiguities = [("cron", ambiguity) for ambiguity in find_ambiguities(schedule.cron)]
    if ambiguity := find_zone_ambiguity(schedule.timezone):
        ambiguities.append(("timezone", ambiguity))
    for field, ambiguity in ambiguities:
        message = f"{ambiguity.meaning}. Next runs: {_format_next_runs(schedule, now)}"
        yield Violation(f"{path}/{field}", message, code=Code.AMBIGUOUS_SCHEDULE, fix=ambiguity.fix)


def _find_line_problem(schedule: JobSchedule, now: float) -> str | None:
    """Return what is wrong with a schedule's cron line, or None if it is valid and matches some date."""
    from cronsim import CronSimError

    fields = schedule.cron.split()
    if schedule.cron.lstrip().startswith("@"):
        return f"must have five fields, or be one of {', '.join(_NICKNAMES)}"
    # A sixth field, the year, is tolerated only if it is `*`.
    has_valid_field_count = len(fields) >= _FIELD_COUNT and fields[_FIELD_COUNT:] in ([], ["*"])
    if not has_valid_field_count or len(schedule.cron) > _MAX_LINE_LENGTH:
        rule = "must have five fields: minute, hour, day of month, month, day of week"
        return f"{rule}; seconds and years are not supported"

    try:
        return "matches no date" if next_time(schedule, now) == math.inf else None
    except CronSimError as error:
        return f"is not valid: {str(error).lower()}"
    # cronsim raises this for a step over a list that contains L or #.
    except TypeError:
        return "is not valid: bad step"


def _suggest_zone(zone: str) -> str:
    """Return advice for an unknown time zone: the name for a fixed offset, a similar name, or general examples."""
    import difflib

    # The IANA names for fixed offsets have the opposite sign: UTC+2 is called Etc/GMT-2.
    if offset := re.fullmatch(r"(?:GMT|UTC|UT)?([+-])0?(\d{1,2})(?::?00)?", zone):
        sign, hours = offset.groups()
        reversed_sign = "-" if sign == "+" else "+"
        fixed_zone = f"Etc/GMT{reversed_sign}{hours}"
        if fixed_zone in _load_zone_names():
            return f"use a name such as Europe/Berlin, or {fixed_zone} for this fixed offset (its sign is reversed)"

    by_lower_case = {name.lower(): name for name in _load_zone_names()}
    typed = zone[:100].lower()
    if typed in by_lower_case:
        return f"did you mean {by_lower_case[typed]}?"

    # Only a misspelt city is corrected. A similar abbreviation or offset, such as EST for CEST, is hours away, and so
    # may be another city of the same region.
    cities = [name for name in by_lower_case if "/" in name and not name.startswith("etc/")]
    for name in difflib.get_close_matches(typed, cities, n=1, cutoff=0.85):
        if difflib.SequenceMatcher(None, typed.rpartition("/")[2], name.rpartition("/")[2]).ratio() >= 0.8:
            return f"did you mean {by_lower_case[name]}?"
    return "use a name such as Europe/Berlin or UTC"


def _format_next_runs(schedule: JobSchedule, now: float) -> str:
    zone = ZoneInfo(schedule.timezone)
    times = islice(_iterate_times(schedule, now, reverse=False), _RUNS_SHOWN)
    return ", ".join(f"{datetime.fromtimestamp(at, zone):%a %Y-%m-%d %H:%M}" for at in times) + f" ({zone.key})"


def _iterate_times(schedule: JobSchedule, start: float, *, reverse: bool) -> Iterator[float]:
    """Yield the scheduled times after `start`, or before it with `reverse`."""
    # The import is here so that a Marathon without schedules starts without loading cronsim.
    from cronsim import CronSim

    line = " ".join(schedule.cron.split()[:_FIELD_COUNT])
    return (at.timestamp() for at in CronSim(line, datetime.fromtimestamp(start, ZoneInfo(schedule.timezone)), reverse))


@cache
def _load_zone_names() -> frozenset[str]:
    """Return the names of the time zones in the Python package tzdata.

    These zones are available to every Marathon, even on a host without a time zone database.
    """
    import tzdata

    return frozenset(resources.files(tzdata).joinpath("zones").read_text(encoding="utf-8").split())
