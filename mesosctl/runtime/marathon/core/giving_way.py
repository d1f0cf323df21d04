"""Lets a rolling upgrade stop one old instance first, if the old instances leave no room for the new instances.

By default, Marathon starts a new instance before it stops an old instance. That is impossible for some apps. For
example, an app may use the same host port on every agent, or need most of the cluster's memory. If the old instances
are the only reason why a new instance cannot start, one old instance *gives way*: it is stopped first.

The app then lacks at most one instance, and at least one instance always keeps serving. No instance gives way if the
app defines its own upgrade strategy, or has persistent volumes. Only a broken instance gives way despite a strategy.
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
from mesosctl.runtime.marathon.core.structs import Goal, Instance
from mesosctl.shared.marathon_model import RunSpec, config_version
from mesosctl.shared.marathon_model.answers.ports import Availability
from mesosctl.shared.marathon_model.stated_strategy import has_explicit_strategy

_OFFER_WAIT_SECONDS = 3.0
"""How long to wait for offers before stopping an old instance. An offer may yet have room for the new instance."""
_WAIT_FACTOR_WITHOUT_OFFERS = 3
"""The wait is this many times longer if no offer has arrived at all.

Without any offer, Marathon cannot tell whether the cluster is full, or whether the offers are still on their way.
"""
_TIMER_SLACK = 0.01
"""Added to the timer, so that the whole wait has certainly passed when the timer fires."""
_MAX_CANDIDATES = 20
"""At most this many old instances are considered for giving way. Testing one means trying every agent's offer."""


class GivingWay:
    """Chooses the old instance that must stop so that a new instance can start.

    `view` tells whether instances are healthy and ready. `reconcile(app_id)` is called when an app should be examined
    again.
    """

    def __init__(
        self, clock: Clock, instances: Instances, launcher: Launcher, view: HealthView, reconcile: Callable[[str], None]
    ) -> None:
        self._clock = clock
        self._instances = instances
        self._launcher = launcher
        self._health = view
        self._reconcile = reconcile
        self._recheck_timers: dict[str, Timer] = {}

    def choose(self, desired: DesiredState, seconds_connected: float) -> Instance | None:
        """Return the old instance to stop now so that a new instance fits, or None if none should be stopped.

        `desired` has the app's new definition and its number of instances. `seconds_connected` is how long Marathon has
        been connected to the master. An instance is chosen only if all of these are true:

        - Offers have had time to arrive.
        - All new instances that have been launched are ready.
        - No old instance is already stopping.
        - All new instances would fit once the old instances are gone.
        """
        app = desired.app
        is_rolling_upgrade = desired.replace
        if not is_rolling_upgrade or app.resident or desired.keeps_running:
            return None
        waiting = self._instances.next_waiting(app.id)
        if waiting is None or self._health.is_restartable(waiting):
            return None

        if timer := self._recheck_timers.get(app.id):
            timer.cancel()
        # Examine the app again after the wait. Nothing else would trigger that, because a declined offer changes no
        # instance.
        self._recheck_timers[app.id] = self._clock.after(
            _OFFER_WAIT_SECONDS + _TIMER_SLACK, partial(self._recheck_app, app.id)
        )

        offers = [declined.offer for declined in self._launcher.list_declined_offers(app.id)]
        if not self.lacks_room(app.id, seconds_connected):
            return None

        # Stopping an old instance would not help if the new instances cannot run for another reason. They may crash,
        # their definition may be defective ("set aside"), or one of their secrets may be unusable.
        if self._has_crashed(app) or self._launcher.set_aside_reason(app) or self._launcher.find_secret_problem(app):
            return None

        # Ignore fallbacks, which are unreachable instances that have already been replaced.
        instances = self._instances.list_by_app(app.id)
        launched = [instance for instance in instances if instance.task and not is_fallback(instance)]
        old = [instance for instance in launched if config_version(instance.app) != config_version(app)]
        new = [instance for instance in launched if config_version(instance.app) == config_version(app)]
        if not all(map(self._health.ready, new)) or any(instance.goal is not Goal.RUNNING for instance in old):
            return None

        broken = list(filter(self._health.is_broken, old))[:_MAX_CANDIDATES]
        if has_explicit_strategy(app) and not broken:
            return None

        room = RoomForApp(self._launcher.matcher, app, offers, self._instances.placement(app), self._clock.now())
        # If a new instance already fits, nothing must stop. An offer that was declined earlier may fit by now, because
        # an old instance has stopped since then. Queue the app again, to get new offers.
        if room.suffices(count=1):
            self._launcher.enqueue(app)
            return None

        candidates = broken or self._select_dispensable(desired, old, len(new))
        # Give way only if the whole upgrade can succeed, that is, if all missing instances fit once the old instances
        # are gone. Then choose a candidate whose stop makes room for one new instance.
        missing_count = desired.count - len(new)
        if not candidates or not room.suffices(count=missing_count, without=old):
            return None
        return next((instance for instance in candidates if room.suffices(count=1, without=[instance])), None)

    def lacks_room(self, app_id: str, seconds_connected: float) -> bool:
        """Return whether an instance of the app is still waiting, although offers have had the time to arrive."""
        seconds_waiting_for_offer = self._launcher.seconds_waiting_for_offer(app_id)
        if seconds_waiting_for_offer is None:
            return False
        waited = min(seconds_connected, seconds_waiting_for_offer, self._instances.seconds_unchanged(app_id))
        has_offers = bool(self._launcher.list_declined_offers(app_id))
        return waited >= _OFFER_WAIT_SECONDS * (1 if has_offers else _WAIT_FACTOR_WITHOUT_OFFERS)

    def _select_dispensable(
        self, desired: DesiredState, old: Sequence[Instance], ready_new_count: int
    ) -> Sequence[Instance]:
        """Return the old instances that are candidates for being stopped.

        After any single candidate has stopped, the app lacks at most one serving instance. An old instance that is not
        serving is the easiest to spare. In a rollback, such an instance often exists: it runs the failed version, and
        has never passed its checks.
        """
        states = {instance.id: self._health.assess(instance).state for instance in old}
        if Availability.UNKNOWN in states.values():
            return ()

        not_serving = [instance for instance in old if not states[instance.id].is_working]
        serving_count = ready_new_count + len(old) - len(not_serving)
        # The app may fall one below its number of instances, but never to zero. If the upgrade also scales the app, the
        # number before or after the upgrade counts, whichever is smaller.
        needed_count = max(1, min(desired.count, desired.count_before) - 1)
        if serving_count < needed_count:
            return ()
        # If exactly enough instances serve, only an instance that does not serve can be spared.
        dispensable = not_serving if serving_count == needed_count else old
        return select(desired.app, dispensable, _MAX_CANDIDATES, assess=self._health.assess)

    def _has_crashed(self, app: RunSpec) -> bool:
        """Return whether an instance of the app's new configuration has crashed, and now waits to be launched again."""
        waiting = (instance for instance in self._instances.list_by_app(app.id) if instance.task is None)
        crash_records = (instance.crashes for instance in waiting)
        return any(record and record.configuration == config_version(app) for record in crash_records)

    def _recheck_app(self, app_id: str) -> None:
        del self._recheck_timers[app_id]
        self._reconcile(app_id)
