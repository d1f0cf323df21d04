"""Lets an instance with `GROUP_BY` wait a moment for a group that has no instance yet.

`GROUP_BY` knows only the groups that have an instance, and Marathon knows agents only from their offers. An agent whose
offer has just gone to another app is missing from the next ones, although it has room. So the latest offers are
remembered, and an instance passes up an occupied group while one of them promises a vacant group.

An app waits once until its queue is empty, for `_WAIT_SECONDS` at most: the agent may have gone, or filled up.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection
from typing import NamedTuple

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.offer_matching import (
    Match,
    Matcher,
    PlacedAgents,
    RemainingOffer,
    joins_occupied_group,
)
from mesosctl.shared.marathon_model import RunSpec

_WAIT_SECONDS = 2.0
"""Two of the master's allocation intervals, and less than a release waits before an old instance gives way."""
_MEMORY_SECONDS = 5.0
"""An older offer says nothing about its agent."""
_MOST_OFFERS = 100


class _SeenOffer(NamedTuple):
    remaining: RemainingOffer
    at: float


class Spreading:
    """`want_offers` asks for a revive. Times are those of the monotonic clock."""

    def __init__(self, clock: Clock, matcher: Matcher, want_offers: Callable[[], None]) -> None:
        self._clock = clock
        self._matcher = matcher
        self._want_offers = want_offers
        self._seen: dict[str, _SeenOffer] = {}
        """By agent, the latest last."""
        self._candidates: dict[str, deque[str]] = {}
        """By app: the agents that have not been ruled out during the current offers."""
        self._waits: dict[str, Timer] = {}
        self._have_waited: set[str] = set()

    def note(self, remaining: RemainingOffer) -> None:
        """Remember what is left of an offer."""
        self._seen.pop(remaining.agent.id, None)
        self._seen[remaining.agent.id] = _SeenOffer(remaining, self._clock.monotonic())
        if len(self._seen) > _MOST_OFFERS:
            del self._seen[next(iter(self._seen))]

    def passes_up(self, app: RunSpec, remaining: RemainingOffer, placed: PlacedAgents) -> bool:
        """Whether a new instance should leave an offer that fits, and wait for a better one."""
        if app.id in self._have_waited or not joins_occupied_group(app.constraints, remaining.agent, placed):
            return False
        if not self._knows_vacant_group(app, placed):
            return False

        if app.id not in self._waits:
            self._begin_wait(app.id)
        return True

    def offers_answered(self, waiting: Collection[str]) -> None:
        """The current offers are used up. `waiting` are the apps that still have instances to launch."""
        self._candidates.clear()
        self._have_waited = {app_id for app_id in self._have_waited if app_id in waiting}
        for app_id in [app_id for app_id in self._waits if app_id not in waiting]:
            self._waits.pop(app_id).cancel()

    def _knows_vacant_group(self, app: RunSpec, placed: PlacedAgents) -> bool:
        """Groups only fill and offers only shrink while they are used, so each agent is ruled out once."""
        if app.id not in self._candidates:
            self._candidates[app.id] = deque(self._seen)
        candidates = self._candidates[app.id]
        while candidates and not self._is_vacant_and_fits(candidates[0], app, placed):
            candidates.popleft()
        return bool(candidates)

    def _is_vacant_and_fits(self, agent_id: str, app: RunSpec, placed: PlacedAgents) -> bool:
        seen = self._seen.get(agent_id)
        if seen is None or self._clock.monotonic() - seen.at > _MEMORY_SECONDS:
            return False
        if joins_occupied_group(app.constraints, seen.remaining.agent, placed):
            return False
        return isinstance(self._matcher.match(app, seen.remaining, placed, self._clock.now()), Match)

    def _begin_wait(self, app_id: str) -> None:
        """The master holds back declined offers: now that of the better agent, and in the end those passed up."""
        self._waits[app_id] = self._clock.after(_WAIT_SECONDS, lambda: self._end_wait(app_id))
        self._want_offers()

    def _end_wait(self, app_id: str) -> None:
        del self._waits[app_id]
        self._have_waited.add(app_id)
        self._want_offers()
