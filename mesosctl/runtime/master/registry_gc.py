"""Deletes old agents from the registry: those that were unreachable or gone for too long, and the oldest of too many.

If a scheduler asks for tasks of a deleted agent, they are TASK_UNKNOWN.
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
        """Collect from now on, every `registry_gc_interval`."""
        self._state.clock.after(self._state.options.registry_gc_interval, self._collect)

    def _collect(self) -> None:
        self.start()  # first, so that a failure does not end the series

        unreachable = {name: agent.since.nanoseconds / 1e9 for name, agent in self._state.unreachable.items()}
        for agent_id in self._too_old(unreachable):
            self._agents.forget(agent_id)
        for agent_id in self._too_old(self._state.gone):
            self._draining.forget(agent_id)

    def _too_old(self, since: Mapping[str, float]) -> list[str]:
        """Return the agents that are beyond the limits. `since`: when they went away, in seconds since the epoch."""
        options = self._state.options
        oldest_first = sorted(since, key=since.__getitem__)
        too_many = max(0, len(oldest_first) - options.registry_max_agent_count)
        earliest = self._state.clock.now() - options.registry_max_agent_age
        expired = (agent_id for agent_id in oldest_first[too_many:] if since[agent_id] < earliest)
        # A drain holds however long the repair of its host takes.
        return oldest_first[:too_many] + [
            agent_id for agent_id in expired if not self._draining.is_restricted(agent_id)
        ]
