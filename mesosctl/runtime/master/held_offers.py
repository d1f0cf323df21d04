"""Keeps a framework that sits on its offers from starving the others.

Offered resources are lost to all other frameworks until the offer is answered. A hung scheduler never answers, and
because it uses little, fairness puts it first in line again and again. `offers.py` asks this module which offers to
rescind, and whom to serve first. The rules are:

- An offer is rescinded only if another framework would be offered its resources, and only after the holder has had
  time to answer. That time is short if the other framework has just asked for offers. It is long otherwise, because
  many frameworks never suppress offers, although they have no work.
- The holder then gets no offers for a while, unless it answers or subscribes again.
- Resources that a framework has held up go first to the frameworks that have sent a REVIVE. So it does not matter how
  many silent frameworks there are, or how often they reconnect.
- A late ACCEPT shows that the holder is slow, but works. It may keep its next offers for longer.

All times are on the monotonic clock.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from mesosctl.runtime.master.records import Framework, MasterOffer
from mesosctl.runtime.master.state import State

_PROMPT_SECONDS = 1.0
"""A framework that answers within this time has not held up the resources."""
_SHORT_HOLD_SECONDS = 5.0
"""How long a framework may hold resources that another framework has asked for."""
_LONG_HOLD_SECONDS = 60.0
"""How long a framework may hold resources that another framework could get, but has not asked for."""
_SLOW_HOLD_SECONDS = 120.0
"""The longest that a framework may hold contested resources after a late ACCEPT."""
_ASKING_SECONDS = 30.0
"""For how long a SUBSCRIBE or a REVIVE counts as asking for resources."""
_PASS_OVER_SECONDS = 30.0


class HeldOffers:
    """Watches how the frameworks answer their offers."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._held_up: dict[str, frozenset[str]] = {}
        """The ids of the agents whose free resources were held up, each with the frameworks that have had a turn."""

    def on_subscribed(self, framework: Framework) -> None:
        framework.conduct.asked_at = self._state.clock.monotonic()
        self._state.allocator.pass_over(framework.id, seconds=0)

    def on_revived(self, framework: Framework) -> None:
        framework.conduct.asked_at = framework.conduct.revived_at = self._state.clock.monotonic()

    def on_answered(self, framework: Framework, offer: MasterOffer, *, wants_it_again: bool) -> None:
        """Note an answer to an outstanding offer. `wants_it_again` means that it was declined without a filter."""
        framework.conduct.is_responsive = True
        framework.conduct.silent_since = None
        self._state.allocator.pass_over(framework.id, seconds=0)

        was_slow = self._state.clock.monotonic() - offer.sent_at > _PROMPT_SECONDS
        if was_slow or wants_it_again or offer.earlier_holders:
            self._mark_held_up(offer.agent_id, {framework.id, *offer.earlier_holders})

    def on_answered_late(self, framework: Framework, *, is_accept: bool) -> None:
        """Note an answer to an offer that no longer exists."""
        conduct, now = framework.conduct, self._state.clock.monotonic()
        self._state.allocator.pass_over(framework.id, seconds=0)
        if is_accept and conduct.silent_since is not None:
            conduct.excused_until = now + min(2 * (now - conduct.silent_since), _SLOW_HOLD_SECONDS)

    def on_unanswered(self, offer: MasterOffer) -> None:
        """Note that an offer was taken back before its framework answered."""
        self._mark_held_up(offer.agent_id, {offer.framework_id})

    def pass_over_holder(self, offer: MasterOffer) -> None:
        """Stop the offers to the holder of an overdue offer for a while."""
        conduct = self._state.frameworks[offer.framework_id].conduct
        conduct.is_responsive = False
        if conduct.silent_since is None:
            conduct.silent_since = offer.sent_at
        self._state.allocator.pass_over(offer.framework_id, _PASS_OVER_SECONDS)

    def find_overdue(self) -> list[MasterOffer]:
        """Return the offers that have been held for too long, and whose resources another framework would get."""
        now = self._state.clock.monotonic()
        rivals = [
            framework
            for framework in self._state.frameworks.values()
            if framework.active and not framework.suppressed.issuperset(framework.roles)
        ]

        overdue: dict[str, MasterOffer] = {}
        for rival in rivals:
            is_asking = now - rival.conduct.asked_at <= _ASKING_SECONDS
            held = self._group_offers_held_against(rival, _SHORT_HOLD_SECONDS if is_asking else _LONG_HOLD_SECONDS)
            # An agent's offers are judged together, because a task may need the resources of several.
            for agent_id, offers in held.items():
                if self._state.allocator.would_offer(rival.id, agent_id, [offer.resources for offer in offers]):
                    overdue.update((offer.id, offer) for offer in offers)
        return list(overdue.values())

    def take_first_turns(self, agent_ids: Collection[str] | None) -> Iterator[tuple[str, dict[str, frozenset[str]]]]:
        """Yield the id of each framework to serve first in an allocation of these agents, or of all agents if None.

        With the id come the held-up agents for that framework, each with the frameworks that have had their turn.
        """
        chosen = [agent_id for agent_id in self._held_up if agent_ids is None or agent_id in agent_ids]
        held_up = {agent_id: self._held_up.pop(agent_id) for agent_id in chosen}
        if not held_up:
            return

        def rank(framework: Framework) -> tuple[bool, float]:
            return framework.conduct.is_responsive, framework.conduct.revived_at or 0.0

        askers = [
            framework for framework in self._state.frameworks.values() if framework.conduct.revived_at is not None
        ]
        for framework in sorted(askers, key=rank, reverse=True):
            if agents := {agent_id: holders for agent_id, holders in held_up.items() if framework.id not in holders}:
                yield framework.id, agents

    def _mark_held_up(self, agent_id: str, holders: Iterable[str]) -> None:
        if len(self._state.frameworks) > 1:
            self._held_up[agent_id] = frozenset(holders)

    def _group_offers_held_against(self, rival: Framework, seconds: float) -> dict[str, list[MasterOffer]]:
        """Return the offers that frameworks other than `rival` have held for `seconds` or more, by agent id."""
        now = self._state.clock.monotonic()
        by_agent: dict[str, list[MasterOffer]] = {}
        for holder in self._state.frameworks.values():
            if holder is rival:
                continue
            allowed = _SLOW_HOLD_SECONDS if now < holder.conduct.excused_until else seconds
            for offer in holder.offers.values():
                if now - offer.sent_at >= allowed:
                    by_agent.setdefault(offer.agent_id, []).append(offer)
        return by_agent
