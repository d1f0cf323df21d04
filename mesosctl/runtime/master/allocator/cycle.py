"""One cycle of the Mesos master's allocator, which gives the free resources of some agents to frameworks.

A role's quota consists of *guarantees*, the least that the role should get, and *limits*, the most that it may get.
Quota applies only to *open* resources: scalars, such as CPUs and memory, that are neither reserved nor revocable.

`Allocator.allocate` runs the cycle in two stages, agent by agent. First, `meet_guarantees` serves the roles that have
less than their guarantees. Second, `share_out` gives the rest to the frameworks in the order of fairness. The second
stage keeps each role within its limits, and holds back the resources that are still needed for unmet guarantees.

If possible, one framework gets all the resources of an agent. Both stages respect a framework's capabilities, minimum
offer size and *filters*.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from mesosctl.runtime.master.allocator.accounts import AgentAccount, FrameworkAccount
from mesosctl.runtime.master.allocator.fairness import RoleTree
from mesosctl.runtime.master.allocator.options import AllocatorOptions
from mesosctl.runtime.master.allocator.quota import QuotaTracker, is_open
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.resources import Quantities, Resources
from mesosctl.runtime.resources.amounts import Amount
from mesosctl.runtime.resources.kinds import ResourceKind

_GPU = FrameworkInfo.Capability.Type.GPU_RESOURCES
_REGION = FrameworkInfo.Capability.Type.REGION_AWARE


class Turn(NamedTuple):
    """A framework that is next to be served in a role. `available` is the most that it may get from the agent."""

    role: str
    framework_id: str
    framework: FrameworkAccount
    available: Resources


@dataclass
class Cycle:
    """The state of one allocation cycle. `give` is called with the resources that a framework gets."""

    options: AllocatorOptions
    now: float
    frameworks: Mapping[str, FrameworkAccount]
    roles: RoleTree
    quota: QuotaTracker
    give: Callable[[Turn, AgentAccount, Resources], None]
    only_to: str | None = None
    """The id of the only framework to serve, or None to serve all."""
    skips_limited_roles: bool = False

    def __post_init__(self) -> None:
        self._minimum = [Quantities.from_floats(amounts) for amounts in self.options.min_allocatable]
        self._shared_given: dict[str, Resources] = {}
        """The shared volumes that this cycle has given out, by agent id. Each is given out only once in a cycle."""

    def meet_guarantees(self, agent: AgentAccount) -> None:
        """Give an agent's resources to the roles whose guarantees are not met.

        A framework is served only if the agent has open resources that the framework's role lacks. The framework then
        gets three things. It gets the open resources that its role lacks. It gets further open resources, as far as
        quota allows. And it gets all the available resources that are not open, such as ports.
        """
        for role in self.roles.order():
            for framework_id in self.roles.frameworks(role):
                missing = self.quota.compute_shortfall(role)
                if not missing or not agent.free:
                    break
                turn = self._make_turn(agent, role, framework_id)
                if turn is None:
                    continue

                open_resources = turn.available.filter(is_open)
                needed = _cut_to_bounds(open_resources, missing, keep_unbounded=False)
                if needed:
                    extra = self._cut_to_quota(role, open_resources - needed, needed.quantities())
                    self._give_if_acceptable(turn, agent, turn.available - open_resources + needed + extra)

    def share_out(self, agent: AgentAccount) -> None:
        """Give an agent's remaining resources to frameworks, as far as quota allows.

        The role and the framework that hold the smallest share of the cluster come first.
        """
        for role in self.roles.order():
            if not agent.free:
                return
            for framework_id in self.roles.frameworks(role):
                turn = self._make_turn(agent, role, framework_id)
                if turn is not None:
                    open_resources = turn.available.filter(is_open)
                    allowed = self._cut_to_quota(role, open_resources, for_guarantee=Quantities())
                    self._give_if_acceptable(turn, agent, turn.available - open_resources + allowed)

    def _make_turn(self, agent: AgentAccount, role: str, framework_id: str) -> Turn | None:
        """Return a `Turn` with the most that a framework may get from an agent in a role, before quota is considered.

        Return None if the framework may not use the agent, cannot use any of the free resources, or has a filter that
        covers all the resources that it could use.
        """
        framework = self.frameworks[framework_id]
        if self.only_to not in (None, framework_id) or self.now < framework.passed_over_until:
            return None
        if self.skips_limited_roles and self.quota.compute_room_under_limits(role) is not None:
            return None
        # An earlier cycle may have found that the framework's filters cover everything that this agent has free.
        if framework.has_cached_refusal(role, agent, self.now):
            return None
        if agent.has_gpus and self.options.filter_gpu_resources and not framework.has_capability(_GPU):
            return None
        if agent.is_in_other_region(self.options.domain) and not framework.has_capability(_REGION):
            return None
        # The framework may have constraints that exclude agents by their attributes.
        if framework.excludes(role, agent):
            return None

        available = agent.free.filter(lambda kind: kind.allocatable_to(role) and framework.can_use(kind))
        if shared_given := self._shared_given.get(agent.id):
            available -= shared_given
        if not available:
            return None

        if framework.refuses(role, agent.id, available, self.now):
            framework.cache_refusal(role, agent)
            return None
        return Turn(role, framework_id, framework, available)

    def _cut_to_quota(self, role: str, resources: Resources, for_guarantee: Quantities) -> Resources:
        """Return the part of some open resources that quota allows a role to get.

        The role must stay within its limits. Enough must also remain in the cluster for the unmet guarantees of all
        roles.

        `for_guarantee` is the amount that the role already gets in the same offer to meet its own guarantee. This
        amount also counts against the role's limits.
        """
        remaining = self.quota.compute_room_under_limits(role)
        if remaining is not None:
            bounds = {name: amount - for_guarantee.get(name, 0) for name, amount in remaining.items()}
            resources = _cut_to_bounds(resources, bounds, keep_unbounded=True)

        surplus = self.quota.compute_surplus()
        if surplus is not None:
            resources = _cut_to_bounds(resources, surplus, keep_unbounded=False)
        return resources

    def _give_if_acceptable(self, turn: Turn, agent: AgentAccount, resources: Resources) -> None:
        """Give resources to the framework, unless they are below its minimum offer size or a filter covers them."""
        minimum = turn.framework.get_minimum_sizes(turn.role, self._minimum)
        if not resources or not _reaches_minimum(resources, minimum):
            return
        # `_make_turn` has found that no filter covers all the available resources. But a filter may still cover this
        # smaller part.
        if resources != turn.available and turn.framework.refuses(turn.role, agent.id, resources, self.now):
            return

        shared = resources.select_shared()
        if shared:
            self._shared_given[agent.id] = self._shared_given.get(agent.id, Resources()) + shared
        self.give(turn, agent, resources.allocated_to(turn.role))


def _reaches_minimum(resources: Resources, minimum: list[Quantities]) -> bool:
    """Check whether the resources reach at least one of the minimum sizes, or there is no minimum."""
    if not minimum:
        return True
    quantities = resources.quantities()
    return any(quantities.contains(alternative) for alternative in minimum)


def _cut_to_bounds(scalars: Resources, bounds: Mapping[str, int], *, keep_unbounded: bool) -> Resources:
    """Reduce scalar resources so that the total of each name, such as `cpus`, is within its bound.

    The bounds are in thousandths, so 1500 means 1.5 CPUs. `keep_unbounded` says whether to keep the resources that have
    no bound. A resource that cannot be split, such as a MOUNT disk or a shared volume, is left out if it does not fit.
    """
    taken = Quantities()

    def fit(kind: ResourceKind, amount: Amount) -> Amount:
        size = kind.quantity(amount)
        if kind.name not in bounds:
            return amount if keep_unbounded else 0
        room = max(bounds[kind.name] - taken.get(kind.name, 0), 0)
        if size > room and (kind.is_indivisible or kind.shared is not None):
            return 0
        taken.add({kind.name: min(size, room)})
        return amount if size <= room else room

    return scalars.map(fit)
