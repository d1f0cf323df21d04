"""Finds the framework or limit that keeps a waiting app from getting resources, for `app show` and `doctor`.

Marathon cannot tell, because it sees only the offers that it gets. The master knows who has the rest.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from math import inf

from mesosctl.apps.inspection.frameworks import (
    choose_reference,
    describe_amounts,
    describe_use,
    sum_amounts,
    sum_offers,
)
from mesosctl.clients import requirements
from mesosctl.clients.master import Agent, Framework, HeldOffer, Master, RoleLimit
from mesosctl.clients.placement import Room, list_placed_agents, predict_fits
from mesosctl.clients.state import AppState
from mesosctl.support.frozen import frozen
from mesosctl.support.text import list_some

SHORTAGE_REASONS = ("no-offers", "resources", "ports")
"""The reasons in Marathon's diagnosis for which another framework or a limit can be to blame."""


@frozen(kw_only=True)
class Blocker:
    """Why an app gets no resources, and what to do about it."""

    title: str
    reason: str
    fix: str
    is_full: bool = False
    """Whether the resources are in use. Otherwise they are idle, but Marathon cannot get them."""


def lacks_resources(app: AppState) -> bool:
    """Return whether an instance of the app waits for a suitable offer."""
    if app.diagnosis:
        return app.diagnosis.cause in SHORTAGE_REASONS
    return app.waiting is not None and not app.waiting.delay


def find_blockers(master: Master, marathon_id: str | None, apps: Iterable[AppState]) -> dict[str, Blocker]:
    """Return the blocker of each of these waiting apps that has one, by app id. Raises MesosctlError."""
    frameworks = master.list_frameworks()
    marathon = next((framework for framework in frameworks if framework.id == marathon_id), None)
    if not marathon:
        return {}

    sharing = Sharing(marathon, frameworks, master.agents(), master.list_role_limits())
    return {app.id: blocker for app in apps if (blocker := sharing.find_blocker(app))}


class Sharing:
    """How the agents' resources are divided between Marathon and the other frameworks at one moment."""

    def __init__(
        self, marathon: Framework, frameworks: Sequence[Framework], agents: Sequence[Agent], limits: Sequence[RoleLimit]
    ) -> None:
        self._marathon = marathon
        self._frameworks = frameworks
        self._others = [framework for framework in frameworks if framework is not marathon]
        self._agents = agents
        self._limits = [limit for limit in limits if limit.applies_to(marathon.roles)]

        self._offers: dict[str, list[HeldOffer]] = defaultdict(list)
        """The other frameworks' offers, by agent id."""
        self._task_amounts: dict[str, list[Mapping[str, float]]] = defaultdict(list)
        """The resources of each task of the other frameworks, by agent id."""
        for framework in self._others:
            for offer in framework.offers:
                self._offers[offer.agent_id].append(offer)
            for task in framework.tasks:
                self._task_amounts[task.agent_id].append(task.resources)

    def find_blocker(self, app: AppState) -> Blocker | None:
        """Return what keeps one more instance from starting, or None if it would not fit without the others either."""
        placed = list_placed_agents(app, self._agents)
        in_service = [agent for agent in self._agents if agent.connected and not agent.deactivated]

        def select_fitting(agents: Sequence[Agent], get_room: Callable[[Agent], Room]) -> list[Agent]:
            return [fit.agent for fit in predict_fits(app, agents, placed, get_room) if fit.fits]

        suitable = select_fitting(in_service, self._compute_room_without_others)
        if not suitable:
            return None
        if blocker := self._blame_limit(app):
            return blocker

        with_room = select_fitting(suitable, Room.from_free)
        if not with_room:
            return self._blame_tasks({agent.id for agent in suitable})
        if not select_fitting(with_room, self._compute_unoffered_room):
            return self._blame_offers({agent.id for agent in with_room})
        return None

    def _compute_room_without_others(self, agent: Agent) -> Room:
        amounts = sum_amounts([agent.free, *self._task_amounts[agent.id]])
        return replace(Room.from_free(agent), amounts=amounts)

    def _compute_unoffered_room(self, agent: Agent) -> Room:
        offers = self._offers[agent.id]
        room = Room.from_free(agent).subtract_amounts(sum_amounts(offer.resources for offer in offers))
        offered_ports = chain.from_iterable(offer.ports for offer in offers)
        return replace(room, taken_ports=room.taken_ports.union(*offered_ports))

    def _blame_limit(self, app: AppState) -> Blocker | None:
        needed = requirements.sum_resources_with_volumes(app)
        for limit in self._limits:
            after_launch = sum_amounts([limit.consumed, needed])
            if exceeded := [
                name for name in needed if needed[name] and after_launch[name] > limit.limit.get(name, inf)
            ]:
                allowed = describe_amounts({name: limit.limit[name] for name in exceeded})
                taken = describe_amounts({name: limit.consumed.get(name, 0) for name in exceeded})
                return Blocker(
                    title="Marathon's role is at its limit",
                    reason=f"the role {limit.role} is limited to {allowed}, and already has {taken}",
                    fix=f"scale other apps down, or raise the quota of {limit.role}",
                )
        return None

    def _blame_tasks(self, agent_ids: set[str]) -> Blocker:
        users = [other for other in self._others if any(task.agent_id in agent_ids for task in other.tasks)]
        users.sort(key=lambda framework: -framework.used["cpus"])
        uses = [f"the tasks of the framework {user.name} use {describe_use(user.used)}" for user in users]
        return Blocker(
            title="other frameworks fill the agents",
            reason=list_some(uses, "frameworks"),
            fix="wait for those tasks to end, add an agent, or stop them with "
            f"`mesosctl framework remove {choose_reference(users[0], self._frameworks)}`. "
            "A `limit` under `frameworks` in the inventory keeps room for apps",
            is_full=True,
        )

    def _blame_offers(self, agent_ids: set[str]) -> Blocker:
        holders = [other for other in self._others if any(offer.agent_id in agent_ids for offer in other.offers)]
        holdings = [
            f"the framework {framework.name} holds offers for {describe_use(sum_offers(framework))}"
            for framework in holders
        ]
        return Blocker(
            title="a framework does not answer its offers",
            reason=list_some(holdings, "frameworks"),
            fix="restart its scheduler, or run "
            f"`mesosctl framework remove {choose_reference(holders[0], self._frameworks)}`. "
            "The masters' flag `offer_timeout` limits how long a framework can hold an offer",
        )
