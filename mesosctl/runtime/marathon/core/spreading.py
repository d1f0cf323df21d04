"""Delays a launch briefly, if another agent would spread the app's instances better.

A `GROUP_BY` constraint spreads instances evenly over groups of agents, such as racks. But the constraint only compares
the groups that already have an instance. Marathon learns about other groups only from offers. If an agent's offer has
just been used for another app, that agent is missing from the next offers, although it has room. All instances could
then land in one group.

So this module remembers the latest offers. A group is *occupied* if it has an instance of the app, and *vacant*
otherwise. An instance skips ("passes up") an offer from an occupied group while a remembered offer shows room in a
vacant group.

The wait lasts at most `_WAIT_SECONDS`, because the agent of the remembered offer may have left or filled up. After a
wait has run out, the app does not wait again until all its queued instances have been launched.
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
"""The longest wait. The master makes offers once a second, so this covers two rounds of offers.

This must stay short. If a new instance waits too long during an upgrade, Marathon assumes that the cluster is full, and
stops an old instance to make room.
"""
_MEMORY_SECONDS = 5.0
"""An offer that is older than this is no evidence that its agent has room."""
_MAX_REMEMBERED_OFFERS = 100


class _SeenOffer(NamedTuple):
    remaining: RemainingOffer
    at: float


class Spreading:
    """Remembers recent offers, and decides whether an instance should pass up an offer that fits.

    `want_offers` asks the master for new offers. Times are on the monotonic clock.
    """

    def __init__(self, clock: Clock, matcher: Matcher, want_offers: Callable[[], None]) -> None:
        self._clock = clock
        self._matcher = matcher
        self._want_offers = want_offers
        self._seen: dict[str, _SeenOffer] = {}
        """The latest offer of each agent, by agent id, oldest first."""
        self._candidates: dict[str, deque[str]] = {}
        """For each app id, the ids of the agents in `_seen` that have not been ruled out as a better place for the app.

        This dict is cleared after each batch of offers.
        """
        self._waits: dict[str, Timer] = {}
        self._have_waited: set[str] = set()
        """The ids of the apps whose wait has run out."""

    def remember_offer(self, remaining: RemainingOffer) -> None:
        """Remember what is left of an offer."""
        self._seen.pop(remaining.agent.id, None)
        self._seen[remaining.agent.id] = _SeenOffer(remaining, self._clock.monotonic())
        if len(self._seen) > _MAX_REMEMBERED_OFFERS:
            del self._seen[next(iter(self._seen))]

    def should_pass_up(self, app: RunSpec, remaining: RemainingOffer, placed: PlacedAgents) -> bool:
        """Return whether a new instance should skip this offer and wait for a better agent. If so, start the wait.

        `remaining` is what is left of the offer, and `placed` tells which agents have instances of the app.
        """
        if app.id in self._have_waited or not joins_occupied_group(app.constraints, remaining.agent, placed):
            return False
        if not self._knows_vacant_group(app, placed):
            return False

        if app.id not in self._waits:
            self._begin_wait(app.id)
        return True

    def on_offers_answered(self, waiting: Collection[str]) -> None:
        """Clear `_candidates` after a batch of offers, and end the waits of apps that have nothing left to launch.

        `waiting` has the ids of the apps that still have instances to launch.
        """
        self._candidates.clear()
        self._have_waited = {app_id for app_id in self._have_waited if app_id in waiting}
        for app_id in [app_id for app_id in self._waits if app_id not in waiting]:
            self._waits.pop(app_id).cancel()

    def _knows_vacant_group(self, app: RunSpec, placed: PlacedAgents) -> bool:
        """Return whether a remembered offer from a vacant group has room for an instance of the app.

        An agent that was ruled out is not examined again in the same batch of offers. The answer for that agent cannot
        change, because within a batch, groups only gain instances and offers only shrink.
        """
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
        """Start the app's wait. Ask for offers now, and again when the wait ends.

        The master does not repeat a declined offer unless Marathon asks. The first request brings back the better
        agent's offer. The second request brings back the offers that were passed up.
        """
        self._waits[app_id] = self._clock.after(_WAIT_SECONDS, lambda: self._end_wait(app_id))
        self._want_offers()

    def _end_wait(self, app_id: str) -> None:
        del self._waits[app_id]
        self._have_waited.add(app_id)
        self._want_offers()
