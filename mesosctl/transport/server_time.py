"""The time on the servers that this process has talked to, from the `Date` of their answers.

The age of a task is the difference between two readings of the cluster's clock. This machine's own may be far off, as
in a virtual machine that was suspended.
"""

from __future__ import annotations

import time
from contextlib import suppress
from email.utils import mktime_tz, parsedate_tz

NOISE_SECONDS = 5.0
"""`Date` has whole seconds, and an answer takes time. Within this difference, the local clock is the better guess."""

_ahead: dict[str, float] = {}
"""By how many seconds each server's clock is ahead of this machine's."""


def note(server: str, date: str | None) -> None:
    """Take the header of an answer that has just arrived."""
    with suppress(ValueError, OverflowError):
        if parsed := parsedate_tz(date):
            _ahead[server] = mktime_tz(parsed) - time.time()


def now() -> float:
    """Seconds since 1970 by the median of the servers' clocks; by this machine's if no server has told its time."""
    differences = sorted(_ahead.copy().values())
    median = differences[len(differences) // 2] if differences else 0.0
    return time.time() + (median if abs(median) > NOISE_SECONDS else 0.0)
