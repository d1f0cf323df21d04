"""Keeps records of the unreachable tasks that Marathon has replaced, because those tasks may still be running.

Such a task no longer counts as an instance of its app and gets no requests. It is killed if it becomes reachable again.
The record only shows users that the app may have more copies than Marathon counts. The record is dropped when the
master reports that the task has ended, or a day after the task's agent was lost.

A record is stored as an `Instance` with the condition UnreachableInactive and the goal Decommissioned.
A record is never entered into `Instances`, the table of live instances.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.effects import InstanceChanged, InstanceRemoved, MarathonEffects
from mesosctl.runtime.marathon.core.fallbacks import REMEMBER_SECONDS
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance


def is_record(instance: Instance) -> bool:
    """Return whether a stored instance is only the record of a replaced task."""
    is_given_up = instance.condition is Condition.UNREACHABLE_INACTIVE and instance.goal is Goal.DECOMMISSIONED
    return is_given_up and instance.reservation is None


class ReplacedTasks:
    """The records of replaced tasks, indexed by app and by task. Changes are written to the store."""

    def __init__(self, clock: Clock, effects: MarathonEffects) -> None:
        self._clock = clock
        self._effects = effects
        self._by_app: dict[str, dict[str, Instance]] = {}
        self._by_task: dict[str, Instance] = {}

    def load(self, records: Iterable[Instance]) -> None:
        for record in records:
            self._index(record)

    def all(self) -> list[Instance]:
        return [record for records in self._by_app.values() for record in records.values()]

    def list_by_app(self, app_id: str) -> list[Instance]:
        return list(self._by_app.get(app_id, {}).values())

    def add(self, instance: Instance) -> None:
        """Record an unreachable instance that Marathon has just removed from the table of live instances.

        No record is made if the instance has a reservation for persistent volumes, or if its agent was lost more than a
        day ago.
        """
        if instance.reservation or self._has_expired(instance):
            return
        record = replace(instance, condition=Condition.UNREACHABLE_INACTIVE, goal=Goal.DECOMMISSIONED)
        self._index(record)
        self._effects.persist((InstanceChanged(record),), lambda: None)

    def note_end(self, task_id: str) -> None:
        """Drop the record of this task, because the task has ended. Do nothing if the task has no record."""
        if record := self._by_task.get(task_id):
            self.drop(record)

    def drop_expired(self) -> None:
        for record in filter(self._has_expired, self.all()):
            self.drop(record)

    def drop(self, record: Instance) -> None:
        records = self._by_app[record.app_id]
        del records[record.id]
        if not records:
            del self._by_app[record.app_id]
        for task in record.tasks:
            self._by_task.pop(task.id, None)
        self._effects.persist((InstanceRemoved(record.id),), lambda: None)

    def _index(self, record: Instance) -> None:
        self._by_app.setdefault(record.app_id, {})[record.id] = record
        # A pod has one task for each container, and keeps running after one container has finished. Do not index the
        # tasks that have already finished. Otherwise a repeated report of such a task's end would drop the whole pod's
        # record.
        self._by_task.update((task.id, record) for task in record.tasks if not task.condition.terminal)

    def _has_expired(self, instance: Instance) -> bool:
        return self._clock.now() - instance.lost_at >= REMEMBER_SECONDS
