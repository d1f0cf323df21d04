"""Turns the decisions of the Mesos master's allocator into offers to frameworks, and takes offers back.

To *allocate* an agent means to ask the allocator which frameworks get the agent's free resources. The allocator counts
offered resources as used by the framework until the offer is accepted, declined, rescinded or timed out.
`held_offers.py` decides what happens if a framework does not answer.

This module runs the allocator:

- every `allocation_interval`;
- at the end of the current turn of the event loop, if an agent or a framework has arrived, or a framework has asked
  for offers again;
- shortly after resources have become free.
"""

from __future__ import annotations

import logging
from collections.abc import Collection

from msgspec.structs import replace

from mesosctl.runtime import docker_down
from mesosctl.runtime.master.allocator.options import Allocation
from mesosctl.runtime.master.held_offers import HeldOffers
from mesosctl.runtime.master.records import Capability, Framework, MasterOffer, RegisteredAgent
from mesosctl.runtime.master.state import State
from mesosctl.runtime.protocol import offers as wire
from mesosctl.runtime.protocol.basics import URL, Address, AgentID, ExecutorID, OfferID
from mesosctl.runtime.protocol.offers import Filters
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.scheduler import Call, Event

log = logging.getLogger(__name__)

_GATHERING_SECONDS = 0.01
"""How long to wait after resources have become free. Resources freed meanwhile join the same allocation."""
_SECONDS_PER_AGENT = 0.005
"""For each agent in an allocation of freed resources, how long the next such allocation must wait.

An offer that nobody wants costs the master and the frameworks a millisecond or two. Without the pause, a cluster where
tasks end all the time could be kept busy by such offers.
"""


