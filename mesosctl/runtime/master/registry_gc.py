"""Periodically deletes the records of old agents, to keep the Mesos master's registry (its durable storage) small.

This affects only agents that are unreachable, or that an operator has marked gone. Such an agent is deleted when it has
been in that state for longer than `registry_max_agent_age`. If more than `registry_max_agent_count` agents are in that
state, the oldest are deleted too. If a scheduler later asks about a task of a deleted agent, the answer is
TASK_UNKNOWN.
"""

from __future__ import annotations

from collections.abc import Mapping

from mesosctl.runtime.master.agents import Agents
from mesosctl.runtime.master.draining import Draining
from mesosctl.runtime.master.state import State


class RegistryGc:
    def __init__(self, state: State, agents: Agents, draining: Draining) -> None:
        self._state = state
        self._agents = agents
        self._draining = draining

    def start(self) -> None:
        """Schedule the next collection, which repeats every `registry_gc_interval`."""
        self._state.clock.after(self._state.options.registry_gc_interval, self._collect)

    def _collect(self) -> None:
        # Schedule the next collection first, so that an exception in this one does not stop all later ones.
        self.start()

        unreachable_since = {
            unreachable_id: agent.since.nanoseconds / 1e9 for unreachable_id, agent in self._state.unreachable.items()
        }
        for agent_id in self._select_agents_to_delete(unreachable_since):
            self._agents.forget(agent_id)
        # `Draining` also keeps the records of the agents that were marked gone.
        for agent_id in self._select_agents_to_delete(self._state.gone):
            self._draining.forget(agent_id)

    def _select_agents_to_delete(self, since: Mapping[str, float]) -> list[str]:
        """Return the ids of the agents that exceed the limit on their number or age.

        `since` says when each agent became unreachable or gone, in seconds since the epoch.
        """
        options = self._state.options
        oldest_first = sorted(since, key=since.__getitem__)
        excess_count = max(0, len(oldest_first) - options.registry_max_agent_count)
        earliest = self._state.clock.now() - options.registry_max_agent_age
        expired = (agent_id for agent_id in oldest_first[excess_count:] if since[agent_id] < earliest)
        # An agent that an operator has deactivated or drained does not expire. Without its record, an agent that
        # returns from a long repair would be active again.
        unrestricted = [agent_id for agent_id in expired if not self._draining.is_restricted(agent_id)]
        return oldest_first[:excess_count] + unrestricted
