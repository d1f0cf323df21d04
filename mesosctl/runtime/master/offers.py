"""Makes offers of what the allocator allocates, and rescinds them.

The allocator counts offered resources as the framework's until the offer is accepted, declined, rescinded or timed out.
It runs every `allocation_interval`; at the end of the current turn of the event loop, if agents or frameworks come or
want offers again; and shortly after resources became free.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from mesosctl.runtime import docker_down
from mesosctl.runtime.master.records import Capability, Framework, MasterOffer, RegisteredAgent
from mesosctl.runtime.master.state import State
from mesosctl.runtime.protocol import offers as wire
from mesosctl.runtime.protocol.basics import URL, Address, AgentID, ExecutorID, OfferID
from mesosctl.runtime.protocol.offers import Filters
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.scheduler import Call, Event

_GATHERING_SECONDS = 0.01
"""How long freed resources wait for others, to be allocated together."""
_SECONDS_PER_AGENT = 0.005
"""The pause after an allocation of freed resources, for each agent in it. An offer that nobody wants costs master and
frameworks a millisecond or two, which must not block them when tasks end all the time."""


class Offers:
    def __init__(self, state: State) -> None:
        self._state = state
        state.allocator.freed = self.freed
        self._wanted: set[str] | None = set()
        """Agents to allocate at the end of this turn. None: all."""
        self._scheduled: float | None = None
        """When the allocation at the end of this turn was requested. None: there is none."""
        self._freed: set[str] = set()
        """Agents with freed resources, to allocate soon."""
        self._next_freed = 0.0
        """The earliest time for the next allocation of freed resources."""

    def start(self) -> None:
        """Allocate from now on, every `allocation_interval`."""
        self._state.clock.after(self._state.options.allocation.allocation_interval, self._tick)

    def allocate_soon(self, agent_id: str | None = None) -> None:
        """Allocate one agent, or all, at the end of this turn of the event loop."""
        if agent_id is None:
            self._wanted = None
        elif self._wanted is not None:
            self._wanted.add(agent_id)
        if self._scheduled is None:
            self._scheduled = self._state.clock.monotonic()
            self._state.clock.after(0, self._allocate_wanted)

    def freed(self, agent_id: str) -> None:
        """Allocate an agent soon, as resources became free there."""
        if not self._freed:
            wait = max(_GATHERING_SECONDS, self._next_freed - self._state.clock.monotonic())
            self._state.clock.after(wait, self._allocate_freed)
        self._freed.add(agent_id)

    def decline(self, framework: Framework, call: Call.Decline) -> None:
        """Decline offers. Ids that are not (any more) offers of the framework are ignored."""
        for offer_id in call.offer_ids:
            offer = framework.offers.get(offer_id.value)
            if offer is not None:
                framework.counters["offers", "declined"] += 1
                self.give_back(offer, call.filters or Filters())

    def give_back(self, offer: MasterOffer, filters: Filters | None = None) -> None:
        """Remove an offer and free its resources."""
        self.remove(offer)
        self._state.allocator.recover_resources(offer.framework_id, offer.agent_id, offer.resources, filters)

    def rescind(self, offer: MasterOffer, *, recover: bool = True, filters: Filters | None = None) -> None:
        """Rescind an offer. `recover=False`: its agent is not in the allocator any more."""
        if recover:
            self.give_back(offer, filters)
        else:
            self.remove(offer)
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
        self.start()
        self._allocate(None)

    def _allocate_wanted(self) -> None:
        assert self._scheduled is not None
        self._state.timings.allocation_latency.add(self._state.clock.monotonic() - self._scheduled)
        wanted, self._wanted, self._scheduled = self._wanted, set(), None
        self._allocate(wanted)

    def _allocate_freed(self) -> None:
        freed, self._freed = self._freed, set()
        pause = min(len(freed) * _SECONDS_PER_AGENT, self._state.options.allocation.allocation_interval)
        self._next_freed = self._state.clock.monotonic() + pause
        self._allocate(freed)

    def _allocate(self, agent_ids: Iterable[str] | None) -> None:
        made: dict[str, list[wire.Offer]] = {}
        began = self._state.clock.monotonic()
        # Sorted, so that the allocator's shuffle is the only chance, and a seed repeats a simulation.
        allocations = self._state.allocator.allocate(None if agent_ids is None else sorted(agent_ids))
        self._state.timings.allocation.add(self._state.clock.monotonic() - began)
        for allocation in allocations:
            framework, agent = self._state.frameworks[allocation.framework_id], self._state.agents[allocation.agent_id]
            offer = MasterOffer(
                self._state.new_offer_id(), framework.id, agent.id, allocation.role, allocation.resources
            )
            self._keep(offer, framework, agent)
            message = offer_message(offer, framework, agent)
            if self._state.allocator.withheld(agent.id).containers:
                message = replace(message, attributes=(*message.attributes, docker_down.ATTRIBUTE))
            made.setdefault(framework.id, []).append(message)
        for framework_id, offers in made.items():
            event = Event(type=Event.Type.OFFERS, offers=Event.Offers(offers=tuple(offers)))
            self._state.frameworks[framework_id].counters["offers", "sent"] += len(offers)
            self._state.send(self._state.frameworks[framework_id], event)

    def _keep(self, offer: MasterOffer, framework: Framework, agent: RegisteredAgent) -> None:
        self._state.offers[offer.id] = framework.offers[offer.id] = agent.offers[offer.id] = offer
        if self._state.options.offer_timeout is not None:
            offer.timeout = self._state.clock.after(self._state.options.offer_timeout, lambda: self.rescind(offer))


def offer_message(offer: MasterOffer, framework: Framework, agent: RegisteredAgent) -> wire.Offer:
    """Make the message for a framework. Its capabilities decide on allocations and refined reservations in it."""
    multi_role = framework.can(Capability.MULTI_ROLE)
    resources = offer.resources if multi_role else offer.resources.unallocated()
    return wire.Offer(
        id=OfferID(offer.id),
        framework_id=framework.framework_id,
        agent_id=AgentID(agent.id),
        hostname=agent.info.hostname,
        url=agent_url(agent),
        domain=agent.info.domain,
        resources=resources.messages(framework.form),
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
