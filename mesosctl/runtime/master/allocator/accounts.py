"""The allocator's accounts: what each framework wants, and what each agent has and who uses it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from mesosctl.runtime.agent_protocol import Withheld
from mesosctl.runtime.master.allocator.constraints import Constraints, excludes
from mesosctl.runtime.protocol.basics import DomainInfo
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.resources import Quantities, Resources
from mesosctl.runtime.resources.kinds import ResourceKind
from mesosctl.runtime.resources.roles import UNRESERVED
from mesosctl.runtime.resources.withheld import without_withheld

_Capability = FrameworkInfo.Capability.Type


class Filter(NamedTuple):
    """A framework does not want these resources, or parts of them, until a time of the monotonic clock."""

    until: float
    resources: Resources


class _Refusals:
    """The filters of a framework for one agent in one role."""

    __slots__ = ("filters", "seen", "seen_until")

    def __init__(self) -> None:
        self.filters: list[Filter] = []
        self.seen: Resources | None = None
        """The free resources when all of them were refused last. Compared by identity, as they never change."""
        self.seen_until = 0.0


class FrameworkAccount:
    def __init__(self, info: FrameworkInfo, suppressed: Iterable[str], constraints: Constraints, active: bool) -> None:
        self.active = active
        self.suppressed: set[str] = set()
        self.agents: set[str] = set()
        """The agents on which it has resources."""
        self._refusals: dict[str, dict[str, _Refusals]] = {}
        """By role and agent."""
        self.update(info, suppressed, constraints)

    def update(self, info: FrameworkInfo, suppressed: Iterable[str], constraints: Constraints) -> None:
        self._constraints = constraints
        self._excluded: dict[tuple[str, str], tuple[AgentInfo, bool]] = {}
        """The cached results of the constraints, by role and agent."""
        self._capabilities = {capability.type for capability in info.capabilities}
        if _Capability.MULTI_ROLE in self._capabilities:
            self.roles = frozenset(info.roles)
        else:
            self.roles = frozenset((info.role or UNRESERVED,))
        self._minimum = {
            role: [Quantities.of_scalars(alternative.quantities) for alternative in minimum.quantities]
            for role, filters in info.offer_filters.items()
            if (minimum := filters.min_allocatable_resources) is not None
        }
        before, self.suppressed = self.suppressed, set(suppressed) & self.roles
        self.want_all((self._refusals.keys() - self.roles) | (before - self.suppressed))
        for agents in self._refusals.values():
            for refusals in agents.values():
                refusals.seen = None

    def named(self, roles: Iterable[str]) -> frozenset[str]:
        """Return its roles among these, or all its roles if none is named."""
        named = frozenset(roles)
        return self.roles & named if named else self.roles

    def can(self, capability: FrameworkInfo.Capability.Type) -> bool:
        return capability in self._capabilities

    def usable(self, kind: ResourceKind) -> bool:
        """Check whether its capabilities allow such a resource in its offers."""
        return (
            (not kind.revocable or self.can(_Capability.REVOCABLE_RESOURCES))
            and (len(kind.reservations) < 2 or self.can(_Capability.RESERVATION_REFINEMENT))
            and (kind.shared is None or self.can(_Capability.SHARED_RESOURCES))
        )

    def excludes(self, role: str, agent: AgentAccount) -> bool:
        """Check whether its offer constraints exclude an agent."""
        if role not in self._constraints:
            return False
        key = role, agent.id
        known = self._excluded.get(key)
        if known is None or known[0] is not agent.info:
            known = self._excluded[key] = agent.info, excludes(self._constraints, role, agent.info)
        return known[1]

    def minimum(self, role: str, default: list[Quantities]) -> list[Quantities]:
        """Return its minimal offers: an offer must reach one of them."""
        return self._minimum.get(role, default)

    # Filters.

    def refuse(self, role: str, agent_id: str, refused: Filter) -> None:
        self._refusals.setdefault(role, {}).setdefault(agent_id, _Refusals()).filters.append(refused)

    def refusals(self, now: float) -> Iterator[tuple[str, int]]:
        """Count its active filters by role."""
        for role, agents in self._refusals.items():
            yield role, sum(refusal.until > now for refusals in agents.values() for refusal in refusals.filters)

    def refuses(self, role: str, agent_id: str, resources: Resources, now: float) -> bool:
        """Check whether a filter covers these resources. Drops expired filters of the agent."""
        agents = self._refusals.get(role)
        if not agents or agent_id not in agents:
            return False
        refusals = agents[agent_id]
        refusals.filters = [refused for refused in refusals.filters if refused.until > now]
        if not refusals.filters:
            del agents[agent_id]
        return any(refused.resources.contains(resources) for refused in refusals.filters)

    def pass_over(self, role: str, agent: AgentAccount) -> None:
        """Remember that it refuses all free resources of an agent, until these or its filters change."""
        refusals = self._refusals[role][agent.id]
        refusals.seen = agent.free
        refusals.seen_until = min(refused.until for refused in refusals.filters)

    def passes_over(self, role: str, agent: AgentAccount, now: float) -> bool:
        agents = self._refusals.get(role)
        refusals = agents.get(agent.id) if agents else None
        return refusals is not None and refusals.seen is agent.free and refusals.seen_until > now

    def want_all(self, roles: Iterable[str]) -> None:
        """Drop the filters of these roles."""
        for role in roles:
            self._refusals.pop(role, None)

    def want_agent(self, agent_id: str) -> None:
        """Drop the filters for an agent."""
        for role in self._constraints:
            self._excluded.pop((role, agent_id), None)
        for agents in self._refusals.values():
            agents.pop(agent_id, None)


@dataclass
class AgentAccount:
    id: str
    info: AgentInfo
    total: Resources
    active: bool = True
    used: dict[str, Resources] = field(default_factory=dict)
    """The resources in use, with `allocation_info`, by framework, even if that is not known (yet)."""
    withheld: Withheld = field(default_factory=Withheld)

    def __post_init__(self) -> None:
        self.recount()

    def recount(self) -> None:
        """Compute `free` again: what can be offered."""
        self.free = self.unused()
        if self.withheld.disks or self.withheld.ports or self.withheld.everything:
            self.free = without_withheld(self.free, self.withheld)
        self.gpus = bool(self.total.named("gpus"))

    def unused(self) -> Resources:
        """Shared volumes are always unused, however often they are used."""
        shared = self.total.shared()
        unused = self.total - shared
        for resources in self.used.values():
            unused -= resources.unallocated()
        return unused + shared

    def take(self, framework_id: str, resources: Resources) -> None:
        """Give free resources, which have `allocation_info`, to a framework."""
        self.used[framework_id] = self.used.get(framework_id, Resources()) + resources
        self.free -= resources.filter(lambda kind: kind.shared is None).unallocated()

    def remote(self, domain: DomainInfo | None) -> bool:
        """Check whether the agent is in another region. False if either region is unknown."""
        mine = self.info.domain.fault_domain if self.info.domain else None
        theirs = domain.fault_domain if domain else None
        return mine is not None and theirs is not None and mine.region != theirs.region
