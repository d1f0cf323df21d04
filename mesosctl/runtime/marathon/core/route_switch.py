"""Decides whose routes the ingress serves while an app has instances of versions with different routes.

The ingress has one route for each port, so it can serve only one of these versions at a time: the *routed* version.
That is the old one until enough new instances are available. Then the routes and their tasks *switch* in one step.

The routed version is stored, because a new leader does not know at first which instances work.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.availability import Assessor
from mesosctl.runtime.marathon.core.reconciler import DesiredState, compute_upgrade_limits
from mesosctl.runtime.marathon.core.release_records import ReleaseRecords
from mesosctl.runtime.marathon.core.structs import Goal, Instance
from mesosctl.shared.marathon_model import App, RunSpec, config_version
from mesosctl.shared.marathon_model.answers.ports import Availability
from mesosctl.shared.marathon_model.succession import Routing, find_own_routing

LINGER_SECONDS = 8.0
"""How long the old instances stay after a switch.

HAProxy must reload. Its old worker then keeps idle connections for five seconds, and serves them by the old routes.
"""
_WORST_FIRST = tuple(Availability)
_Groups = Mapping[Routing | None, Sequence[Instance]]
"""An app's instances by the routing that they need. None stands for the routing of the newest definition."""


@dataclass
class RouteSwitch:
    clock: Clock
    records: ReleaseRecords
    assessor: Assessor
    reconcile: Callable[[str], None]
    is_failing_at_ingress: Callable[[str], bool]
    held: dict[str, App] = field(default_factory=dict)
    """The routed version of each app that does not have the routes of its newest definition yet."""
    _routings: dict[str, dict[tuple[str, str], Routing | None]] = field(default_factory=dict)
    """A cache of `find_own_routing`, by app id and the two configurations."""
    lingering: dict[str, Timer] = field(default_factory=dict)
    """The apps whose routes may have switched within the last `LINGER_SECONDS`."""

    def take_over(self, app_id: str) -> None:
        """Keep the old instances for a while, because the previous leader may have switched just before its end."""
        if self.records.get(app_id).routed:
            self._begin_lingering(app_id)

    def review(self, app_id: str, app: RunSpec | None, instances: Sequence[Instance]) -> None:
        """Choose the app's routed version. Call this after each change of its definition or its instances."""
        routed = self._choose_version(app, instances) if isinstance(app, App) else None
        if isinstance(app, App) and isinstance(routed, App) and self._find_routing(routed, app):
            self.held[app_id] = routed
        else:
            self.held.pop(app_id, None)
        if routed is None:
            self._routings.pop(app_id, None)

        record, configuration = self.records.get(app_id), config_version(routed) if routed else ""
        if record.routed != configuration:
            self.records.store(app_id, replace(record, routed=configuration))

    def is_routed(self, instance: Instance, app: App) -> bool:
        """Return whether the routes that the ingress gets for this app suit the instance."""
        return self._find_routing(instance.app, app) == self._find_routing(self.held.get(app.id, app), app)

    def protect_old_instances(self, desired: DesiredState, instances: Sequence[Instance]) -> DesiredState:
        """Return the desired state, changed so that an upgrade keeps the old instances that requests still need."""
        app = desired.app
        if app.id in self.lingering:
            return replace(desired, keeps_running=True)
        return replace(desired, awaits_switch=app.id in self.held and _are_all_launched(app, instances))

    def _choose_version(self, app: App, instances: Sequence[Instance]) -> RunSpec | None:
        """Return the version to route to, or None if the app's own routes suit all its instances."""
        groups: dict[Routing | None, list[Instance]] = defaultdict(list)
        for instance in instances:
            if instance.goal is Goal.RUNNING:
                groups[self._find_routing(instance.app, app)].append(instance)
        if not any(groups):
            return None

        versions = {config_version(one.app): one.app for one in instances if one.goal is Goal.RUNNING}
        previous = versions.get(self.records.get(app.id).routed) or self.held.get(app.id) or versions[min(versions)]
        present = self._find_routing(previous, app)
        chosen = None if present and self._has_enough(app, groups, present) else self._choose_fallback(groups, present)
        if chosen != present:
            self._begin_lingering(app.id)

        # A later definition may need different routes for these versions. They then stay with the one returned here.
        working = [one.app for one in groups[chosen] if self.assessor.assess(one).state.is_working]
        kept = [one.app for one in groups[chosen] if config_version(one.app) == config_version(previous)]
        return max(working or kept or [one.app for one in groups[chosen]], key=config_version)

    def _has_enough(self, app: App, groups: _Groups, present: Routing) -> bool:
        """Return whether enough new instances are available to take over from those with the routing `present`."""
        new = groups.get(None, ())
        needed, _ = compute_upgrade_limits(DesiredState(app, app.instances))
        if not _are_all_launched(app, new):
            # Old instances have to make room for the rest, so the most capacity remains if the switch comes halfway.
            needed = (needed + 1) // 2
        old_count = sum(instance.is_running for instance in groups.get(present, ()))
        current = (instance for instance in new if config_version(instance.app) == config_version(app))
        return sum(map(self.assessor.is_available, current)) >= max(1, min(needed, old_count))

    def _choose_fallback(self, groups: _Groups, present: Routing | None) -> Routing | None:
        """Return the routing `present`, unless the instances of another one are known to work better."""
        states = {
            routing: max((self.assessor.assess(one).state for one in group), key=_WORST_FIRST.index)
            for routing, group in groups.items()
        }
        best = max(states, key=lambda routing: _WORST_FIRST.index(states[routing]))
        if present not in states:
            return best

        state = states[present]
        # A new leader watches the newest version again for its stable time, which must not undo the switch.
        is_sufficient = state is Availability.UNKNOWN or (state.is_working and None in (present, best))
        return present if is_sufficient or state is states[best] or not states[best].is_working else best

    def _find_routing(self, version: RunSpec, app: App) -> Routing | None:
        key = own, newest = config_version(version), config_version(app)
        if own == newest or not isinstance(version, App):
            return None
        cache = self._routings.setdefault(app.id, {})
        if key not in cache:
            cache[key] = find_own_routing(version, app)
        return cache[key]

    def _begin_lingering(self, app_id: str) -> None:
        if timer := self.lingering.get(app_id):
            timer.cancel()
        self.lingering[app_id] = self.clock.after(LINGER_SECONDS, partial(self._end_lingering, app_id))

    def _end_lingering(self, app_id: str) -> None:
        del self.lingering[app_id]
        # The release is about to fail, and its rollback is immediate only if the old instances still run.
        if self.is_failing_at_ingress(app_id):
            self._begin_lingering(app_id)
        self.reconcile(app_id)


def _are_all_launched(app: RunSpec, instances: Sequence[Instance]) -> bool:
    """Return whether all instances of the newest definition have a task, so that they need no further room."""
    return sum(bool(one.task) and config_version(one.app) == config_version(app) for one in instances) >= app.instances
