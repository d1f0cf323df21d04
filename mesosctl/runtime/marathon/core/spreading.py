"""Lets a new instance wait briefly for an agent that spreads its app better over a `GROUP_BY` constraint.

`GROUP_BY` spreads instances evenly over groups of agents, such as racks. But it knows only the groups that already have
an instance, and Marathon knows agents only from their offers. An agent whose offer has just gone to another app is
missing from the next offers, although it has room. So the latest offers are remembered. An instance passes up an offer
from an *occupied* group, which already has an instance of the app, while a remembered offer shows room in a *vacant*
group.

The wait lasts at most `_WAIT_SECONDS`, because the agent of the remembered offer may have gone or filled up. An app
whose wait has run out does not wait again until all its queued instances have been launched.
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
"""Two of the master's allocation intervals. It is shorter than the time after which an upgrade stops an old instance to
make room.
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
        """For each app id, the agents that have not been ruled out during the current batch of offers."""
        self._waits: dict[str, Timer] = {}
        self._have_waited: set[str] = set()

    def remember_offer(self, remaining: RemainingOffer) -> None:
        """Remember what is left of an offer."""
        self._seen.pop(remaining.agent.id, None)
        self._seen[remaining.agent.id] = _SeenOffer(remaining, self._clock.monotonic())
        if len(self._seen) > _MAX_REMEMBERED_OFFERS:
            del self._seen[next(iter(self._seen))]

    def should_pass_up(self, app: RunSpec, remaining: RemainingOffer, placed: PlacedAgents) -> bool:
        """Return whether a new instance should leave this offer and wait for a better one. If so, the wait begins.

        `remaining` is what is left of the offer, and `placed` tells on which agents the app has instances.
        """
        if app.id in self._have_waited or not joins_occupied_group(app.constraints, remaining.agent, placed):
            return False
        if not self._knows_vacant_group(app, placed):
            return False

        if app.id not in self._waits:
            self._begin_wait(app.id)
        return True

    def on_offers_answered(self, waiting: Collection[str]) -> None:
        """Reset the search after a batch of offers, and end the waits of apps that have nothing left to launch.

        `waiting` has the ids of the apps that still have instances to launch.
        """
        self._candidates.clear()
        self._have_waited = {app_id for app_id in self._have_waited if app_id in waiting}
        for app_id in [app_id for app_id in self._waits if app_id not in waiting]:
            self._waits.pop(app_id).cancel()

    def _knows_vacant_group(self, app: RunSpec, placed: PlacedAgents) -> bool:
        """Return whether a remembered offer has room for the app in a group that has no instance of it.

        Within a batch of offers, groups only fill and offers only shrink, so an agent that is ruled out is not examined
        again.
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
        """Start the app's wait, and ask for offers now and again at its end.

        The master holds back declined offers. The first request brings back the better agent's offer, and the second
        the offers that were passed up.
        """
        self._waits[app_id] = self._clock.after(_WAIT_SECONDS, lambda: self._end_wait(app_id))
        self._want_offers()

    def _end_wait(self, app_id: str) -> None:
        del self._waits[app_id]
        self._have_waited.add(app_id)
        self._want_offers()
