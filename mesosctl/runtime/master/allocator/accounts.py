"""The records that the Mesos master's allocator keeps for each framework and each agent.

A `FrameworkAccount` says which offers a framework wants. An `AgentAccount` says which resources of an agent are free,
and which frameworks hold the rest.

A framework can set *offer constraints*, which exclude whole agents by their attributes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

from mesosctl.runtime.agent_protocol import Withheld
from mesosctl.runtime.master.allocator.constraints import Constraints, excludes
from mesosctl.runtime.master.records import get_framework_roles
from mesosctl.runtime.protocol.basics import DomainInfo
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.resources import Quantities, Resources
from mesosctl.runtime.resources.kinds import ResourceKind
from mesosctl.runtime.resources.withheld import without_withheld

_Capability = FrameworkInfo.Capability.Type


class Filter(NamedTuple):
    """Declined resources, which are not offered again before the monotonic time `until`, not even in part."""

    until: float
    resources: Resources


class _AgentFilters:
    """The filters of one framework for one agent and role, and a cached refusal.

    A cached refusal records that the filters cover everything that the framework could get from this agent.
    """

    __slots__ = ("filters", "free_when_refused", "refused_until")

    def __init__(self) -> None:
        self.filters: list[Filter] = []
        self.free_when_refused: Resources | None = None
        """The agent's `free` resources when the refusal was cached, or None if no refusal is cached.

        `Resources` are immutable. So if `free` is still this same object, the free resources have not changed.
        """
        self.refused_until = 0.0
        """When the cached refusal expires, which is when the first of the filters expires."""


class FrameworkAccount:
    """A framework's roles, capabilities, offer constraints and filters."""

    def __init__(self, info: FrameworkInfo, suppressed: Iterable[str], constraints: Constraints, active: bool) -> None:
        self.active = active
        self.passed_over_until = -inf
        """The monotonic time before which the framework gets no offers, because it has not answered earlier ones."""
        self.suppressed: set[str] = set()
        """The roles in which the framework has asked not to get offers."""
        self.agents: set[str] = set()
        """The ids of the agents on which the framework holds resources."""
        self._filters: dict[str, dict[str, _AgentFilters]] = {}
        """The framework's filters, by role and agent id."""
        self.update(info, suppressed, constraints)

    def update(self, info: FrameworkInfo, suppressed: Iterable[str], constraints: Constraints) -> None:
        """Replace the framework's roles, capabilities, constraints and minimum offer sizes.

        The filters of a role are dropped if the framework has left the role, or has stopped suppressing offers for the
        role.
        """
        self._constraints = constraints
        self._excluded: dict[tuple[str, str], tuple[AgentInfo, bool]] = {}
        """A cache of whether the constraints exclude an agent, by role and agent id.

        Each result is stored with the AgentInfo that was tested, and is valid only for that AgentInfo.
        """

        self._capabilities = {capability.type for capability in info.capabilities}
        self.roles = frozenset(get_framework_roles(info))

        self._minimum: dict[str, list[Quantities]] = {}
        for role, filters in info.offer_filters.items():
            minimum = filters.min_allocatable_resources
            if minimum is not None:
                alternatives = minimum.quantities
                self._minimum[role] = [Quantities.from_scalars(alternative.quantities) for alternative in alternatives]

        previously_suppressed = self.suppressed
        self.suppressed = set(suppressed) & self.roles
        left_roles = self._filters.keys() - self.roles
        revived_roles = previously_suppressed - self.suppressed
        self.drop_role_filters(left_roles | revived_roles)

        # New capabilities may let the framework use resources that its filters do not cover. So drop the cached
        # refusals.
        for agents in self._filters.values():
            for agent_filters in agents.values():
                agent_filters.free_when_refused = None

    def select_roles(self, roles: Iterable[str]) -> frozenset[str]:
        """Return the roles in `roles` that the framework has. If `roles` is empty, return all the framework's roles."""
        requested = frozenset(roles)
        return self.roles & requested if requested else self.roles

    def has_capability(self, capability: FrameworkInfo.Capability.Type) -> bool:
        return capability in self._capabilities

    def can_use(self, kind: ResourceKind) -> bool:
        """Check whether the framework's capabilities allow this kind of resource in its offers."""
        return (
            (not kind.revocable or self.has_capability(_Capability.REVOCABLE_RESOURCES))
            and (len(kind.reservations) < 2 or self.has_capability(_Capability.RESERVATION_REFINEMENT))
            and (kind.shared is None or self.has_capability(_Capability.SHARED_RESOURCES))
        )

    def excludes(self, role: str, agent: AgentAccount) -> bool:
        """Check whether the framework's offer constraints for a role exclude an agent."""
        if role not in self._constraints:
            return False

        key = role, agent.id
        if cached := self._excluded.get(key):
            tested_info, is_excluded = cached
            if tested_info is agent.info:
                return is_excluded

        is_excluded = excludes(self._constraints, role, agent.info)
        self._excluded[key] = agent.info, is_excluded
        return is_excluded

    def get_minimum_sizes(self, role: str, default: list[Quantities]) -> list[Quantities]:
        """Return the alternative minimum sizes of an offer in a role. An offer must reach at least one of these
        sizes.
        """
        return self._minimum.get(role, default)

    # Filters.

    def add_filter(self, role: str, agent_id: str, new_filter: Filter) -> None:
        self._filters.setdefault(role, {}).setdefault(agent_id, _AgentFilters()).filters.append(new_filter)

    def count_filters(self, now: float) -> Iterator[tuple[str, int]]:
        """Yield each role that has filters, with the number of its unexpired filters."""
        for role, agents in self._filters.items():
            yield (
                role,
                sum(
                    role_filter.until > now
                    for agent_filters in agents.values()
                    for role_filter in agent_filters.filters
                ),
            )

    def refuses(self, role: str, agent_id: str, resources: Resources, now: float) -> bool:
        """Return whether a filter covers these resources. This also drops the expired filters for this agent."""
        agents = self._filters.get(role)
        if not agents or agent_id not in agents:
            return False
        agent_filters = agents[agent_id]
        agent_filters.filters = [declined for declined in agent_filters.filters if declined.until > now]
        if not agent_filters.filters:
            del agents[agent_id]
        return any(declined.resources.contains(resources) for declined in agent_filters.filters)

    def cache_refusal(self, role: str, agent: AgentAccount) -> None:
        """Remember that the filters cover everything that the framework could get from an agent.

        Later runs of the allocator then skip the agent cheaply, until the agent's free resources change or a filter
        expires.
        """
        agent_filters = self._filters[role][agent.id]
        agent_filters.free_when_refused = agent.free
        agent_filters.refused_until = min(declined.until for declined in agent_filters.filters)

    def has_cached_refusal(self, role: str, agent: AgentAccount, now: float) -> bool:
        """Return whether the refusal that `cache_refusal` stored for an agent is still valid."""
        agents = self._filters.get(role)
        agent_filters = agents.get(agent.id) if agents else None
        return (
            agent_filters is not None
            and agent_filters.free_when_refused is agent.free
            and agent_filters.refused_until > now
        )

    def drop_role_filters(self, roles: Iterable[str]) -> None:
        for role in roles:
            self._filters.pop(role, None)

    def drop_agent_filters(self, agent_id: str) -> None:
        """Drop the filters for an agent. Also forget whether the offer constraints exclude the agent."""
        for role in self._constraints:
            self._excluded.pop((role, agent_id), None)
        for agents in self._filters.values():
            agents.pop(agent_id, None)


