"""The `Allocator` of the Mesos master, which decides which framework is offered which resources.

The master reports every change of frameworks, agents, quota and weights here. It calls `allocate` to run one *cycle*,
which shares out the free resources. Allocated resources are *held* by the framework, whether they are only offered or
in use. They become free again when the master calls `recover_resources`.

This module keeps the books. `fairness.py` decides the order of the frameworks, and `cycle.py` decides what each
framework gets.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from copy import copy
from random import Random

from mesosctl.runtime.agent_protocol import Withheld
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.master.allocator.accounts import AgentAccount, Filter, FrameworkAccount
from mesosctl.runtime.master.allocator.constraints import Constraints
from mesosctl.runtime.master.allocator.cycle import Cycle, Turn
from mesosctl.runtime.master.allocator.fairness import ClusterTotals, RoleTree
from mesosctl.runtime.master.allocator.options import Allocation, AllocatorOptions
from mesosctl.runtime.master.allocator.quota import QuotaTracker, sum_open_resources
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.offers import Filters
from mesosctl.runtime.protocol.quota import QuotaConfig
from mesosctl.runtime.resources import Conversion, Quantities, Resources, ResourcesError, apply_conversions
from mesosctl.runtime.resources.amounts import to_thousandths

_LONGEST_FILTER = 365 * 24 * 3600.0


class Allocator:
    """Accounts for the resources of all agents, and allocates the free resources.

    Ids are the plain strings of FrameworkID and AgentID. Resources in use must name their role in `allocation_info`,
    which `Resources.allocated_to(role)` sets. Unknown frameworks and agents raise KeyError, unless a method says
    otherwise.
    """

    def __init__(self, clock: Clock, options: AllocatorOptions, random: Random | None = None) -> None:
        """Create an empty allocator.

        `random` shuffles the agents in each cycle, so that no agent is always offered first.
        """
        self._clock = clock
        self._options = options
        self._random = random or Random()
        self._cluster = ClusterTotals(options.fairness_excluded)
        self._roles = RoleTree(self._cluster)
        self._quota = QuotaTracker()

        self._frameworks: dict[str, FrameworkAccount] = {}
        self._agents: dict[str, AgentAccount] = {}
        self._whitelist: frozenset[str] | None = None
        self._paused_until = 0.0
        self._awaited_agents = 0.0
        """After a failover, allocation resumes before `_paused_until` as soon as this many agents are back."""

        self.freed: Callable[[str], None] = lambda agent_id: None
        """A callback that gets the id of an agent whose resources have become free, so that the master allocates soon.

        The callback is not called if a framework declined with `refuse_seconds` of 0. No filter is set in that case, so
        an immediate allocation would give the framework the same offer again and again.
        """

    # Frameworks.

    def add_framework(
        self,
        framework_id: str,
        info: FrameworkInfo,
        *,
        suppressed: Iterable[str] = (),
        constraints: Constraints | None = None,
        active: bool = True,
    ) -> None:
        """Add a framework with the roles, capabilities and minimum offer sizes in `info`. Call `allocate()` next.

        The framework may already use resources, as after a failover. Report those resources for each agent, through
        `add_agent`.
        """
        assert framework_id not in self._frameworks
        framework = self._frameworks[framework_id] = FrameworkAccount(info, suppressed, constraints or {}, active)
        framework.agents.update(agent.id for agent in self._agents.values() if framework_id in agent.used)
        self._update_active_roles(framework_id)

    def update_framework(
        self,
        framework_id: str,
        info: FrameworkInfo,
        *,
        suppressed: Iterable[str] = (),
        constraints: Constraints | None = None,
    ) -> None:
        """Update a framework. Resources that it still uses in a role that it has left keep counting for that role."""
        framework = self._frameworks[framework_id]
        previous_roles = framework.roles
        framework.update(info, suppressed, constraints or {})
        for role in previous_roles - framework.roles:
            self._roles.activate(role, framework_id, active=False)
        self._update_active_roles(framework_id)

    def remove_framework(self, framework_id: str) -> None:
        """Remove a framework and free all its resources."""
        framework = self._frameworks[framework_id]
        framework.active = False
        self._update_active_roles(framework_id)
        for agent_id in list(framework.agents):
            self.recover_resources(framework_id, agent_id, self._agents[agent_id].used[framework_id])
        del self._frameworks[framework_id]

    def activate_framework(self, framework_id: str) -> None:
        """Let a framework get offers again. Call `allocate()` next."""
        self._frameworks[framework_id].active = True
        self._update_active_roles(framework_id)

    def deactivate_framework(self, framework_id: str) -> None:
        """Stop offers to a disconnected framework, and drop its filters.

        The caller must pass the resources of the framework's outstanding offers to `recover_resources`.
        """
        framework = self._frameworks[framework_id]
        framework.active = False
        framework.drop_role_filters(framework.roles)
        self._update_active_roles(framework_id)

    def suppress(self, framework_id: str, roles: Iterable[str] = ()) -> None:
        """Stop offers for these roles of a framework, or for all its roles if none is named."""
        framework = self._frameworks[framework_id]
        framework.suppressed |= framework.select_roles(roles)
        self._update_active_roles(framework_id)

    def revive(self, framework_id: str, roles: Iterable[str] = ()) -> None:
        """Resume offers for these roles of a framework, or for all its roles if none is named.

        This drops the roles' filters and ends their suppression. Call `allocate()` next.
        """
        framework = self._frameworks[framework_id]
        revived = framework.select_roles(roles)
        framework.suppressed -= revived
        framework.drop_role_filters(revived)
        self._update_active_roles(framework_id)

    def pass_over(self, framework_id: str, seconds: float) -> None:
        """Make no offers to a framework for this long, even if it revives offers. 0 ends an earlier pause."""
        self._frameworks[framework_id].passed_over_until = self._clock.monotonic() + seconds

    def _update_active_roles(self, framework_id: str) -> None:
        """Tell the role tree, for each of a framework's roles, whether the framework is waiting for offers."""
        framework = self._frameworks[framework_id]
        for role in framework.roles:
            wants_offers = framework.active and role not in framework.suppressed
            self._roles.activate(role, framework_id, active=wants_offers)

    # Agents.

    def add_agent(
        self, agent_id: str, info: AgentInfo, total: Resources, used: Mapping[str, Resources] | None = None
    ) -> None:
        """Add an agent. Call `allocate([agent_id])` next.

        `total` includes the agent's dynamic reservations and volumes. `used` has the resources in use there, by
        framework id, and may include frameworks that the allocator does not know.
        """
        assert agent_id not in self._agents
        agent = self._agents[agent_id] = AgentAccount(agent_id, info, Resources())
        self._set_total(agent, total)
        for framework_id, resources in (used or {}).items():
            self._take(framework_id, agent, resources, grant=False)
        agent.recount()

    def remove_agent(self, agent_id: str) -> None:
        """Remove an agent, free all resources that were allocated on the agent, and drop the filters for the agent.

        The master also calls this for an agent that registers again, and then adds the agent anew. The caller must
        rescind the agent's offers, but need not return their resources with `recover_resources`, because the resources
        are freed here.
        """
        agent = self._agents[agent_id]
        for framework_id, resources in list(agent.used.items()):
            self.recover_resources(framework_id, agent_id, resources)
        self._set_total(agent, Resources())
        self.drop_filters(agent_id)
        del self._agents[agent_id]

    def activate_agent(self, agent_id: str) -> None:
        self._agents[agent_id].active = True
        self.drop_filters(agent_id)

    def drop_filters(self, agent_id: str) -> None:
        """Drop all frameworks' filters for an agent.

        Call this if the agent has changed, because a framework that has declined the agent's resources may want them
        now.
        """
        for framework in self._frameworks.values():
            framework.drop_agent_filters(agent_id)

    def deactivate_agent(self, agent_id: str) -> None:
        """Stop offering an agent's resources, for example because the agent is disconnected or draining."""
        self._agents[agent_id].active = False

    def withhold(self, agent_id: str, withheld: Withheld) -> None:
        """Replace the set of an agent's resources that must not be offered for now."""
        if withheld.containers != self._agents[agent_id].withheld.containers:
            # `containers` tells whether the agent's Docker engine is down, and the agent's offers show that. The engine
            # has just gone down or come back, so a framework that has declined the same resources may want them now.
            self.drop_filters(agent_id)
        self._agents[agent_id].withheld = withheld
        self._agents[agent_id].recount()

    def withheld(self, agent_id: str) -> Withheld:
        return self._agents[agent_id].withheld

    def set_whitelist(self, hostnames: Iterable[str] | None) -> None:
        """Offer only the agents with these host names, or all agents if `hostnames` is None."""
        self._whitelist = None if hostnames is None else frozenset(hostnames)

    def _set_total(self, agent: AgentAccount, total: Resources) -> None:
        self._cluster.replace(agent.total.quantities(), total.quantities())
        self._quota.replace(agent.total, total)
        agent.total = total
        agent.recount()

    # Resources.

    def recover_resources(
        self, framework_id: str, agent_id: str, resources: Resources, filters: Filters | None = None
    ) -> None:
        """Free resources that a framework holds, because their offer was declined or rescinded, or their task has
        ended.

        Pass `filters` if the framework declined the resources, or left them unused in an ACCEPT. For `refuse_seconds`,
        the framework is then not offered these resources, or any part of them, on that agent and in that role. A
        negative `refuse_seconds` means the default of 5 seconds, and the maximum is 365 days. With 0, no filter is set.

        Nothing happens if the agent is unknown or the framework holds nothing on the agent. Raises ResourcesError, and
        changes nothing, if the framework holds less than `resources`.
        """
        agent = self._agents.get(agent_id)
        if agent is None or framework_id not in agent.used:
            return
        held = agent.used[framework_id]
        if not held.contains(resources):
            raise ResourcesError(f"{held} does not contain {resources}")

        self._release(framework_id, agent, resources)
        agent.recount()
        if filters is None or filters.refuse_seconds != 0:
            self.freed(agent_id)

        framework = self._frameworks.get(framework_id)
        if framework is None or filters is None or filters.refuse_seconds == 0:
            return
        seconds = filters.refuse_seconds if filters.refuse_seconds > 0 else Filters().refuse_seconds
        # A filter must last until the next periodic cycle at least.
        seconds = max(min(seconds, _LONGEST_FILTER), self._options.allocation_interval)
        until = self._clock.monotonic() + seconds
        for role, refused in resources.allocations().items():
            framework.add_filter(role, agent_id, Filter(until, refused.to_unallocated()))

    def update_allocation(self, framework_id: str, agent_id: str, conversions: Iterable[Conversion]) -> None:
        """Convert resources that a framework holds, for an operation in its ACCEPT call such as RESERVE or CREATE.

        The resources in the conversions must have `allocation_info`. Raises ResourcesError, and changes nothing, if the
        framework does not hold them.
        """
        conversions = tuple(conversions)
        agent = self._agents[agent_id]
        held = agent.used.get(framework_id, Resources())
        converted = apply_conversions(held, conversions)
        total = apply_conversions(agent.total, [conversion.to_unallocated() for conversion in conversions])

        self._release(framework_id, agent, held)
        self._set_total(agent, total)
        self._take(framework_id, agent, converted, grant=False)
        agent.recount()

    def add_shared_copies(self, framework_id: str, agent_id: str, copies: Resources) -> None:
        """Count extra uses ("copies") of shared volumes.

        An offer contains a shared volume only once, but the framework may launch several tasks that use the volume.
        """
        # The amount of a shared volume is its number of copies. In each pass, take one copy of each volume.
        while copies:
            single_copies = copies.map(lambda kind, amount: 1)
            self._take(framework_id, self._agents[agent_id], single_copies, grant=False)
            copies -= single_copies

    def count_filters(self) -> Counter[str]:
        """Count the active filters of all frameworks by role."""
        counts = Counter[str]()
        for framework in self._frameworks.values():
            # A role without filters is listed too, with 0.
            counts.update(dict.fromkeys(framework.roles, 0))
            for role, count in framework.count_filters(self._clock.monotonic()):
                counts[role] += count
        return counts

    def update_available(self, agent_id: str, conversions: Iterable[Conversion]) -> None:
        """Convert free resources of an agent, for an operator's call such as RESERVE or CREATE.

        The caller must first rescind the offers that contain these resources. Raises ResourcesError, and changes
        nothing, if the resources are not free.
        """
        conversions = tuple(conversions)
        agent = self._agents[agent_id]
        # This only checks that the resources are free.
        apply_conversions(agent.compute_unused(), conversions)
        self._set_total(agent, apply_conversions(agent.total, conversions))

    def _take(self, framework_id: str, agent: AgentAccount, resources: Resources, *, grant: bool) -> None:
        """Record that a framework holds these resources, in the accounts of the agent, framework, roles and quota.

        `grant` is true for a new offer. Grants are counted to break ties: of two frameworks with equal shares, the
        framework with fewer grants is served first.
        """
        if not resources:
            return
        agent.take(framework_id, resources)
        if framework_id in self._frameworks:
            self._frameworks[framework_id].agents.add(agent.id)
        for role, held in resources.allocations().items():
            self._roles.hold(role, framework_id, held.quantities(), grant=grant)
            self._quota.use(role, sum_open_resources(held))

    def _release(self, framework_id: str, agent: AgentAccount, resources: Resources) -> None:
        """Record that a framework no longer holds these resources. This undoes `_take`.

        The caller must then call `agent.recount()` to update the agent's free resources.
        """
        for role, held in resources.allocations().items():
            self._roles.release(role, framework_id, held.quantities())
            self._quota.give_back(role, sum_open_resources(held))
        agent.used[framework_id] -= resources
        if not agent.used[framework_id]:
            del agent.used[framework_id]
            if framework_id in self._frameworks:
                self._frameworks[framework_id].agents.discard(agent.id)

    # Roles.

    def update_quota(self, quota: QuotaConfig) -> None:
        """Set the guarantees and limits of a top-level role. If both are empty, the role has no quota.

        The caller must rescind the outstanding offers.
        """
        self._quota.guarantees[quota.role] = Quantities.from_scalars(quota.guarantees)
        self._quota.limits[quota.role] = {name: to_thousandths(scalar.value) for name, scalar in quota.limits.items()}

    def update_weights(self, weights: Mapping[str, float]) -> None:
        """Set the weights of these roles (paths like `a/b`). The default is 1."""
        for role, weight in weights.items():
            self._roles.set_weight(role, weight)

    def restore_after_election(
        self, expected_agents: int, quotas: Iterable[QuotaConfig], weights: Mapping[str, float]
    ) -> None:
        """Load the quotas and weights that earlier masters stored. This is the first call after an election.

        Quota cannot be enforced while many agents' resources are unknown. So if there are guarantees, all allocation is
        paused. If there are only limits, just the limited roles wait, and Marathon can replace what a lost host ran.
        The pause ends when enough of the `expected_agents` are back, after a timeout (see `AllocatorOptions`), or with
        `stop_awaiting_agents`.
        """
        for quota in quotas:
            self.update_quota(quota)
            self._paused_until = self._clock.monotonic() + self._options.recovery_timeout
        self._awaited_agents = expected_agents * self._options.agent_recovery_factor
        self.update_weights(weights)

    def stop_awaiting_agents(self) -> None:
        """End the pause after an election."""
        self._paused_until = 0.0

    # The cycle.

    def allocate(self, agent_ids: Iterable[str] | None = None, *, only_to: str | None = None) -> list[Allocation]:
        """Run one allocation cycle over these agents, or over all agents if `agent_ids` is None.

        Return at most one Allocation for each framework, role and agent. Unknown agents are ignored. The master calls
        this at least every `allocation_interval`. If `only_to` is the id of a framework, no other is served.
        """
        if len(self._agents) >= self._awaited_agents:
            self.stop_awaiting_agents()

        ids = self._agents if agent_ids is None else dict.fromkeys(agent_ids)
        agents = [agent for agent_id in ids if (agent := self._agents.get(agent_id)) and self._is_offerable(agent)]
        allocated_resources: dict[tuple[str, str, str], Resources] = {}

        def give(turn: Turn, agent: AgentAccount, resources: Resources) -> None:
            self._take(turn.framework_id, agent, resources, grant=True)
            key = (turn.framework_id, turn.role, agent.id)
            allocated_resources[key] = allocated_resources.get(key, Resources()) + resources

        self._run_cycle(agents, give, only_to)
        return [
            Allocation(framework_id, role, agent_id, resources)
            for (framework_id, role, agent_id), resources in allocated_resources.items()
        ]

    def would_offer(self, framework_id: str, agent_id: str, offered: Iterable[Resources]) -> bool:
        """Check whether a framework would get an offer of an agent if others gave up these offered resources."""
        # Shared volumes are free even while they are offered.
        returned = sum(offered, Resources()).filter(lambda kind: kind.shared is None)
        agent = copy(self._agents[agent_id])
        agent.free += returned.to_unallocated()
        amounts_by_role = {role: sum_open_resources(held) for role, held in returned.allocations().items()}

        turns: list[Turn] = []
        for role, amounts in amounts_by_role.items():
            self._quota.give_back(role, amounts)
        self._run_cycle([agent], lambda turn, agent, resources: turns.append(turn), framework_id)
        for role, amounts in amounts_by_role.items():
            self._quota.use(role, amounts)
        return bool(turns)

    def _run_cycle(
        self, agents: list[AgentAccount], give: Callable[[Turn, AgentAccount, Resources], None], only_to: str | None
    ) -> None:
        # After a failover with quota, wait for the agents to come back (see `restore_after_election`).
        is_recovering = self._clock.monotonic() < self._paused_until
        has_guarantees = any(self._quota.guarantees.values())
        if is_recovering and has_guarantees:
            return

        cycle = Cycle(
            options=self._options,
            now=self._clock.monotonic(),
            frameworks=self._frameworks,
            roles=self._roles,
            quota=self._quota,
            give=give,
            only_to=only_to,
            skips_limited_roles=is_recovering,
        )

        if has_guarantees:
            self._random.shuffle(agents)
            for agent in agents:
                cycle.meet_guarantees(agent)
        self._random.shuffle(agents)
        for agent in agents:
            cycle.share_out(agent)

    def _is_offerable(self, agent: AgentAccount) -> bool:
        return agent.active and (self._whitelist is None or agent.info.hostname in self._whitelist)

    # For /roles, /state and metrics.

    def consumed_quota(self, role: str) -> Quantities:
        """Return what counts against the quota of a top-level role."""
        return self._quota.sum_consumed(role)

    def available(self, agent_id: str) -> Resources:
        """Return the free resources of an agent."""
        return self._agents[agent_id].free
