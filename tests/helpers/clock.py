"""A clock that tests set."""

from __future__ import annotations

import heapq
import itertools
from collections.abc import Callable

from mesosctl.runtime.clock import Timer


class SimulatedClock:
    """Stands still until a test advances it. Callbacks run inside `advance`, in order of time, then of creation."""

    def __init__(self, start: float = 1_000_000.0) -> None:
        self._now = start
        self._set_by = 0.0
        self._order = itertools.count()
        self._timers: list[tuple[float, int, _SimulatedTimer]] = []

    def now(self) -> float:
        return self._now + self._set_by

    def monotonic(self) -> float:
        return self._now

    def set(self, seconds: float) -> None:
        """Somebody sets the system's time, by so much; what waits is not moved."""
        self._set_by += seconds

    def after(self, seconds: float, callback: Callable[[], None]) -> Timer:
        timer = _SimulatedTimer(callback)
        heapq.heappush(self._timers, (self._now + max(0.0, seconds), next(self._order), timer))
        return timer

    def next_turn(self, callback: Callable[[], None]) -> None:
        self.after(0, callback)

    def leap(self, seconds: float) -> None:
        """Let a long time pass at once. What has fallen due runs with the next `advance`, late and only once."""
        self._now += seconds

    def advance(self, seconds: float) -> None:
        """Let time pass; timers that fall due on the way run at their own time, those they set included."""
        end = self._now + seconds
        while self._timers and self._timers[0][0] <= end:
            due, _, timer = heapq.heappop(self._timers)
            self._now = max(self._now, due)
            if timer.callback:
                timer.callback()
        self._now = end


class _SimulatedTimer:
    def __init__(self, callback: Callable[[], None]) -> None:
        self.callback: Callable[[], None] | None = callback

    def cancel(self) -> None:
        self.callback = None
