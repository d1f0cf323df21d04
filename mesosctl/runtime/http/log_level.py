"""Turns on debug logging in a master or an agent for a limited time.

Operators ask for this with the endpoint `/logging/toggle` or the operator call SET_LOGGING_LEVEL.
"""

from __future__ import annotations

import logging

from mesosctl.runtime.clock import Clock, Timer

MAX_LEVEL = 3


class LogLevel:
    """The verbosity in Mesos' terms. 0 is the level that the program started with, and any higher one means DEBUG."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._root = logging.getLogger()
        self._original = self._root.level
        self._timer: Timer | None = None
        self.level = 0

    def set(self, level: int, seconds: float) -> None:
        """Log at `level` for `seconds`, and then go back to level 0."""
        if self._timer:
            self._timer.cancel()
            self._timer = None
        self._apply(level)
        if level:
            self._timer = self._clock.after(seconds, lambda: self._apply(0))

    def _apply(self, level: int) -> None:
        self.level = level
        self._root.setLevel(logging.DEBUG if level else self._original)