@dataclass
class AgentAccount:
    """An agent's resources: the `total`, the part that is `used` by frameworks, and the `free` part."""

    id: str
    info: AgentInfo
    total: Resources
    active: bool = True
    used: dict[str, Resources] = field(default_factory=dict)
    """The resources that each framework uses or has been offered, by framework id.

    Each resource's `allocation_info` names the role in which the framework holds it. The keys may include frameworks
    that the allocator does not know yet.
    """
    withheld: Withheld = field(default_factory=Withheld)
    """The resources that the agent has asked the master not to offer for now."""

    def __post_init__(self) -> None:
        self.recount()

    def recount(self) -> None:
        """Recompute the attributes `free` and `has_gpus`.

        `free` has the unused resources that are not withheld.
        """
        self.free = self.compute_unused()
        if self.withheld.disks or self.withheld.ports or self.withheld.everything:
            self.free = without_withheld(self.free, self.withheld)
        self.has_gpus = bool(self.total.select_by_name("gpus"))

    def compute_unused(self) -> Resources:
        """Return the resources that no framework holds, plus all shared volumes.

        A shared volume can be offered again while it is in use.
        """
        shared = self.total.select_shared()
        unused = self.total - shared
        for resources in self.used.values():
            unused -= resources.to_unallocated()
        return unused + shared

    def take(self, framework_id: str, resources: Resources) -> None:
        """Give free resources to a framework. The resources must already name their role in `allocation_info`."""
        self.used[framework_id] = self.used.get(framework_id, Resources()) + resources
        # Shared volumes stay free.
        self.free -= resources.filter(lambda kind: kind.shared is None).to_unallocated()

    def is_in_other_region(self, domain: DomainInfo | None) -> bool:
        """Check whether the agent is in a different region from `domain`. Return False if either region is unknown."""
        agent_domain = self.info.domain.fault_domain if self.info.domain else None
        other_domain = domain.fault_domain if domain else None
        return agent_domain is not None and other_domain is not None and agent_domain.region != other_domain.region
