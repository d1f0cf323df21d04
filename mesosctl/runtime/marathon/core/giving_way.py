"""Lets a rolling upgrade stop one old instance first, if the old instances leave no room for the new ones.

By default, Marathon starts a new instance before it stops an old one. That alone could never upgrade an app that has
one instance on every agent, a fixed host port on each, or most of the cluster's memory. So when nothing but the old
instances keeps the new ones from starting, one old instance *gives way*. The app is then at most one instance short,
and always has at least one that serves. Apps that state their own upgrade strategy, and apps with persistent volumes,
are left alone.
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
from mesosctl.shared.marathon_model.stated_strategy import has_explicit_strategy

_OFFER_WAIT_SECONDS = 3.0
"""How long to wait for offers first, because a new instance that fits beside the old ones costs no capacity."""
_WAIT_FACTOR_WITHOUT_OFFERS = 3
"""How many times as long to wait if no offer has arrived. The cluster may be full, or offers may be on their way."""
_TIMER_SLACK = 0.01
"""Added to the timer, so that the whole wait has certainly passed when the timer fires."""
_MAX_CANDIDATES = 20
"""The most old instances that are considered. Each one is costly, because it is tried against every agent."""


class GivingWay:
    """Chooses the old instance that must stop so that a new one can start.

    `reconcile` is called with the id of an app when it is time to examine that app again.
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
        """Return the old instance to stop now so that a new one fits, or None if none should be stopped.

        An instance is chosen only if offers have had time to arrive, all launched new instances are ready, no old one
        is already stopping, and the whole upgrade would fit once the old instances are gone.
        """
        app = desired.app
        is_rolling_upgrade = desired.replace
        # A resident app has persistent volumes.
        if not is_rolling_upgrade or app.resident or has_explicit_strategy(app):
            return None
        if not self._instances.count_waiting(app.id):
            return None

        if timer := self._recheck_timers.get(app.id):
            timer.cancel()
        # A declined offer changes no instance, so without this timer nothing would cause the app to be examined again.
        self._recheck_timers[app.id] = self._clock.after(
            _OFFER_WAIT_SECONDS + _TIMER_SLACK, partial(self._recheck_app, app.id)
        )

        offers = [declined.offer for declined in self._launcher.list_declined_offers(app.id)]
        since_backoff = self._launcher.seconds_ready(app.id) or 0.0
        waited = min(seconds_connected, since_backoff, self._instances.seconds_unchanged(app.id))
        if waited < _OFFER_WAIT_SECONDS * (1 if offers else _WAIT_FACTOR_WITHOUT_OFFERS):
            return None

        # Stopping an old instance would not help if the new ones cannot run for another reason: they crash, their
        # definition is defective ("set aside"), or one of their secrets is unusable.
        if self._has_crashed(app) or self._launcher.set_aside_reason(app) or self._launcher.find_secret_problem(app):
            return None

        instances = self._instances.list_by_app(app.id)
        launched = [instance for instance in instances if instance.task and not is_fallback(instance)]
        old = [instance for instance in launched if config_version(instance.app) != config_version(app)]
        new = [instance for instance in launched if config_version(instance.app) == config_version(app)]
        if not all(map(self._health.ready, new)) or any(instance.goal is not Goal.RUNNING for instance in old):
            return None

        room = RoomForApp(self._launcher.matcher, app, offers, self._instances.placement(app), self._clock.now())
        # If a new instance already fits, nothing must stop. An agent whose offer was declined may suit the app by now,
        # because an old instance elsewhere has gone, so the app is queued again.
        if room.suffices(count=1):
            self._launcher.enqueue(app)
            return None

        candidates = self._select_dispensable(desired, old, len(new))
        missing_count = desired.count - len(new)
        if not candidates or not room.suffices(count=missing_count, without=old):
            return None
        return next((instance for instance in candidates if room.suffices(count=1, without=[instance])), None)

    def _select_dispensable(self, desired: DesiredState, old: Sequence[Instance], ready: int) -> Sequence[Instance]:
        """Return the old instances of which any one can be stopped while the app stays at most one instance short.

        `ready` is the number of ready new instances. In a rollback, the result is often only the instance of the failed
        release, which has never passed its checks.
        """
        not_serving = [instance for instance in old if not self._is_serving(instance)]
        serving = ready + len(old) - len(not_serving)
        needed = max(1, min(desired.count, desired.count_before) - 1)
        if serving < needed:
            return ()
        # If just enough instances serve, only one that does not serve can be spared.
        dispensable = not_serving if serving == needed else old
        # `select` puts them in the order in which they should be killed.
        return select(desired.app, dispensable, _MAX_CANDIDATES)

    def _has_crashed(self, app: RunSpec) -> bool:
        """Return whether a new instance is waiting because it has crashed. No working instance is stopped for it."""
        series = (instance.crashes for instance in self._instances.list_by_app(app.id) if instance.task is None)
        return any(crashes and crashes.configuration == config_version(app) for crashes in series)

    def _is_serving(self, instance: Instance) -> bool:
        has_health_checks = instance.app.checked
        is_healthy = not has_health_checks or bool(self._health.healthy(instance))
        return instance.condition is Condition.RUNNING and is_healthy

    def _recheck_app(self, app_id: str) -> None:
        del self._recheck_timers[app_id]
        self._reconcile(app_id)
