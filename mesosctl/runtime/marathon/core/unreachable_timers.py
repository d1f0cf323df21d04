"""Decides when an unreachable instance is replaced, and when it is removed."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core.fallbacks import DEFAULT_STRATEGY, REMEMBER_SECONDS
from mesosctl.runtime.marathon.core.structs import (
    Instance,
)

RETURN_SECONDS = 90.0
"""How long an agent may need to find a master again. The agent waits up to a minute between two attempts."""


@dataclass(eq=False, repr=False)
class UnreachableTimers:
    """Runs the timers of `unreachableStrategy`, which replace an unreachable instance and later remove it.

    The first timer calls `_deactivate` and the second calls `_expunge`, both with the instance's id. Each call is
    followed by `_reconcile_soon`.

    No timer runs while Marathon has no master, because no replacement could start, and Marathon would not notice the
    agent's return.
    """

    _clock: Clock
    _deactivate: Callable[[str], None]
    _expunge: Callable[[str], None]
    _reconcile_soon: Callable[[], None]
    _timers: dict[str, tuple[Timer, Timer]] = field(default_factory=dict)
    _connected_at: float | None = None

    def on_connected(self, unreachable: Iterable[Instance]) -> None:
        """Start the timers of these unreachable instances afresh, now that Marathon has a master."""
        self.on_disconnected()
        self._connected_at = self._clock.monotonic()
        for instance in list(unreachable):
            self.start_timers(instance)
        self._reconcile_soon()

    def on_disconnected(self) -> None:
        self._connected_at = None
        for instance_id in list(self._timers):
            self.cancel_timers(instance_id)

    def start_timers(self, instance: Instance) -> None:
        """Start the timers of an unreachable instance. If a delay is already over, act at once."""
        strategy = instance.app.unreachableStrategy
        if strategy == "disabled" or instance.id in self._timers or self._connected_at is None:
            return

        # The times count from the loss of the agent, so a change of leader does not start them again.
        seconds_gone = max(0.0, self._clock.now() - instance.lost_at)
        # With the default strategy, `fallbacks.py` decides when the instance is removed. `REMEMBER_SECONDS` (a day) is
        # only the upper limit.
        expunge_after = REMEMBER_SECONDS if strategy == DEFAULT_STRATEGY else strategy.expungeAfterSeconds
        seconds_connected = self._clock.monotonic() - self._connected_at
        until_inactive = _compute_time_left(strategy.inactiveAfterSeconds, seconds_gone, seconds_connected)
        until_expunged = max(until_inactive, _compute_time_left(expunge_after, seconds_gone, seconds_connected))

        if until_inactive <= 0:
            self._deactivate(instance.id)
        if until_expunged <= 0:
            self._expunge(instance.id)
        else:
            self._timers[instance.id] = (
                self._schedule_action(until_inactive, self._deactivate, instance.id),
                self._schedule_action(until_expunged, self._expunge, instance.id),
            )

    def cancel_timers(self, instance_id: str) -> None:
        """Cancel the timers of an instance that is reachable again, or has ended."""
        for timer in self._timers.pop(instance_id, ()):
            timer.cancel()

    def _schedule_action(self, seconds: float, act: Callable[[str], None], instance_id: str) -> Timer:
        def due() -> None:
            act(instance_id)
            self._reconcile_soon()

        return self._clock.after(seconds, due)


def _compute_time_left(seconds_allowed: float, seconds_gone: float, seconds_connected: float) -> float:
    """Return how many more seconds to wait for an unreachable agent. The result may be negative.

    The strategy grants the agent `seconds_allowed`. The agent has been unreachable for `seconds_gone`, and Marathon has
    been connected to the master for `seconds_connected`.
    """
    gone_before_connecting = seconds_gone - seconds_connected
    if gone_before_connecting <= seconds_allowed:
        return seconds_allowed - seconds_gone
    # The time ran out while Marathon had no master. The agent may be fine, because the master may have been cut off
    # from both Marathon and the agent. In that case the agent will return at its next attempt to register. An agent's
    # pauses between attempts grow with the length of the outage. So after connecting, wait for as long as the agent had
    # been gone until then, but at most `RETURN_SECONDS`.
    return min(gone_before_connecting, RETURN_SECONDS) - seconds_connected
