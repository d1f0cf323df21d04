"""Handles the operators' calls to the Mesos master that deactivate, drain or reactivate agents, or mark them gone.

The resources of a deactivated agent are not offered. A *draining* agent is deactivated, and its tasks are also killed.
Once the frameworks have acknowledged the end of these tasks, the agent is *drained*. With the option `mark_gone`, the
agent is then marked *gone*, and can never come back. A *restriction* is the record that an agent is deactivated,
draining or drained. Restrictions are stored in the registry.

Operators drain a host in order to reboot it. After the reboot, the host may register as a new agent, for example
because it has less memory. The new agent inherits the restriction of its *predecessor*, the old agent at the same
address.
"""

from __future__ import annotations

from functools import partial

from msgspec import Struct, field
from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.master.agents import Agents
from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.records import MasterTask, RegisteredAgent, Restriction
from mesosctl.runtime.master.registrar import Record, RecordKind, RegistryChange, commit
from mesosctl.runtime.master.state import State
from mesosctl.runtime.protocol.basics import DurationInfo
from mesosctl.runtime.protocol.cluster import DrainConfig, DrainInfo, DrainState
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.errors import Refusal

_DEFAULT_GRACE_PERIOD = DurationInfo(3_000_000_000)
"""The grace period of a task without a kill policy."""


class Gone(Struct, frozen=True):
    """The stored record of an agent that was marked gone."""

    since: float = field(name="since")
    """Seconds since the epoch."""


RESTRICTIONS = RecordKind("restrictions", Restriction)
GONE = RecordKind("gone", Gone)
"""Both kinds of record are keyed by agent id."""


