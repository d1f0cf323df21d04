"""Durations in Mesos' syntax, such as `10mins`, and for people, such as `1 min 40 s`."""

from __future__ import annotations

import re
from itertools import pairwise

MESOS_UNITS = {
    "ns": 1,
    "us": 1_000,
    "ms": 1_000_000,
    "secs": 1_000_000_000,
    "mins": 60_000_000_000,
    "hrs": 3_600_000_000_000,
    "days": 86_400_000_000_000,
    "weeks": 604_800_000_000_000,
}
"""The length of each unit in nanoseconds, smallest first."""
_UNITS_FOR_PEOPLE = ((86400, "d"), (3600, "h"), (60, "min"), (1, "s"))


def parse_mesos_duration(text: str) -> float:
    """Parse "1.5hrs", "10secs", "500ms" and so on into seconds. Raises ValueError with Apache Mesos' message."""
    match = re.fullmatch(r"([+-]?(?:[0-9]*\.)?[0-9]+)([a-zA-Z]+)", text.strip())
    if not match:
        raise ValueError(f"Invalid duration '{text}'")
    if match[2] not in MESOS_UNITS:
        raise ValueError(f"Unknown duration unit '{match[2]}'")
    return float(match[1]) * MESOS_UNITS[match[2]] / 1e9


def format_mesos_duration(seconds: float) -> str:
    """Write a duration in the largest unit that gives a whole number: 600 is "10mins", 90 is "90secs"."""
    nanoseconds = round(seconds * 1e9)
    for unit, length in reversed(MESOS_UNITS.items()):
        if nanoseconds and nanoseconds % length == 0:
            return f"{nanoseconds // length}{unit}"
    return "0ns"


def format_duration(seconds: float, *, tenths: bool = False) -> str:
    """Return a duration rounded to at most two units, such as `3 s`, `1 min 40 s`, `2 h 5 min` or `7 d`.

    With `tenths`, a duration of less than a minute has one decimal, as in `3.2 s`.
    """
    seconds = max(seconds, 0)
    if tenths and round(seconds, 1) < 60:
        return f"{seconds:.1f} s"
    for (large_size, large_unit), (small_size, small_unit) in pairwise(_UNITS_FOR_PEOPLE):
        if round(seconds) >= large_size:
            large, small = divmod(round(seconds / small_size), large_size // small_size)
            return f"{large} {large_unit} {small} {small_unit}" if small else f"{large} {large_unit}"
    return f"{round(seconds)} s"
