"""Marathon's in-memory table of all instances, with indexes by app, task and reservation.

The rest of Marathon's core looks instances up here, and changes them with `put` and `remove`. These two methods also
store the change and publish it as an event.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

import msgspec

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core import events
from mesosctl.runtime.marathon.core.effects import InstanceChanged, InstanceRemoved, MarathonEffects
from mesosctl.runtime.marathon.core.fallbacks import is_fallback
from mesosctl.runtime.marathon.core.placement import Placement
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance, InstanceTask
from mesosctl.shared.marathon_model import RunSpec, config_version

T = TypeVar("T")


class Instances:
    """All instances and their indexes. After every change, `changed` is called with the id of the app."""

    def __init__(self, clock: Clock, effects: MarathonEffects, changed: Callable[[str], None]) -> None:
        self._clock = clock
        self._effects = effects
        self._changed = changed

        self._all: dict[str, Instance] = {}
        self._by_app: dict[str, dict[str, Instance]] = {}
        self._id_by_task: dict[str, str] = {}
        """Instance ids, by the id of a current task."""
        self._launched: dict[str, float] = {}
        """Launch time of each task on the monotonic clock."""

        self._id_by_reservation: dict[str, str] = {}
        """Instance ids, by the id of their reservation."""
        self._id_by_spare: dict[str, str] = {}
        """Instance ids, by the id of their spare reservation."""
        self.needing_site: dict[str, Instance] = {}
        """The instances that need new volumes although they launch no task, by instance id.

        Such an instance is moving to another agent, or has a hold and no volumes yet.
        """
        self.stranded: dict[str, Instance] = {}
        """The unreachable instances that have a reservation, by reservation id."""
        self.fallbacks: dict[str, Instance] = {}
        """The unreachable instances that have been replaced, by instance id.

        Their tasks may still be serving clients, so Marathon remembers these instances until the replacements are
        ready.
        """

        self._waiting: dict[str, dict[str, None]] = {}
        """The ids of the instances to launch, by app id. The inner dict serves as an ordered set."""
        self._waiting_by_configuration: dict[str, dict[str, dict[str, None]]] = {}
        """The same ids, by app id and then by configuration."""
        self._id_by_next_task: dict[str, str] = {}
        """The ids of the instances without a task, by the id that their next task will have."""

        self._placement_cache: dict[str, tuple[str, Placement]] = {}
        """The last result of `placement` for each app id.

        The result is valid for only one configuration of the app, so it is paired with that configuration's version.
        """
        self._changed_at: dict[str, float] = {}
        """For each app id, the monotonic time of the latest change or removal of any of the app's instances."""

    def load(self, instances: Iterable[Instance]) -> None:
        """Add instances from the store."""
        for instance in instances:
            self.update_indexes(instance)

    def all(self) -> list[Instance]:
        return list(self._all.values())

    def get(self, instance_id: str) -> Instance | None:
        return self._all.get(instance_id)

    def list_by_app(self, app_id: str) -> list[Instance]:
        return list(self._by_app.get(app_id, {}).values())

    def has_outdated(self, app: RunSpec, *, except_for: Goal | None = None) -> bool:
        """Return whether any instance of the app has another configuration than the definition `app`.

        Instances with the goal `except_for` are ignored.
        """
        configuration = config_version(app)
        replaceable = (one for one in self.list_by_app(app.id) if not (one.awaits_restore or one.goal is except_for))
        return any(config_version(instance.app) != configuration for instance in replaceable)

    def find_by_task(self, task_id: str) -> Instance | None:
        """Return the instance that currently has this task, if any."""
        return self._all.get(self._id_by_task.get(task_id, ""))

    def find_by_next_task(self, task_id: str) -> Instance | None:
        """Return the instance that has no task, and whose next task will have this id."""
        return self._all.get(self._id_by_next_task.get(task_id, ""))

    def age(self, task: InstanceTask) -> float:
        """Return the seconds since the task was launched, unaffected by changes of the system's time."""
        return self._clock.monotonic() - self.get_launch_time(task)

    def seconds_unchanged(self, app_id: str) -> float:
        """Return for how long none of an app's instances has changed, or infinity if the app has no instances."""
        return self._clock.monotonic() - self._changed_at.get(app_id, -math.inf)

    def tasks(self, least_age: float = 0.0) -> list[tuple[str, str | None]]:
        """Return the task id and the agent id of each task that has not ended.

        A task that the master has not confirmed yet is omitted if it is younger than `least_age` seconds. Its launch
        may still be on the way to the master.
        """
        pairs: list[tuple[str, str | None]] = []
        for instance in self._all.values():
            for task in instance.tasks:
                if task.condition.terminal:
                    continue
                is_confirmed = task.condition is not Condition.PROVISIONED
                if is_confirmed or self.age(task) >= least_age:
                    pairs.append((task.id, instance.agent.id if instance.agent else None))
        return pairs

    def is_reservation_needed(self, reservation_id: str) -> bool:
        """Return whether an instance needs this reservation, as its own or as its spare."""
        return reservation_id in self._id_by_reservation or reservation_id in self._id_by_spare

    def find_by_reservation(self, reservation_id: str) -> Instance | None:
        return self._all.get(self._id_by_reservation.get(reservation_id, ""))

    def find_by_spare(self, reservation_id: str) -> Instance | None:
        return self._all.get(self._id_by_spare.get(reservation_id, ""))

    def list_app_ids(self) -> list[str]:
        """Return the ids of the apps that have instances."""
        return list(self._by_app)

    def list_waiting_app_ids(self) -> list[str]:
        """Return the ids of the apps that have instances to launch."""
        return list(self._waiting)

    def next_waiting(self, app_id: str, reserved: Iterable[str] = ()) -> Instance | None:
        """Return the app's instance that should be launched next, or None if no instance is waiting.

        Normally the result is the first of `list_queue_heads`. For an app with volumes, `reserved` has the ids of the
        reservations in the master's current resource offer. An instance that owns one of those reservations is
        preferred. Next comes an instance that has no reservation yet.
        """
        first = next(iter(self.list_queue_heads(app_id)), None)
        if first is None or not first.app.resident:
            return first

        waiting = self._waiting[app_id]
        for reservation_id in reserved:
            if (instance_id := self._id_by_reservation.get(reservation_id, "")) in waiting:
                return self._all[instance_id]
        return next((self._all[id] for id in waiting if not self._all[id].reservation), first)

    def list_queue_heads(self, app_id: str) -> list[Instance]:
        """Return the first waiting instance of each of the app's configurations, the newest configuration first."""
        queues = self._waiting_by_configuration.get(app_id, {})
        return [self._all[next(iter(queues[configuration]))] for configuration in sorted(queues, reverse=True)]

    def count_waiting(self, app_id: str) -> int:
        return len(self._waiting.get(app_id, ()))

    def count_without_task(self) -> int:
        return len(self._id_by_next_task)

    def placement(self, app: RunSpec) -> Placement:
        """Return how many of the app's instances are on each agent, for checking the placement constraints of `app`.

        The result is cached, so the caller must not change it.
        """
        if app.id not in self._by_app:
            return Placement()
        configuration = config_version(app)
        cached_configuration, placement = self._placement_cache.get(app.id, (None, None))
        if placement is None or cached_configuration != configuration:
            placement = Placement()
            for instance in self._by_app[app.id].values():
                placement.count(instance, configuration, change=1)
            self._placement_cache[app.id] = configuration, placement
        return placement

    def put(self, instance: Instance, then: Callable[[], None] = lambda: None, *, quiet: bool = False) -> None:
        """Store a new or changed instance, then call `then`. An event is published unless `quiet` is set."""
        self.put_all((instance,), then, quiet=quiet)

    def put_all(
        self, instances: Sequence[Instance], then: Callable[[], None] = lambda: None, *, quiet: bool = False
    ) -> None:
        """Like `put`, but store several instances in one write."""
        for instance in instances:
            self.update_indexes(instance)
        self._effects.persist([InstanceChanged(instance) for instance in instances], then)
        for instance in instances:
            if not quiet:
                self._effects.publish(events.add_timestamp(events.instance_changed(instance), self._clock.now()))
            self._changed(instance.app_id)

    def report_app_changed(self, app_id: str) -> None:
        """Call `changed` for an app, after a change that affects the app but is not stored in its instances."""
        self._changed(app_id)

    def update_indexes(self, instance: Instance) -> None:
        """Enter an instance into the table and all indexes, without storing it or publishing an event.

        Call this directly only for an instance that was loaded from the store, or that will be passed to `put` next. A
        changed instance keeps its position in the order of the table.
        """
        launch_times = {task.id: self.get_launch_time(task) for task in instance.tasks}
        self._drop_from_indexes(instance.id)
        self._launched |= launch_times
        self._changed_at[instance.app_id] = self._clock.monotonic()

        self._all[instance.id] = instance
        self._by_app.setdefault(instance.app_id, {})[instance.id] = instance
        self._count_placement(instance, change=1)

        if instance.reservation:
            self._id_by_reservation[instance.reservation.id] = instance.id
            if instance.condition is Condition.UNREACHABLE:
                self.stranded[instance.reservation.id] = instance
        if instance.spare:
            self._id_by_spare[instance.spare.reservation.id] = instance.id
        if is_fallback(instance):
            self.fallbacks[instance.id] = instance
        if instance.needs_site:
            self.needing_site[instance.id] = instance

        self._id_by_task.update((task.id, instance.id) for task in instance.tasks)
        if instance.task:
            return
        self._id_by_next_task[instance.task_id] = instance.id
        if instance.condition is Condition.SCHEDULED and instance.goal is Goal.RUNNING and not instance.hold:
            self._waiting.setdefault(instance.app_id, {})[instance.id] = None
            queues = self._waiting_by_configuration.setdefault(instance.app_id, {})
            queues.setdefault(config_version(instance.app), {})[instance.id] = None

    def remove(
        self, instance: Instance, condition: Condition = Condition.KILLED, then: Callable[[], None] = lambda: None
    ) -> None:
        """Remove an instance, and call `then` once that is stored. The event about the removal reports `condition`."""
        self._drop_from_indexes(instance.id)
        if self._all.pop(instance.id, None):
            _drop_from_index(self._by_app, instance.app_id, instance.id)
            self._changed_at[instance.app_id] = self._clock.monotonic()
            if instance.app_id not in self._by_app:
                del self._changed_at[instance.app_id]
                self._placement_cache.pop(instance.app_id, None)

        self._effects.persist((InstanceRemoved(instance.id),), then)
        gone = msgspec.structs.replace(instance, condition=condition)
        self._effects.publish(events.add_timestamp(events.instance_changed(gone), self._clock.now()))
        self._changed(instance.app_id)

    def get_launch_time(self, task: InstanceTask) -> float:
        """Return the task's launch time on the monotonic clock.

        A task that is new to the table, for example after loading from the store, has only a wall-clock time
        (`staged_at`). That time is converted.
        """
        launched_at = self._launched.get(task.id)
        if launched_at is not None:
            return launched_at
        return self._clock.monotonic() - max(0.0, self._clock.now() - task.staged_at)

    def _drop_from_indexes(self, instance_id: str) -> None:
        """Remove the current version of an instance from all indexes except `_all` and `_by_app`."""
        old = self._all.get(instance_id)
        if old:
            if old.reservation:
                self._id_by_reservation.pop(old.reservation.id, None)
                self.stranded.pop(old.reservation.id, None)
            if old.spare:
                self._id_by_spare.pop(old.spare.reservation.id, None)
            self.needing_site.pop(old.id, None)
            self.fallbacks.pop(old.id, None)
            if not old.task:
                self._id_by_next_task.pop(old.task_id, None)
            for task in old.tasks:
                self._id_by_task.pop(task.id, None)
                self._launched.pop(task.id, None)
            _drop_from_index(self._waiting, old.app_id, old.id)
            queues = self._waiting_by_configuration.get(old.app_id, {})
            _drop_from_index(queues, config_version(old.app), old.id)
            if not queues:
                self._waiting_by_configuration.pop(old.app_id, None)
            self._count_placement(old, change=-1)

    def _count_placement(self, instance: Instance, change: int) -> None:
        """Add (1) or subtract (-1) the instance in its app's cached placement, if there is one."""
        if instance.app_id in self._placement_cache:
            configuration, placement = self._placement_cache[instance.app_id]
            placement.count(instance, configuration, change)


def _drop_from_index(index: dict[str, dict[str, T]], key: str, instance_id: str) -> None:
    """Remove an instance from the entry `key` of an index, and remove that entry if it is now empty."""
    if key in index:
        index[key].pop(instance_id, None)
        if not index[key]:
            del index[key]
