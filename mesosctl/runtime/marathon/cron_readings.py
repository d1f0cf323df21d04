"""Schedules that are valid, but that other schedulers or many people read differently.

They keep their meaning, because stored jobs rely on it. Each function takes the fields of a line, and says what the
line means here and how to spell each meaning beyond doubt.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

_WEEKS = {"1-7": 1, "8-14": 2, "15-21": 3, "22-28": 4}
"""Days of the month, and which Monday, Tuesday … falls on them."""


class ScheduleReading(NamedTuple):
    meaning: str
    fix: str


class _CronLine(NamedTuple):
    minute: str
    hour: str
    day: str
    month: str
    weekday: str

    def __str__(self) -> str:
        return f'"{" ".join(self)}"'


def other_readings(cron: str) -> Iterator[ScheduleReading]:
    """For a valid line."""
    fields = cron.split()
    line = _CronLine(*fields[: len(_CronLine._fields)])
    if len(fields) > len(line):
        yield _six_fields(line, with_seconds=_CronLine(*fields[1:]))
        return  # its other fields may not be what they seem
    readings = (_both_day_fields(line), _every_minute(line), _uneven_minutes(line), _uneven_hours(line))
    yield from (reading for reading in readings if reading)


def zone_reading(zone: str) -> ScheduleReading | None:
    """These zones have the sign of POSIX, which is the opposite of everybody else's."""
    match = re.fullmatch(r"Etc/GMT\+([1-9]\d?)", zone)
    if match is None:  # whoever writes a minus has usually looked it up
        return None
    fix = f"use a name such as Europe/Berlin or America/New_York, or Etc/GMT-{match[1]} for a zone ahead of UTC"
    return ScheduleReading(f"is {match[1]} h behind UTC, not ahead of it", fix)


def _six_fields(line: _CronLine, with_seconds: _CronLine) -> ScheduleReading:
    meaning = "has six fields: the last is read as the year, whereas Spring and Quartz read the first as seconds"
    return ScheduleReading(meaning, f"write {line} for these runs, or {with_seconds} if the first field is seconds")


def _both_day_fields(line: _CronLine) -> ScheduleReading | None:
    if line.day.startswith("*") or line.weekday.startswith("*"):  # then both must match, here as in Metronome
        return None
    meaning = "runs when the day of the month OR the day of the week matches, as in cron; Metronome requires both"
    by_day, by_weekday = line._replace(weekday="*"), line._replace(day="*")
    if line.day in _WEEKS and line.weekday.isalnum():
        both = f"write {by_weekday._replace(weekday=f'{line.weekday}#{_WEEKS[line.day]}')}"
    else:
        both = f"write {by_day} and let the command check `date +%u`"
    return ScheduleReading(meaning, f"to require both, {both}; for these runs, use two jobs, {by_day} and {by_weekday}")


def _every_minute(line: _CronLine) -> ScheduleReading | None:
    if line.minute != "*" or not re.fullmatch(r"\d+|\*/\d+", line.hour):
        return None
    once, always = line._replace(minute="0"), line._replace(minute="*/1")
    return ScheduleReading("runs 60 times in each hour that matches", f"write {once} for one run, or {always} for 60")


def _uneven_minutes(line: _CronLine) -> ScheduleReading | None:
    if uneven := _uneven_step(line.minute, 60):
        step, minutes = uneven
        meaning = f"does not run every {step} minutes, because the count starts again each hour"
        return ScheduleReading(meaning, f"write {line._replace(minute=minutes)}, or use a step that divides 60")
    return None


def _uneven_hours(line: _CronLine) -> ScheduleReading | None:
    if uneven := _uneven_step(line.hour, 24):
        step, hours = uneven
        meaning = f"does not run every {step} hours, because the count starts again each day"
        return ScheduleReading(meaning, f"write {line._replace(hour=hours)}, or use a step that divides 24")
    return None


def _uneven_step(field: str, period: int) -> tuple[int, str] | None:
    """The step of `*/N` and the list that it stands for, if the gap at the end of the period is another one."""
    match = re.fullmatch(r"\*/(\d+)", field)
    if match is None or period % int(match[1]) == 0:
        return None
    return int(match[1]), ",".join(map(str, range(0, period, int(match[1]))))
