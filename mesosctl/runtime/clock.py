"""The clock of the state machines. It is passed to them, so that tests and simulations can control the time."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Protocol, TypeVar

T = TypeVar("T")

TURN_SECONDS = 0.005
"""How long others wait, roughly, for a part of a long computation."""


class Timer(Protocol):
    """A scheduled call that can be cancelled."""

    def cancel(self) -> None: ...


class Clock(Protocol):
    def now(self) -> float:
        """Seconds since the epoch, for values that are stored or shown. It goes back if somebody sets the clock
        back."""
        ...

    def monotonic(self) -> float:
        """Seconds since some moment, for intervals. Changes of the system's clock do not affect it."""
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
        """The first is running, or scheduled."""

    def now(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return time.monotonic()

    def after(self, seconds: float, callback: Callable[[], None]) -> Timer:
        return asyncio.get_running_loop().call_later(seconds, callback)

    def next_turn(self, callback: Callable[[], None]) -> None:
        """A request needs several rounds of the event loop, so each round has one turn, however many are waiting."""
        self._turns.append(callback)
        if len(self._turns) == 1:
            asyncio.get_running_loop().call_soon(self._take_turn)

    def _take_turn(self) -> None:
        try:
            self._turns[0]()
        finally:
            self._turns.popleft()
            if self._turns:
                asyncio.get_running_loop().call_soon(self._take_turn)


def each_in_turn(clock: Clock, act: Callable[[T], object], items: Iterable[T]) -> None:
    """Call `act` with each item. If that takes long, return early and continue in later turns of the event loop.

    With a clock that stands still it never takes long.
    """
    end = clock.monotonic() + TURN_SECONDS
    left = iter(items)
    for item in left:
        act(item)
        if clock.monotonic() > end:
            clock.next_turn(partial(each_in_turn, clock, act, left))
            return


class Turns:
    """Lets other tasks run now and then, in a coroutine whose backlog would never make it wait."""

    def __init__(self) -> None:
        self._end = time.monotonic() + TURN_SECONDS

    async def give_way(self) -> None:
        """Return at once, unless this turn is over."""
        if time.monotonic() > self._end:
            await asyncio.sleep(0)
            self._end = time.monotonic() + TURN_SECONDS
