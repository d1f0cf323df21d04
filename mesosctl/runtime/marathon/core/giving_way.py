"""Lets a release stop one old instance first, where nothing but the old instances keeps the new ones from starting.

Without this, the default strategy could never replace an app that has one instance on every agent, a fixed host port
on each, or most of the cluster's memory. The app is at most one instance short, and never without one that serves.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.fallbacks import is_fallback
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.kill_selection import select
from mesosctl.runtime.marathon.core.launch_queue import Launcher
from mesosctl.runtime.marathon.core.reconciler import DesiredState, HealthView
from mesosctl.runtime.marathon.core.room import RoomForApp
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance
from mesosctl.shared.marathon_model import RunSpec, config_version
from mesosctl.shared.marathon_model.stated_strategy import states_strategy

_LOOK_SECONDS = 3.0
"""The time for offers to arrive. A new instance that fits beside the old ones costs no capacity."""
_LOOKS_WITHOUT_OFFERS = 3
"""No offer at all may mean a full cluster, or a revive that is still waiting."""
_TIMER_SLACK = 0.01
_MOST_CANDIDATES = 20
"""Each is tried against every agent."""


class GivingWay:
    """`reconcile` gets the id of an app that is due for another look."""

    def __init__(
        self, clock: Clock, instances: Instances, launcher: Launcher, view: HealthView, reconcile: Callable[[str], None]
    ) -> None:
        self._clock = clock
        self._instances = instances
        self._launcher = launcher
        self._view = view
        self._reconcile = reconcile
        self._looks: dict[str, Timer] = {}

    def choose(self, desired: DesiredState, seconds_connected: float) -> Instance | None:
        """The old instance to stop now, if any."""
        app = desired.app
        if not desired.replace or app.resident or states_strategy(app) or not self._instances.count_waiting(app.id):
            return None
        if timer := self._looks.get(app.id):
            timer.cancel()
        # An offer that is declined changes no instance, so nothing else would cause another look.
        self._looks[app.id] = self._clock.after(_LOOK_SECONDS + _TIMER_SLACK, partial(self._look_again, app.id))
        offers = [declined.offer for declined in self._launcher.declined(app.id)]
        since_backoff = self._launcher.seconds_ready(app.id) or 0.0
        waited = min(seconds_connected, since_backoff, self._instances.seconds_unchanged(app.id))
        if waited < _LOOK_SECONDS * (1 if offers else _LOOKS_WITHOUT_OFFERS):
            return None
        if self._has_crashed(app) or self._launcher.set_aside_reason(app) or self._launcher.secret_problem(app):
            return None

        instances = self._instances.of_app(app.id)
        launched = [instance for instance in instances if instance.task and not is_fallback(instance)]
        old = [instance for instance in launched if config_version(instance.app) != config_version(app)]
        new = [instance for instance in launched if config_version(instance.app) == config_version(app)]
        if not all(map(self._view.ready, new)) or any(instance.goal is not Goal.RUNNING for instance in old):
            return None
        room = RoomForApp(self._launcher.matcher, app, offers, self._instances.placement(app), self._clock.now())
        if room.suffices(1):  # an agent that was declined suits it now, because an old instance elsewhere has gone
            self._launcher.enqueue(app)
            return None
        candidates = self._dispensable(desired, old, len(new))
        if not candidates or not room.suffices(desired.count - len(new), without=old):
            return None
        return next((instance for instance in candidates if room.suffices(1, without=[instance])), None)

    def _dispensable(self, desired: DesiredState, old: Sequence[Instance], ready: int) -> Sequence[Instance]:
        """The old instances without which the app is at most one short.

        In a rollback, that is often only the instance of the failed release, which has never passed its checks.
        """
        unproven = [instance for instance in old if not self._serves(instance)]
        serving = ready + len(old) - len(unproven)
        needed = max(1, min(desired.count, desired.count_before) - 1)
        if serving < needed:
            return ()
        return select(desired.app, unproven if serving == needed else old, _MOST_CANDIDATES)

    def _has_crashed(self, app: RunSpec) -> bool:
        """Whether a new instance waits because it has failed. No working one is given up for that."""
        series = (instance.crashes for instance in self._instances.of_app(app.id) if instance.task is None)
        return any(crashes and crashes.configuration == config_version(app) for crashes in series)

    def _serves(self, instance: Instance) -> bool:
        is_healthy = not instance.app.checked or bool(self._view.healthy(instance))
        return instance.condition is Condition.RUNNING and is_healthy

    def _look_again(self, app_id: str) -> None:
        del self._looks[app_id]
        self._reconcile(app_id)