class Draining:
    """Keeps the restrictions of agents and enforces them."""

    def __init__(self, state: State, offers: Offers, agents: Agents) -> None:
        self._state = state
        self._offers = offers
        self._agents = agents
        self._restrictions: dict[str, Restriction] = {}
        self._finishing: set[str] = set()
        """The ids of the agents that have finished draining, but whose new state is not stored in the registry yet."""
        self._predecessors: dict[str, list[str]] = {}
        """For each new agent that is still registering, the ids of the agents whose restriction it has inherited."""
        state.arriving.append(self._inherit_restriction)
        state.admitted.append(self._apply_restriction)

    def recover(self) -> None:
        """Read the restrictions and the gone agents from the registry."""
        self._restrictions = self._state.registrar.read_recovered(RESTRICTIONS)
        self._state.gone |= {
            agent_id: gone.since for agent_id, gone in self._state.registrar.read_recovered(GONE).items()
        }

    def drain(self, agent_id: str, max_grace_period: DurationInfo | None, *, mark_gone: bool) -> RegistryChange:
        """Return the change for DRAIN_AGENT. Raises Refusal (400) if the agent is unknown."""
        self._check_known(agent_id)
        config = DrainConfig(max_grace_period=max_grace_period, mark_gone=mark_gone)
        return self._make_restriction_change(agent_id, Restriction(DrainInfo(DrainState.DRAINING, config)))

    def deactivate(self, agent_id: str) -> RegistryChange:
        """Return the change for DEACTIVATE_AGENT, which stops the agent's offers but leaves its tasks running.

        Raises Refusal (400) if the agent is unknown.
        """
        self._check_known(agent_id)
        return self._make_restriction_change(agent_id, self._restrictions.get(agent_id, Restriction()))

    def reactivate(self, agent_id: str) -> RegistryChange:
        """Return the change for REACTIVATE_AGENT, which lifts the restriction so that the agent gets tasks again.

        The restrictions of other agents at the same address are lifted too, so that no later agent inherits them.
        Raises Refusal (400) if the agent has no restriction or is still draining.
        """
        restriction = self._restrictions.get(agent_id)
        if restriction is None:
            raise Refusal(400, "Agent is not deactivated")
        if restriction.drain and restriction.drain.state is DrainState.DRAINING:
            raise Refusal(400, "Agent is still in the DRAINING state")

        known_agent = self._agents.find_known(agent_id)
        same_address_ids = self._find_restricted_at_same_address(known_agent) if known_agent else []
        # The dict serves as an ordered set.
        lifted_ids = dict.fromkeys([*same_address_ids, agent_id])

        def take_effect() -> None:
            for lifted_id in lifted_ids:
                self._restrictions.pop(lifted_id, None)
            agent = self._state.agents.get(agent_id)
            if agent is None:
                return
            agent.restriction = agent.drain_started = None
            if agent.connected:
                self._state.allocator.activate_agent(agent_id)
                self._offers.allocate_soon(agent_id)

        return RegistryChange(tuple(Record(RESTRICTIONS, lifted_id, None) for lifted_id in lifted_ids), take_effect)

    def mark_gone(self, agent_id: str) -> RegistryChange:
        """Return the change for MARK_AGENT_GONE, which is empty if the agent is gone already.

        Raises Refusal (404) if the agent is unknown.
        """
        if agent_id in self._state.gone:
            return RegistryChange((), lambda: None)
        if not self._agents.find_known(agent_id):
            raise Refusal(404, f"Agent '{agent_id}' not found")
        return self._make_gone_change(agent_id)

    def forget(self, agent_id: str) -> None:
        """Delete the record that an agent is gone."""
        self._state.registrar.put(GONE, agent_id, None, lambda: self._state.gone.pop(agent_id, None))

    def is_restricted(self, agent_id: str) -> bool:
        return agent_id in self._restrictions

    def finish_drains(self) -> None:
        """Mark each draining agent that has no tasks left as drained, or as gone if the operator asked for that.

        Call this whenever a task may have ended.
        """
        for agent_id, restriction in [*self._restrictions.items()]:
            agent = self._state.agents.get(agent_id)
            drain = restriction.drain
            # A disconnected agent may still come back with tasks.
            if agent is None or not agent.connected or agent.tasks:
                continue
            if drain is None or drain.state is DrainState.DRAINED:
                continue

            if agent_id not in self._finishing:
                self._finishing.add(agent_id)
                drained = Restriction(replace(drain, state=DrainState.DRAINED))
                change = (
                    self._make_gone_change(agent_id)
                    if drain.config.mark_gone
                    else self._make_restriction_change(agent_id, drained)
                )
                commit(change, self._state.registrar, partial(self._finishing.discard, agent_id))

    def _check_known(self, agent_id: str) -> None:
        if not self._agents.find_known(agent_id):
            raise Refusal(400, "Unknown agent")

    def _make_restriction_change(self, agent_id: str, restriction: Restriction) -> RegistryChange:
        """Return the change that stores a restriction, applies it, and rescinds the agent's offers."""

        def take_effect() -> None:
            self._restrictions[agent_id] = restriction
            if agent := self._state.agents.get(agent_id):
                self._apply_restriction(agent)
                for offer in [*agent.offers.values()]:
                    self._offers.rescind(offer)
                self.finish_drains()

        return RegistryChange((Record(RESTRICTIONS, agent_id, restriction),), take_effect)

    def _make_gone_change(self, agent_id: str) -> RegistryChange:
        """Return the change that marks an agent gone and deletes its restriction."""
        gone = Gone(self._state.clock.now())

        def take_effect() -> None:
            self._restrictions.pop(agent_id, None)
            self._agents.mark_gone(agent_id, gone.since)

        return RegistryChange((Record(RESTRICTIONS, agent_id, None), Record(GONE, agent_id, gone)), take_effect)

    def _find_restricted_at_same_address(self, agent: RegisteredAgent) -> list[str]:
        """Return the ids of the restricted agents that have the same host name, IP address and port as `agent`."""
        agent_ids: list[str] = []
        for agent_id in self._restrictions:
            other = self._agents.find_known(agent_id)
            if other and (other.machine, other.pid) == (agent.machine, agent.pid):
                agent_ids.append(agent_id)
        return agent_ids

    def _inherit_restriction(self, agent: RegisteredAgent) -> None:
        """Give a new agent the restriction of its predecessor, unless the predecessor is being drained with
        `mark_gone`.
        """
        for predecessor in self._find_restricted_at_same_address(agent):
            restriction = self._restrictions[predecessor]
            if restriction.drain is None or not restriction.drain.config.mark_gone:
                self._predecessors.setdefault(agent.id, []).append(predecessor)
                self._restrictions[agent.id] = restriction
                self._state.registrar.put(RESTRICTIONS, agent.id, restriction)

    def _apply_restriction(self, agent: RegisteredAgent) -> None:
        """Enforce an agent's restriction, if there is one: stop the agent's offers and, for a drain, kill its tasks.

        This is called when the agent has just registered, or its restriction has changed.
        """
        # If the agent has inherited a restriction, it now has its own copy. Its predecessors' records can be deleted.
        for predecessor in self._predecessors.pop(agent.id, ()):
            self._restrictions.pop(predecessor, None)
            self._state.registrar.put(RESTRICTIONS, predecessor, None)

        restriction = self._restrictions.get(agent.id)
        agent.restriction = restriction
        if restriction is None:
            return
        self._state.allocator.deactivate_agent(agent.id)

        drain = restriction.drain
        if drain is not None and drain.state is DrainState.DRAINING:
            agent.drain_started = agent.drain_started or self._state.clock.now()
            for task in agent.tasks.values():
                if not task.ended:
                    self._kill_task(agent, task, drain.config.max_grace_period)

    def _kill_task(self, agent: RegisteredAgent, task: MasterTask, max_grace_period: DurationInfo | None) -> None:
        """Tell an agent to kill a task, with the task's grace period cut to `max_grace_period` if that is set."""
        framework_id = self._state.frameworks[task.framework_id].framework_id
        agent.kills_sent.add((task.framework_id, task.id))

        task_grace_period = task.info.kill_policy.grace_period if task.info.kill_policy else None
        policy = None
        if max_grace_period is not None:
            policy = KillPolicy(
                min(
                    task_grace_period or _DEFAULT_GRACE_PERIOD,
                    max_grace_period,
                    key=lambda duration: duration.nanoseconds,
                )
            )
        self._state.send_to_agent(agent, agent_protocol.KillTask(framework_id, task.info.task_id, policy))
