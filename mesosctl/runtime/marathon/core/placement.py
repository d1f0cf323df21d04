"""Counts an app's instances on each agent, for the checks of its placement constraints.

Constraints such as `UNIQUE` or `GROUP_BY` depend on where the app's other instances are. `instances.py` keeps the
counts up to date in a `Placement`, and `offer_matching.py` reads them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TypeVar

from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance, TaskAgent
from mesosctl.shared.marathon_model import config_version

T = TypeVar("T")


@dataclass(frozen=True)
class Placement:
    """The number of an app's instances on each agent, counted in two ways.

    `present` counts all instances. It is used for `UNIQUE`, `MAX_PER` and `CLUSTER`, which must hold at every moment.

    `remaining` leaves out the instances that the current upgrade will replace. It is used for `GROUP_BY`, which spreads
    instances evenly. The spread should be even once the upgrade is over, so the old instances must not affect it.
    """

    present: Counter[TaskAgent] = field(default_factory=Counter)
    remaining: Counter[TaskAgent] = field(default_factory=Counter)
    remaining_by_agent_id: Counter[str] = field(default_factory=Counter)
    """The counts of `remaining` by id, which stays the same when an agent's address or attributes change."""

    def counted_by(self, operator: str) -> Counter[TaskAgent]:
        """Return the counts that a constraint with this operator uses."""
        return self.remaining if operator == "GROUP_BY" else self.present

    def count(self, instance: Instance, configuration: str, change: int) -> None:
        """Add an instance to the counts (`change` is 1) or subtract it (-1).

        `configuration` identifies the definition that the app should run. It is the result of `config_version`, which
        changes with every edit of the definition except scaling. An upgrade replaces the instances that have another
        `config_version`.
        """
        remains = _remains(instance, configuration)
        for agent in _list_occupied_agents(instance):
            _change_count(self.present, agent, change)
            if remains:
                _change_count(self.remaining, agent, change)
                _change_count(self.remaining_by_agent_id, agent.id, change)

    def add_new(self, agent: TaskAgent) -> None:
        """Count one more instance of the new configuration on this agent."""
        self.present[agent] += 1
        self.remaining[agent] += 1
        self.remaining_by_agent_id[agent.id] += 1

    def without(self, instances: Iterable[Instance], configuration: str) -> Placement:
        """Return a copy in which these instances are not counted."""
        rest = Placement(self.present.copy(), self.remaining.copy(), self.remaining_by_agent_id.copy())
        for instance in instances:
            rest.count(instance, configuration, change=-1)
        return rest


def _change_count(counter: Counter[T], key: T, change: int) -> None:
    counter[key] += change
    if counter[key] <= 0:
        del counter[key]


def _remains(instance: Instance, configuration: str) -> bool:
    """Return whether the instance will still be on its agent after an upgrade to `configuration`.

    An instance with the goal Decommissioned is being removed. An old instance of a resident app (an app with persistent
    volumes) counts as remaining, because its replacement runs on the same agent.
    """
    if instance.goal is Goal.DECOMMISSIONED:
        return False
    return instance.app.resident or config_version(instance.app) == configuration


def _list_occupied_agents(instance: Instance) -> list[TaskAgent]:
    """Return the agents on which the instance counts for constraints.

    While an instance with volumes is being moved, it has a second reservation, `spare`, on another agent. The instance
    then counts on both agents. An instance with the condition UnreachableInactive has been unreachable for so long that
    it was replaced, and counts on no agent.
    """
    if instance.condition is Condition.UNREACHABLE_INACTIVE:
        return []
    return [agent for agent in (instance.agent, instance.spare.agent if instance.spare else None) if agent]
