"""Works out whether an app's new instances would fit on the agents, with or without stopping old instances.

This module simulates launches on the agents' last offers, and changes nothing. During an upgrade, `giving_way.py` uses
the simulation to find out whether stopping an old instance would help. `diagnosis.py` uses the simulation to explain
why the new instances are waiting.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence

from mesosctl.runtime.marathon.core.offer_matching import Match, Matcher, Reason, RemainingOffer, list_demands
from mesosctl.runtime.marathon.core.offer_resources import ResourcePool
from mesosctl.runtime.marathon.core.placement import Placement
from mesosctl.runtime.marathon.core.structs import Instance, TaskAgent
from mesosctl.runtime.protocol.basics import AgentID, FrameworkID, OfferID
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.resources import Form, Resources
from mesosctl.shared.marathon_model import RunSpec, config_version


class RoomForApp:
    """The room that the agents have for new instances of one app.

    `offers` are the agents' last offers, which show the free resources. An agent without an offer is assumed to be
    full. `placed` counts the app's existing instances on each agent, for checking the placement constraints.
    """

    def __init__(
        self, matcher: Matcher, app: RunSpec, offers: Iterable[RemainingOffer], placed: Placement, now: float
    ) -> None:
        self._matcher = matcher
        self._app = app
        self._offers = {offer.agent.id: offer for offer in offers}
        self._placed = placed
        self._now = now

    def suffices(self, count: int, without: Sequence[Instance] = ()) -> bool:
        """Return whether `count` more instances would fit once the instances in `without` have stopped."""
        placed = self._placed.without(without, config_version(self._app))
        offers = deque(self._simulate_offers_without(without))
        misses = 0

        # Try the offers in rotation. Give up after a whole round in which no offer had room for an instance.
        while count > 0 and misses < len(offers):
            offer = offers.popleft()
            match = self._matcher.match(self._app, offer, placed, self._now)
            if isinstance(match, Match):
                count, misses = count - 1, 0
                placed.add_new(offer.agent)
                offers.append(offer._replace(pool=match.left))
            elif match == (Reason.CONSTRAINT,):
                # Only a constraint ruled out this offer. GROUP_BY spreads instances evenly over groups of agents, so it
                # may allow the offer once other groups have more instances. Keep the offer for that case. An offer that
                # fails for any other reason is dropped.
                misses += 1
                offers.append(offer)
        return count <= 0

    def _simulate_offers_without(self, stopped: Sequence[Instance]) -> Iterable[RemainingOffer]:
        """Return the offers as they would be once these instances have stopped.

        The offers of the stopped instances' agents come first.
        """
        offers: dict[str, RemainingOffer] = {}
        for instance in stopped:
            if agent := instance.agent:
                offer = offers.get(agent.id) or self._offers.get(agent.id) or _make_empty_offer(agent)
                # Add the instance's resources to the offer's. `to_unallocated` removes the mark that says which role
                # the resources were offered to, so that both sets can be added.
                unused = Resources.from_messages(offer.pool.resources()).to_unallocated()
                free = unused + self._sum_used_resources(instance)
                offers[agent.id] = offer._replace(pool=ResourcePool(free.to_messages(Form.REFINED)))
        return [*offers.values(), *(offer for id, offer in self._offers.items() if id not in offers)]

    def _sum_used_resources(self, instance: Instance) -> Resources:
        """Return the resources that the instance would free by stopping, including its host ports."""
        demands = list_demands(instance.app)
        # Build the resources in Mesos' text form, such as "cpus:0.500;mem:64.000;ports:[31000-31000]".
        amounts = [
            f"{name}:{sum(getattr(demand, name) for demand in demands):.3f}" for name in ("cpus", "mem", "disk", "gpus")
        ]
        if ports := [f"{port}-{port}" for task in instance.tasks for port in task.host_ports]:
            amounts.append(f"ports:[{','.join(ports)}]")

        # The freed resources need a role. Any role that the app accepts gives the same result.
        role = next(iter(self._matcher.get_accepted_roles(instance.app)))
        return Resources.parse(";".join(amounts), default_role=role)


def _make_empty_offer(agent: TaskAgent) -> RemainingOffer:
    offer = Offer(id=OfferID(""), framework_id=FrameworkID(""), agent_id=AgentID(agent.id), hostname=agent.host)
    return RemainingOffer(offer, agent, pool=ResourcePool(()), reserved={})
