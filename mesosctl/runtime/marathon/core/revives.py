"""Decides when Marathon sends a *revive*, the call that asks the Mesos master to send offers again.

The master withholds the resources that Marathon has declined. While Marathon has suppressed offers, the master offers
nothing at all. So each launch begins with a revive, which should not be delayed. But a revive makes the master offer
every agent again, which is expensive in a large cluster. A requested revive is therefore sent immediately, except in
three cases:

- Marathon has answered no offers since the last revive. So it has declined nothing, and another revive would bring no
  more offers. In this way, requests that arrive together share one revive.
- The request is for relaunching an app that has failed. Such requests cause at most one revive a second, however many
  apps crash.
- Marathon has recently declined too many offers. Each declined offer is charged to a *budget*, a token bucket that
  refills at a fixed rate. The next revive waits while the budget is overdrawn.

`--min_revive_offers_interval` replaces these rules with a fixed interval.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from math import inf

from mesosctl.runtime.clock import Clock, Timer

_RETRY_SECONDS = 1.0
_LONGEST_PAUSE = 5.0
"""The longest that a request waits after the previous revive.

If a revive is lost, no offers arrive that Marathon could answer. Without this limit, the next revive would wait
forever.
"""
_DECLINES_PER_SECOND, _DECLINES_AT_ONCE = 200, 1000
"""The budget's refill rate and its capacity. A declined offer costs the master and Marathon a millisecond or two."""


class Revives:
    """Calls `revive` when a revive is both requested and allowed. Times are on the monotonic clock.

    `interval` is the value of `--min_revive_offers_interval`, if that is set. An app that has failed must wait for a
    backoff before its next launch. The callback `delays` returns the end time of each such backoff.
    """

    def __init__(
        self, interval: float | None, clock: Clock, revive: Callable[[], None], delays: Callable[[], Iterable[float]]
    ) -> None:
        self._interval = interval
        self._clock = clock
        self._revive = revive
        self._list_backoff_ends = delays
        self.sent = 0
        """The number of revives that were sent."""
        self._last_sent_at = -inf
        self._requested_send_time = inf
        """The earliest time for which a revive is requested."""
        self._answered = False
        """Whether any offers have been answered since the last revive."""
        self._budget_full_at = -inf
        """When the budget will be completely refilled. The budget's level is not stored, but follows from this time."""
        self._timer: Timer | None = None

    def request(self, delay_ends: float = 0.0) -> None:
        """Ask for a revive as soon as one is allowed.

        `delay_ends` is the end of the app's backoff, if the app has ever failed. The revive is not sent before then.
        """
        is_retry = delay_ends and delay_ends + _RETRY_SECONDS > self._clock.monotonic()
        send_at = delay_ends
        if is_retry and self._interval is None:
            # The app's backoff is still running or has only just ended, so the limit for crash loops applies.
            send_at = max(delay_ends, self._last_sent_at + _RETRY_SECONDS)

        if send_at < self._requested_send_time:
            self._requested_send_time = send_at
            self._schedule()

    def record_answers(self, declined: int) -> None:
        """Note that Marathon has answered some offers, and charge the number of `declined` offers to the budget."""
        now = self._clock.monotonic()
        full_at = max(self._budget_full_at, now) + declined / _DECLINES_PER_SECOND
        # Limit the overdraft, so that it is always repaid within `_LONGEST_PAUSE`.
        self._budget_full_at = min(full_at, now + _DECLINES_AT_ONCE / _DECLINES_PER_SECOND + _LONGEST_PAUSE)
        self._answered = True
        self._schedule()

    def cancel(self) -> None:
        """Drop all requests."""
        self._requested_send_time = inf
        self._schedule()

    def reset(self) -> None:
        """Allow the next revive immediately, for a new connection to the master."""
        self._last_sent_at = -inf

    def _compute_earliest_time(self) -> float:
        """Return the earliest time at which the rules allow the next revive."""
        if self._interval is not None:
            return self._last_sent_at + self._interval
        latest = self._last_sent_at + _LONGEST_PAUSE
        if not self._answered:
            return latest
        # The budget is no longer overdrawn from this time on.
        affordable_at = self._budget_full_at - _DECLINES_AT_ONCE / _DECLINES_PER_SECOND
        return min(affordable_at, latest)

    def _schedule(self) -> None:
        """Send the requested revive if it is due, or else set the timer for it."""
        if self._timer:
            self._timer.cancel()
            self._timer = None
        wait = max(self._requested_send_time, self._compute_earliest_time()) - self._clock.monotonic()
        if wait <= 0:
            self._send()
        elif wait < inf:
            self._timer = self._clock.after(wait, self._send)

    def _send(self) -> None:
        """Send a revive. If some apps are still in their backoff, request the next revive for the earliest backoff
        end.
        """
        self._timer = None
        self._requested_send_time = inf
        self._answered = False
        self._last_sent_at = self._clock.monotonic()
        self.sent += 1
        self._revive()

        if later := [end for end in self._list_backoff_ends() if end > self._last_sent_at]:
            self.request(min(later))
