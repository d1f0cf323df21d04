"""Finds the framework or limit that keeps a waiting app from getting resources, for `app show` and `doctor`.

Marathon cannot tell, because it sees only the offers that it gets. The master knows who has the rest.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from math import inf

from mesosctl.clients.state import AppState
from mesosctl.support.frozen import frozen
from mesosctl.support.text import list_some
lazy from mesosctl.apps.inspection.frameworks import (
    choose_reference,
    describe_amounts,
    describe_use,
    sum_amounts,
    sum_offers,
)
lazy from mesosctl.clients import requirements
lazy from mesosctl.clients.master import Agent, Framework, HeldOffer, Master, RoleLimit, includes_any
lazy from mesosctl.clients.placement import Room, list_placed_agents, predict_fits

SHORTAGE_REASONS = ("no-offers", "resources", "ports")
"""The reasons in Marathon's diagnosis for which another framework or a limit can be to blame."""


@frozen(kw_only=True)
class Blocker:
    """Why an app gets no resources, and what to do about it."""

    title: str
    reason: str
    fix: str
    is_full: bool = False
    """Whether the resources are in use or reserved. Otherwise they are idle, but Marathon cannot get them."""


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
        self._limits = [limit for limit in limits if includes_any(limit.role, marathon.roles)]

        offers: dict[str, list[HeldOffer]] = defaultdict(list)
        task_amounts: dict[str, list[Mapping[str, float]]] = defaultdict(list)
        for framework in self._others:
            for offer in framework.offers:
                offers[offer.agent_id].append(offer)
            for task in framework.tasks:
                task_amounts[task.agent_id].append(task.resources)

        # What each agent would have for Marathon without the others' tasks, and what it has beside their reservations
        # and beside their offers.
        self._without_tasks: dict[str, Room] = {}
        self._unreserved: dict[str, Room] = {}
        self._unoffered: dict[str, Room] = {}
        for agent in agents:
            free, used = Room.from_free(agent), sum_amounts(task_amounts[agent.id])
            self._without_tasks[agent.id] = replace(free, amounts=sum_amounts([agent.free, used]))

            # The others' tasks may be using those reservations, so only the excess is certainly idle.
            reserved = sum_amounts(self._select_foreign_reservations(agent).values())
            self._unreserved[agent.id] = free.subtract_amounts(
                {name: max(0, reserved[name] - used[name]) for name in used}
            )

            offered_ports = chain.from_iterable(offer.ports for offer in offers[agent.id])
            unoffered = free.subtract_amounts(sum_amounts(offer.resources for offer in offers[agent.id]))
            self._unoffered[agent.id] = replace(unoffered, taken_ports=free.taken_ports.union(*offered_ports))

    def find_blocker(self, app: AppState) -> Blocker | None:
        """Return what keeps one more instance from starting, or None if it would not fit without the others either."""
        placed = list_placed_agents(app, self._agents)
        in_service = [agent for agent in self._agents if agent.connected and not agent.deactivated]

        def select_fitting(agents: Sequence[Agent], get_room: Callable[[Agent], Room]) -> list[Agent]:
            return [fit.agent for fit in predict_fits(app, agents, placed, get_room) if fit.fits]

        if not (suitable := select_fitting(in_service, lambda agent: self._without_tasks[agent.id])):
            return None
        if blocker := self._blame_limit(app):
            return blocker
        if not (with_room := select_fitting(suitable, Room.from_free)):
            return self._blame_tasks({agent.id for agent in suitable})
        if not (usable := select_fitting(with_room, lambda agent: self._unreserved[agent.id])):
            return self._blame_reservations(with_room)
        if not select_fitting(usable, lambda agent: self._unoffered[agent.id]):
            return self._blame_offers({agent.id for agent in usable})
        return None

    def _select_foreign_reservations(self, agent: Agent) -> dict[str, Mapping[str, float]]:
        """Return an agent's reservations that Marathon cannot use, by role."""
        return {
            role: amounts for role, amounts in agent.reserved.items() if not includes_any(role, self._marathon.roles)
        }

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
            "To keep room for apps, set or lower its `limit` under `frameworks` in the inventory",
            is_full=True,
        )

    def _blame_reservations(self, agents: Sequence[Agent]) -> Blocker:
        by_agent = list(map(self._select_foreign_reservations, agents))
        reservations = [
            f"the role {role} has reserved {describe_use(sum_amounts(part.get(role, {}) for part in by_agent))}"
            for role in sorted(set().union(*by_agent))
        ]
        return Blocker(
            title="other roles have reserved the free resources",
            reason=list_some(reservations, "roles"),
            fix="add an agent, or let the role's framework release them; `mesosctl framework list` shows which it is",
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
