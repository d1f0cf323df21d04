"""Limits how often something happens: the removal of agents, and calls of frameworks."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.protocol.basics import RateLimits
from mesosctl.runtime.protocol.errors import Refusal


class RateLimiter:
    """Spaces out actions: one that comes too early waits for its turn."""

    def __init__(self, clock: Clock, interval: float) -> None:
        """`interval`: seconds from one turn to the next. 0: no limit."""
        self._clock = clock
        self._interval = interval
        self._next = 0.0

    def acquire(self, callback: Callable[[], None]) -> None:
        """Call `callback` when its turn comes, which may be now."""
        now = self._clock.monotonic()
        turn = max(now, self._next)
        self._next = turn + self._interval
        if turn > now:
            self._clock.after(turn - now, callback)
        else:
            callback()


@dataclass
class _Queue:
    seconds: float
    """The time from one call to the next."""
    capacity: int | None
    free_at: float = 0.0


class Throttle:
    """Limits the calls per second of frameworks by their principal (Mesos' docs/framework-rate-limiting.md).

    Calls beyond the limit wait for their turn. If too many are waiting, further ones are refused.
    """

    def __init__(self, limits: RateLimits, clock: Clock) -> None:
        self._clock = clock
        self._queues = {limit.principal: _queue(limit.qps, limit.capacity) for limit in limits.limits}
        self._others = _queue(limits.aggregate_default_qps, limits.aggregate_default_capacity)

    def delay(self, principal: str | None) -> float:
        """Return how many seconds a call must wait. Raises Refusal (503) if too many are waiting."""
        queue = self._queues.get(principal or "", self._others)
        if queue is None:
            return 0.0
        now = self._clock.monotonic()
        turn = max(queue.free_at, now)
        if queue.capacity is not None and (turn - now) / queue.seconds > queue.capacity:
            raise Refusal(503, f"Call dropped: capacity({queue.capacity}) exceeded")
        queue.free_at = turn + queue.seconds
        return turn - now


def _queue(qps: float | None, capacity: int | None) -> _Queue | None:
    return _Queue(1 / qps, capacity) if qps else None
