"""Where an app's instances are, as its constraints see it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field

from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance, TaskAgent
from mesosctl.shared.marathon_model import config_version


@dataclass(frozen=True)
class Placement:
    """How many instances each agent has.

    `UNIQUE`, `MAX_PER` and `CLUSTER` must hold at every moment, so they count all that are `present`. `GROUP_BY` counts
    those that are `remaining` after a release: otherwise the new instances would avoid the old ones, not each other.
    """

    present: Counter[TaskAgent] = field(default_factory=Counter)
    remaining: Counter[TaskAgent] = field(default_factory=Counter)

    def counted_by(self, operator: str) -> Counter[TaskAgent]:
        return self.remaining if operator == "GROUP_BY" else self.present

    def count(self, instance: Instance, configuration: str, change: int) -> None:
        """Add an instance (1) or take it out (-1). `configuration`: the version that the app is to have."""
        counters = (self.present, self.remaining) if _remains(instance, configuration) else (self.present,)
        for counter in counters:
            for agent in _occupied_agents(instance):
                counter[agent] += change
                if counter[agent] <= 0:
                    del counter[agent]

    def add_new(self, agent: TaskAgent) -> None:
        self.present[agent] += 1
        self.remaining[agent] += 1

    def without(self, instances: Iterable[Instance], configuration: str) -> Placement:
        """A copy that lacks these instances."""
        rest = Placement(self.present.copy(), self.remaining.copy())
        for instance in instances:
            rest.count(instance, configuration, -1)
        return rest


def _remains(instance: Instance, configuration: str) -> bool:
    """An instance with volumes is replaced where it is."""
    if instance.goal is Goal.DECOMMISSIONED:
        return False
    return instance.app.resident or config_version(instance.app) == configuration


def _occupied_agents(instance: Instance) -> list[TaskAgent]:
    """Inactive instances do not count for constraints. One that is moving counts at both ends."""
    if instance.condition is Condition.UNREACHABLE_INACTIVE:
        return []
    return [agent for agent in (instance.agent, instance.spare.agent if instance.spare else None) if agent]
