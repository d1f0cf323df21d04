"""Decides when Marathon revives offers.

The master holds back what Marathon has declined, and everything while offers are suppressed. So each launch starts with
a revive, and should not wait for it. But a revive makes the master offer every agent again, which is expensive in a
large cluster. It is therefore sent immediately, with three exceptions:

- No offers were answered since the last revive, so the master holds nothing back. Requests that arrive together share
  one revive in this way.
- It is for the retry of a failed app. Crash loops cause one revive a second at most, however many apps are in one.
- Recent revives have used up the budget of declined offers.

`--min_revive_offers_interval` replaces these rules with a fixed interval.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from math import inf

from mesosctl.runtime.clock import Clock, Timer

_RETRY_SECONDS = 1.0
_LONGEST_PAUSE = 5.0
"""No revive waits longer after the previous one, which may have been lost."""
_DECLINES_PER_SECOND, _DECLINES_AT_ONCE = 200, 1000
"""The budget. A declined offer costs the master and Marathon a millisecond or two."""


class Revives:
    """Calls `revive` when it is requested and allowed. Times are those of the monotonic clock.

    `interval` is the fixed interval, if there is one. `delays` gives the end of each waiting app's launch delay.
    """

    def __init__(
        self, interval: float | None, clock: Clock, revive: Callable[[], None], delays: Callable[[], Iterable[float]]
    ) -> None:
        self._interval = interval
        self._clock = clock
        self._revive = revive
        self._delays = delays
        self.sent = 0
        self._last = -inf
        self._requested = inf
        """The earliest time for which a revive is requested."""
        self._answered = False
        self._budget_full_at = -inf
        self._timer: Timer | None = None

    def request(self, delay_ends: float = 0.0) -> None:
        """Revive as soon as possible. `delay_ends`: the end of the app's launch delay, if it has ever failed."""
        is_retry = delay_ends and delay_ends + _RETRY_SECONDS > self._clock.monotonic()
        at = max(delay_ends, self._last + _RETRY_SECONDS) if is_retry and self._interval is None else delay_ends
        if at < self._requested:
            self._requested = at
            self._schedule()

    def answered(self, declined: int) -> None:
        """The master has the answers to some offers, of which this many were declined."""
        now = self._clock.monotonic()
        full_at = max(self._budget_full_at, now) + declined / _DECLINES_PER_SECOND
        self._budget_full_at = min(full_at, now + _DECLINES_AT_ONCE / _DECLINES_PER_SECOND + _LONGEST_PAUSE)
        self._answered = True
        self._schedule()

    def cancel(self) -> None:
        """Drop all requests."""
        self._requested = inf
        self._schedule()

    def reset(self) -> None:
        """Allow the next revive immediately, for a new connection to the master."""
        self._last = -inf

    def _allowed_at(self) -> float:
        if self._interval is not None:
            return self._last + self._interval
        affordable = self._budget_full_at - _DECLINES_AT_ONCE / _DECLINES_PER_SECOND
        return min(affordable if self._answered else inf, self._last + _LONGEST_PAUSE)

    def _schedule(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
        wait = max(self._requested, self._allowed_at()) - self._clock.monotonic()
        if wait <= 0:
            self._send()
        elif wait < inf:
            self._timer = self._clock.after(wait, self._send)

    def _send(self) -> None:
        self._timer, self._requested, self._answered = None, inf, False
        self._last = self._clock.monotonic()
        self.sent += 1
        self._revive()
        if later := [end for end in self._delays() if end > self._last]:
            self.request(min(later))
