"""Rate limits of the Mesos master.

`RateLimiter` spaces out the removal of agents (`--agent_removal_rate_limit`). `Throttle` slows down the calls of
frameworks (`--rate_limits`).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.protocol.basics import RateLimits
from mesosctl.runtime.protocol.errors import Refusal


class RateLimiter:
    """Spaces out actions. An action that comes too soon after the previous action is delayed."""

    def __init__(self, clock: Clock, interval: float) -> None:
        """`interval` is the least number of seconds between two actions. With 0 there is no limit."""
        self._clock = clock
        self._interval = interval
        self._next_turn_at = 0.0

    def acquire(self, callback: Callable[[], None]) -> None:
        """Call `callback` when its turn comes, which may be now."""
        now = self._clock.monotonic()
        turn = max(now, self._next_turn_at)
        self._next_turn_at = turn + self._interval
        if turn > now:
            self._clock.after(turn - now, callback)
        else:
            callback()


@dataclass
class _Queue:
    """The rate limit of one principal, or the single limit that all principals without their own limit share."""

    seconds: float
    """The least time from one call to the next."""
    capacity: int | None
    """The most calls that may be waiting, or None for no limit."""
    free_at: float = 0.0
    """The earliest time for the next call, by the monotonic clock."""


class Throttle:
    """Limits the calls per second of frameworks, for each principal (the name under which a framework logs in).

    Calls beyond the limit wait for their turn. If too many calls are waiting, further calls are refused. See Apache
    Mesos' docs/framework-rate-limiting.md.
    """

    def __init__(self, limits: RateLimits, clock: Clock) -> None:
        self._clock = clock
        self._queues = {limit.principal: _make_queue(limit.qps, limit.capacity) for limit in limits.limits}
        self._others = _make_queue(limits.aggregate_default_qps, limits.aggregate_default_capacity)

    def delay(self, principal: str | None) -> float:
        """Reserve the next turn for a call, and return how many seconds the call must wait until that turn.

        Raises Refusal (503) if too many calls are waiting.
        """
        queue = self._queues.get(principal or "", self._others)
        if queue is None:
            return 0.0

        now = self._clock.monotonic()
        turn = max(queue.free_at, now)
        # The wait, divided by the time for each call, is the number of calls that are already waiting.
        if queue.capacity is not None and (turn - now) / queue.seconds > queue.capacity:
            raise Refusal(503, f"Call dropped: capacity({queue.capacity}) exceeded")
        queue.free_at = turn + queue.seconds
        return turn - now


def _make_queue(qps: float | None, capacity: int | None) -> _Queue | None:
    """Return the queue for `qps` calls per second, or None if the rate is not limited."""
    return _Queue(1 / qps, capacity) if qps else None
