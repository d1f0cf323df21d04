"""The backoff: delays the next launch of an app after its tasks have failed.

All instances of an app share one delay. It begins at `backoffSeconds`, and is multiplied by `backoffFactor` whenever a
relaunch fails too, up to `maxLaunchDelaySeconds`. Two rules keep it short for an app that works:

- Instances that fail together count once. So with the defaults, an app waits about 15 % of the time for which it has
  been failing, however many instances it has.
- A *stable* run makes the delay start over.
"""

from __future__ import annotations

from typing import NamedTuple

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.structs import Condition, Instance, InstanceTask
from mesosctl.shared.marathon_model import RunSpec, config_version

_STABLE_SECONDS = 60.0
"""A run of this length is stable, however it ends."""
_STABLE_IF_FINISHED_SECONDS = 10.0
"""A run of this length is stable if it ends with exit status 0, as that of a worker which exits after each batch."""


class _Delay(NamedTuple):
    seconds: float
    until: float
    counted_at: float
    """The time of the failure that set `seconds`."""


class LaunchDelays:
    """The current delay of each app. Times are on the monotonic clock.

    A delay belongs to one configuration of an app, which is its definition without the number of instances. So scaling
    the app keeps the delay. After any other change, the app starts without a delay.
    """

    def __init__(self, clock: Clock, instances: Instances) -> None:
        self._clock = clock
        self._instances = instances
        self._delays: dict[tuple[str, str], _Delay] = {}

    def until(self, app: RunSpec) -> float:
        """Return the earliest time of the app's next launch, or 0 if it has no delay."""
        delay = self._delays.get(_make_delay_key(app))
        return delay.until if delay else 0.0

    def record_failure(self, instance: Instance) -> None:
        """Delay the app's next launch, because the current tasks of this instance have failed."""
        app, now = instance.app, self._clock.monotonic()
        key = _make_delay_key(app)
        last = self._delays.get(key)

        if last is None or self._has_run_stably(instance):
            seconds, counted_at = float(app.backoffSeconds), now
        elif not self._is_launched_after(instance, last.counted_at):
            # This task belongs to an attempt whose failure has been counted already.
            seconds, counted_at = last.seconds, last.counted_at
        elif self._has_recovered(app, last):
            seconds, counted_at = float(app.backoffSeconds), now
        else:
            seconds, counted_at = last.seconds * app.backoffFactor, now

        seconds = min(seconds, float(app.maxLaunchDelaySeconds))
        self._delays[key] = _Delay(seconds=seconds, until=now + seconds, counted_at=counted_at)

    def reset(self, app_id: str) -> None:
        """Forget the delays of all configurations of an app."""
        for key in [key for key in self._delays if key[0] == app_id]:
            del self._delays[key]

    def _has_recovered(self, app: RunSpec, last: _Delay) -> bool:
        """Return whether the failures that led to the `last` delay are over.

        They are over if there has been none for a long time, or if an instance launched after them runs stably.
        An older instance proves nothing, because it may be running while another keeps failing on a broken host.
        """
        if self._clock.monotonic() > last.until + app.maxLaunchDelaySeconds:
            return True
        return any(
            self._is_launched_after(other, last.counted_at) and self._has_run_stably(other)
            for other in self._instances.list_by_app(app.id)
            if config_version(other.app) == config_version(app)
        )

    def _is_launched_after(self, instance: Instance, time: float) -> bool:
        return instance.task is not None and self._instances.get_launch_time(instance.task) > time

    def _has_run_stably(self, instance: Instance) -> bool:
        has_finished = all(task.condition is Condition.FINISHED for task in instance.tasks)
        # A pod may have a container that only prepares files, so its longest run counts.
        seconds = max(map(self._measure_run, instance.tasks), default=0.0)
        return seconds >= (_STABLE_IF_FINISHED_SECONDS if has_finished else _STABLE_SECONDS)

    def _measure_run(self, task: InstanceTask) -> float:
        """Return for how many seconds the task has run, without the time that its downloads took."""
        if task.started_at is None:
            return 0.0

        # The agent's clock may differ from Marathon's, so each difference uses only one of them.
        if task.condition is Condition.RUNNING:
            seconds = self._clock.now() - task.since
        else:
            seconds = ((task.status and task.status.timestamp) or self._clock.now()) - task.started_at
        return min(seconds, self._instances.age(task))


def _make_delay_key(app: RunSpec) -> tuple[str, str]:
    return app.id, config_version(app)
