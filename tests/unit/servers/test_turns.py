"""Long computations take turns with each other and with requests."""

from __future__ import annotations

import asyncio
from collections import Counter

from mesosctl.runtime import clock as clocks
from mesosctl.runtime.clock import LoopClock, each_in_turn


def test_a_round_of_the_event_loop_has_one_turn_however_many_computations_wait(monkeypatch):
    monkeypatch.setattr(clocks, "TURN_SECONDS", -1.0)  # every item uses up its turn
    done = []

    async def items_per_round():
        clock, counts = LoopClock(), Counter()
        for name in "abc":
            each_in_turn(clock, done.append, name * 3)
        for _ in range(20):
            before = len(done)
            await asyncio.sleep(0)
            counts[len(done) - before] += 1
        return counts

    assert asyncio.run(items_per_round()) == {1: 6, 0: 14}
    assert "".join(done) == "abc" * 3


def test_a_turn_that_fails_does_not_hold_up_the_others():
    failures, done = [], []

    async def take_turns():
        asyncio.get_running_loop().set_exception_handler(lambda _, context: failures.append(context["exception"]))
        clock = LoopClock()
        clock.next_turn(lambda: int("x"))
        clock.next_turn(lambda: done.append("next"))
        for _ in range(3):
            await asyncio.sleep(0)

    asyncio.run(take_turns())
    assert [type(failure) for failure in failures] == [ValueError]
    assert done == ["next"]
