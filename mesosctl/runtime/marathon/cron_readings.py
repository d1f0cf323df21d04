"""Recognizes cron schedules that are valid, but that other schedulers or many people understand differently.

Each check returns a `ScheduleAmbiguity`, or None if it finds nothing. The module `cron` turns the results into warnings
for the author of a job. An ambiguous schedule is neither refused nor reinterpreted, because jobs that are already
stored rely on the way it is read now.

Metronome, which some messages mention, is the job scheduler of DC/OS. This Marathon accepts Metronome's job
definitions.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

_WEEKS = {"1-7": 1, "8-14": 2, "15-21": 3, "22-28": 4}
"""Maps the days of each week of a month to that week's number.

For example, a line that should run only on a Monday within days `8-14` can say `MON#2`, the second Monday.
"""


class ScheduleAmbiguity(NamedTuple):
    """What an ambiguous schedule means here, and how to write each possible meaning unambiguously."""

    meaning: str
    fix: str


class _CronLine(NamedTuple):
    """The five fields of a cron line. It prints as the line in double quotes."""

    minute: str
    hour: str
    day: str
    month: str
    weekday: str

    def __str__(self) -> str:
        return f'"{" ".join(self)}"'


def find_ambiguities(cron: str) -> Iterator[ScheduleAmbiguity]:
    """Yield an explanation for each ambiguity in a valid cron line."""
    fields = cron.split()
    line = _CronLine(*fields[: len(_CronLine._fields)])
    # A sixth field is read as the year, but the author may have meant a line that begins with seconds.
    if len(fields) > len(line):
        yield _explain_six_fields(line, with_seconds=_CronLine(*fields[1:]))
        # If the first field was meant as seconds, all other fields are shifted, so checking them would mislead.
        return

    ambiguities = (
        _check_both_day_fields(line),
        _check_every_minute(line),
        _check_uneven_step(line, "minute", 60, "hour"),
        _check_uneven_step(line, "hour", 24, "day"),
    )
    yield from (ambiguity for ambiguity in ambiguities if ambiguity)


def find_zone_ambiguity(zone: str) -> ScheduleAmbiguity | None:
    """Explain a time zone such as `Etc/GMT+2`, which is behind UTC. Return None for any other zone.

    These zones follow POSIX, whose sign is the opposite of the everyday convention.
    """
    match = re.fullmatch(r"Etc/GMT\+([1-9]\d?)", zone)
    # `Etc/GMT-2` gets no warning. Whoever writes a minus there usually knows about the reversed sign.
    if match is None:
        return None
    fix = f"use a name such as Europe/Berlin or America/New_York, or Etc/GMT-{match[1]} for a zone ahead of UTC"
    return ScheduleAmbiguity(f"is {match[1]} h behind UTC, not ahead of it", fix)


def _explain_six_fields(line: _CronLine, with_seconds: _CronLine) -> ScheduleAmbiguity:
    meaning = "has six fields: the last is read as the year, whereas Spring and Quartz read the first as seconds"
    return ScheduleAmbiguity(meaning, f"write {line} for these runs, or {with_seconds} if the first field is seconds")


def _check_both_day_fields(line: _CronLine) -> ScheduleAmbiguity | None:
    """Explain a line that restricts both the day of the month and the weekday. Such a job runs if either matches."""
    # If either field begins with `*`, a date must match both fields, both here and in Metronome.
    if line.day.startswith("*") or line.weekday.startswith("*"):
        return None

    meaning = "runs when the day of the month OR the day of the week matches, as in cron; Metronome requires both"
    by_day, by_weekday = line._replace(weekday="*"), line._replace(day="*")
    # If the days are exactly one week of the month and there is a single weekday, cron's `#` can require both: days
    # 8-14 and MON become `MON#2`. Otherwise the job's command has to check the weekday itself.
    if line.day in _WEEKS and line.weekday.isalnum():
        how_to_require_both = f"write {by_weekday._replace(weekday=f'{line.weekday}#{_WEEKS[line.day]}')}"
    else:
        how_to_require_both = f"write {by_day} and let the command check `date +%u`"
    return ScheduleAmbiguity(
        meaning, f"to require both, {how_to_require_both}; for these runs, use two jobs, {by_day} and {by_weekday}"
    )


def _check_every_minute(line: _CronLine) -> ScheduleAmbiguity | None:
    """Explain a line such as `* 3 * * *`, which runs in every minute of that hour and not just once."""
    if line.minute != "*" or not re.fullmatch(r"\d+|\*/\d+", line.hour):
        return None
    once, always = line._replace(minute="0"), line._replace(minute="*/1")
    return ScheduleAmbiguity("runs 60 times in each hour that matches", f"write {once} for one run, or {always} for 60")


def _check_uneven_step(line: _CronLine, field: str, period: int, period_name: str) -> ScheduleAmbiguity | None:
    """Explain a field `*/N` where N does not divide `period`.

    For example, the minute `*/25` stands for `0,25,50`. The last gap, from 50 to the next 0, is shorter than 25.
    """
    match = re.fullmatch(r"\*/(\d+)", getattr(line, field))
    if match is None or period % int(match[1]) == 0:
        return None

    step = int(match[1])
    spelled_out = line._replace(**{field: ",".join(map(str, range(0, period, step)))})
    meaning = f"does not run every {step} {field}s, because the count starts again each {period_name}"
    return ScheduleAmbiguity(meaning, f"write {spelled_out}, or use a step that divides {period}")