class Offers:
    """Schedules allocations, and keeps the records of the outstanding offers."""

    def __init__(self, state: State) -> None:
        self._state = state
        self.held = HeldOffers(state)
        state.allocator.freed = self.on_resources_freed
        self._requested_agents: set[str] | None = set()
        """The agents to allocate at the end of this turn of the event loop, or None for all agents."""
        self._requested_at: float | None = None
        """When the allocation at the end of this turn was requested, or None if no such allocation is pending."""
        self._freed: set[str] = set()
        """Agents with freed resources, to allocate soon."""
        self._next_freed_allocation_at = 0.0
        """The earliest time for the next allocation of freed resources."""

    def start(self) -> None:
        """Allocate from now on, every `allocation_interval`."""
        self._state.clock.after(self._state.options.allocation.allocation_interval, self._tick)

    def allocate_soon(self, agent_id: str | None = None) -> None:
        """Allocate one agent, or all agents if `agent_id` is None, at the end of this turn of the event loop."""
        if agent_id is None:
            self._requested_agents = None
        elif self._requested_agents is not None:
            self._requested_agents.add(agent_id)
        if self._requested_at is None:
            self._requested_at = self._state.clock.monotonic()
            self._state.clock.after(0, self._allocate_requested)

    def on_resources_freed(self, agent_id: str) -> None:
        """Schedule an allocation of an agent on which resources have become free."""
        if not self._freed:
            wait = max(_GATHERING_SECONDS, self._next_freed_allocation_at - self._state.clock.monotonic())
            self._state.clock.after(wait, self._allocate_freed)
        self._freed.add(agent_id)

    def decline(self, framework: Framework, call: Call.Decline) -> None:
        """Handle a DECLINE call. Ids that do not belong to an outstanding offer of the framework are ignored."""
        filters = call.filters or Filters()
        for offer_id in call.offer_ids:
            offer = framework.offers.get(offer_id.value)
            if offer is None:
                self.held.on_answered_late(framework, is_accept=False)
                continue
            framework.counters["offers", "declined"] += 1
            self.held.on_answered(framework, offer, wants_it_again=filters.refuse_seconds == 0)
            self.give_back(offer, filters)

    def give_back(self, offer: MasterOffer, filters: Filters | None = None) -> None:
        """Remove an offer and return its resources to the allocator, without telling the framework.

        `filters` says for how long the framework does not want to be offered these resources again.
        """
        self.remove(offer)
        self._state.allocator.recover_resources(offer.framework_id, offer.agent_id, offer.resources, filters)

    def rescind(self, offer: MasterOffer, *, filters: Filters | None = None) -> None:
        """Return an offer's resources to the allocator, and send its framework a RESCIND event."""
        self.give_back(offer, filters)

        event = Event.Rescind(offer_id=OfferID(offer.id))
        framework = self._state.frameworks[offer.framework_id]
        framework.counters["offers", "rescinded"] += 1
        self._state.send(framework, Event(type=Event.Type.RESCIND, rescind=event))

    def rescind_all(self) -> None:
        """Rescind all offers, so that their resources are allocated again."""
        for offer in [*self._state.offers.values()]:
            self.rescind(offer)

    def remove(self, offer: MasterOffer) -> None:
        """Remove an offer. Its resources stay allocated to the framework."""
        if offer.timeout:
            offer.timeout.cancel()
        del self._state.offers[offer.id]
        del self._state.frameworks[offer.framework_id].offers[offer.id]
        del self._state.agents[offer.agent_id].offers[offer.id]

    def _tick(self) -> None:
        """Schedule the next periodic allocation, rescind the overdue offers, and allocate all agents."""
        self.start()
        if not self._state.recovered:
            # Every agent of the previous leader is either back or known to be lost.
            self._state.allocator.stop_awaiting_agents()

        overdue = self.held.find_overdue()
        for framework_id in dict.fromkeys(offer.framework_id for offer in overdue):
            name = self._state.frameworks[framework_id].info.name
            log.info(
                "Rescinding offers that framework %s (%s) has not answered, for other frameworks", framework_id, name
            )
        for offer in overdue:
            self.held.pass_over_holder(offer)
            self._expire(offer)

        self._allocate(agent_ids=None)

    def _expire(self, offer: MasterOffer) -> None:
        self.held.on_unanswered(offer)
        self.rescind(offer)

    def _allocate_requested(self) -> None:
        assert self._requested_at is not None
        self._state.timings.allocation_latency.add(self._state.clock.monotonic() - self._requested_at)
        agent_ids = self._requested_agents
        self._requested_agents = set()
        self._requested_at = None
        self._allocate(agent_ids)

    def _allocate_freed(self) -> None:
        freed, self._freed = self._freed, set()
        pause = min(len(freed) * _SECONDS_PER_AGENT, self._state.options.allocation.allocation_interval)
        self._next_freed_allocation_at = self._state.clock.monotonic() + pause
        self._allocate(freed)

    def _allocate(self, agent_ids: Collection[str] | None) -> None:
        """Run the allocator for these agents, or for all if None. Send each framework its new offers in one event."""
        offers_by_framework: dict[str, list[wire.Offer]] = {}
        began = self._state.clock.monotonic()
        allocations = self._run_allocator(agent_ids)
        self._state.timings.allocation.add(self._state.clock.monotonic() - began)

        for allocation, earlier_holders in allocations:
            framework, agent = self._state.frameworks[allocation.framework_id], self._state.agents[allocation.agent_id]
            offer = MasterOffer(
                self._state.new_offer_id(),
                framework.id,
                agent.id,
                allocation.role,
                allocation.resources,
                sent_at=began,
                earlier_holders=earlier_holders,
            )
            self._record_offer(offer, framework, agent)
            message = build_offer_message(offer, framework, agent)
            # `withheld(…).containers` is set while the agent's Docker engine is down. Mark the offer, so that
            # frameworks place containers elsewhere.
            if self._state.allocator.withheld(agent.id).containers:
                message = replace(message, attributes=(*message.attributes, docker_down.ATTRIBUTE))
            offers_by_framework.setdefault(framework.id, []).append(message)

        for framework_id, offers in offers_by_framework.items():
            event = Event(type=Event.Type.OFFERS, offers=Event.Offers(offers=tuple(offers)))
            self._state.frameworks[framework_id].counters["offers", "sent"] += len(offers)
            self._state.send(self._state.frameworks[framework_id], event)

    def _run_allocator(self, agent_ids: Collection[str] | None) -> list[tuple[Allocation, frozenset[str]]]:
        """Allocate the held-up resources, and then the rest. Return each allocation with its `earlier_holders`."""
        allocator = self._state.allocator
        allocations: list[tuple[Allocation, frozenset[str]]] = []
        # The ids are sorted so that the allocator's shuffle is the only source of randomness. A simulation can then be
        # repeated from its seed.
        for framework_id, holders_by_agent in self.held.take_first_turns(agent_ids):
            for allocation in allocator.allocate(sorted(holders_by_agent), only_to=framework_id):
                allocations.append((allocation, holders_by_agent[allocation.agent_id]))
        for allocation in allocator.allocate(None if agent_ids is None else sorted(agent_ids)):
            allocations.append((allocation, frozenset()))
        return allocations

    def _record_offer(self, offer: MasterOffer, framework: Framework, agent: RegisteredAgent) -> None:
        """Add an offer to the master's records, and start its timeout if `offer_timeout` is set."""
        self._state.offers[offer.id] = offer
        framework.offers[offer.id] = offer
        agent.offers[offer.id] = offer
        if self._state.options.offer_timeout is not None:
            offer.timeout = self._state.clock.after(self._state.options.offer_timeout, lambda: self._expire(offer))


def build_offer_message(offer: MasterOffer, framework: Framework, agent: RegisteredAgent) -> wire.Offer:
    """Return the protocol message for an offer, in a form that the framework understands.

    Only a MULTI_ROLE framework is told which role the resources are allocated to. The framework's capabilities also
    determine the format of reservations.
    """
    multi_role = framework.has_capability(Capability.MULTI_ROLE)
    resources = offer.resources if multi_role else offer.resources.to_unallocated()

    return wire.Offer(
        id=OfferID(offer.id),
        framework_id=framework.framework_id,
        agent_id=AgentID(agent.id),
        hostname=agent.info.hostname,
        url=agent_url(agent),
        domain=agent.info.domain,
        resources=resources.to_messages(framework.form),
        attributes=agent.info.attributes,
        executor_ids=tuple(
            ExecutorID(executor_id) for framework_id, executor_id in agent.executors if framework_id == framework.id
        ),
        unavailability=agent.unavailability,
        allocation_info=Resource.AllocationInfo(role=offer.role) if multi_role else None,
    )


def agent_url(agent: RegisteredAgent) -> URL:
    """Return the URL of the agent's API."""
    address = Address(hostname=agent.info.hostname, ip=agent.ip, port=agent.info.port)
    return URL(scheme="http", address=address, path="/slave(1)")
