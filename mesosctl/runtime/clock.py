"""The clock of the master, the agent and Marathon, and helpers that keep long work from blocking the event loop.

The state machines of these servers are given a `Clock`, so that tests and simulations can control the time. A long
computation is split into "turns" of a few milliseconds, between which the event loop serves other work.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Protocol, TypeVar

T = TypeVar("T")

TURN_SECONDS = 0.005
"""The approximate length of one turn of a long computation, during which all other work has to wait."""


class Timer(Protocol):
    """A scheduled call that can be cancelled."""

    def cancel(self) -> None: ...


class Clock(Protocol):
    """Tells the time and schedules callbacks."""

    def now(self) -> float:
        """Return the seconds since the epoch, for times that are stored or shown.

        The value jumps if somebody sets the system's clock.
        """
        ...

    def monotonic(self) -> float:
        """Return the seconds since an arbitrary moment, for intervals. Setting the system's clock has no effect."""
        ...

    def after(self, seconds: float, callback: Callable[[], None]) -> Timer:
        """Call `callback` once, after that many seconds."""
        ...

    def next_turn(self, callback: Callable[[], None]) -> None:
        """Call `callback`, the next part of a long computation, once other work has had its turn."""
        ...


class LoopClock:
    """The clock of the running event loop. Changes of the system's clock do not affect delays."""

    def __init__(self) -> None:
        self._turns: deque[Callable[[], None]] = deque()
        """The queue of callbacks from `next_turn`. The first one is already running or scheduled."""

    def now(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return time.monotonic()

    def after(self, seconds: float, callback: Callable[[], None]) -> Timer:
        return asyncio.get_running_loop().call_later(seconds, callback)

    def next_turn(self, callback: Callable[[], None]) -> None:
        """Queue `callback` to run in a later iteration of the event loop.

        Each iteration runs only one queued callback, however many are waiting. This keeps HTTP requests fast. Serving a
        request takes several iterations, so the request would be slow if every iteration ran all queued callbacks.
        """
        self._turns.append(callback)
        if len(self._turns) == 1:
            asyncio.get_running_loop().call_soon(self._take_turn)

    def _take_turn(self) -> None:
        """Run the first queued callback, and schedule the next one."""
        try:
            self._turns[0]()
        finally:
            self._turns.popleft()
            if self._turns:
                asyncio.get_running_loop().call_soon(self._take_turn)


def each_in_turn(clock: Clock, act: Callable[[T], object], items: Iterable[T]) -> None:
    """Call `act` with each item. If that takes long, return early and continue in later turns of the event loop.

    In tests, the clock does not advance by itself, so all items are handled before this function returns.
    """
    turn_end = clock.monotonic() + TURN_SECONDS
    remaining = iter(items)
    for item in remaining:
        act(item)
        if clock.monotonic() > turn_end:
            clock.next_turn(partial(each_in_turn, clock, act, remaining))
            return


class Turns:
    """Keeps a busy coroutine from blocking the event loop.

    A coroutine whose input is always ready never really waits, so no other task would run. Such a coroutine should
    await `give_way` regularly.
    """

    def __init__(self) -> None:
        self._end = time.monotonic() + TURN_SECONDS

    async def give_way(self) -> None:
        """Yield to the event loop if this coroutine has used up its turn. Otherwise return at once."""
        if time.monotonic() > self._end:
            await asyncio.sleep(0)
            self._end = time.monotonic() + TURN_SECONDS
