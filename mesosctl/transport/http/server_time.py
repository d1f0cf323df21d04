"""Estimates the current time on the cluster's servers, from the `Date` headers of their HTTP responses.

Commands use `now` to compute ages, such as that of a task, from timestamps that the cluster wrote. This machine's own
clock is unsuitable, because it may be far off, as in a virtual machine that was suspended.
"""

import time
from contextlib import suppress
from email.utils import mktime_tz, parsedate_tz

NOISE_SECONDS = 5.0
"""Up to this difference from the servers' clocks, the local clock is trusted.

`Date` has only whole seconds, and a response takes time to arrive.
"""

_ahead: dict[str, float] = {}
"""By how many seconds each server's clock is ahead of this machine's."""


def record_date_header(server: str, date: str | None) -> None:
    """Record how far a server's clock is off, from the `Date` header of a response that has just arrived."""
    with suppress(ValueError, OverflowError):
        if parsed := parsedate_tz(date):
            _ahead[server] = mktime_tz(parsed) - time.time()


def now() -> float:
    """Return the seconds since 1970 by the median of the servers' clocks, or by the local clock if none is known."""
    differences = sorted(_ahead.copy().values())
    median = differences[len(differences) // 2] if differences else 0.0
    return time.time() + (median if abs(median) > NOISE_SECONDS else 0.0)
