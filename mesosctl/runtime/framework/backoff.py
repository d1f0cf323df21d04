"""Exponential backoff with jitter, for clients that reconnect to a server.

Each wait is random, so that not all clients reconnect at the same moment.
"""

from __future__ import annotations

import random


class Backoff:
    """Produces random waits between zero and a limit, which doubles after each attempt up to `max_seconds`."""

    def __init__(self, first_seconds: float, max_seconds: float) -> None:
        self._first_seconds = first_seconds
        self._max_seconds = max_seconds
        self._limit = first_seconds

    def next(self) -> float:
        """Return the seconds to wait before the next attempt."""
        seconds = random.uniform(0, self._limit)
        self._limit = min(self._limit * 2, self._max_seconds)
        return seconds

    def reset(self, first_seconds: float | None = None) -> None:
        """Set the limit back to its initial value, or to `first_seconds`. Later resets do not remember that
        argument.
        """
        self._limit = self._first_seconds if first_seconds is None else first_seconds
