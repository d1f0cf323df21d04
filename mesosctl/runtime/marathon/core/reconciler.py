"""The reconciler: compares an app's desired state with its instances, and says how many to launch and which to kill.

`reconcile` is a pure function without memory, called after every change, so that a new leader simply continues. The
rules of a rolling upgrade are those of Marathon's docs/deployments.md: of `instances`, at least the fraction
`minimumHealthCapacity` stays healthy, and at most the fraction `maximumOverCapacity` runs in addition.

The instances of an app are sorted into these sets:

    staying    should run, whether or not they have a task yet
      old      of another configuration, during an upgrade; `serving` if they run and are not known to be unhealthy
      new      the others; `ready` once they run and have passed their checks
    leaving    should not run, but their tasks have not ended yet

Suspended instances are in none of them. Nor are those that were replaced as unreachable, unless they are old. Fallbacks
never are: `reconcile` only says when they are no longer needed.

Invariants:

- An instance counts as staying from when it is queued until Marathon decides to stop it. So the next call does not
  launch or kill for the same reason again.
- An upgrade kills a serving instance only if the other serving ones and the ready ones make up the minimum. A release
  that never becomes ready therefore stops there. `giving_way` has the exception, for an app without room.
- An upgrade launches nothing beyond the maximum, and leaving instances count towards that.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import NamedTuple

import msgspec

from mesosctl.runtime.clock import TURN_SECONDS, Clock, Timer
from mesosctl.runtime.marathon.core.fallbacks import is_fallback, select_expendable
from mesosctl.runtime.marathon.core.kill_selection import select, select_surplus
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance
from mesosctl.shared.marathon_model import RunSpec, config_version

_REST_FACTOR = 3
_LONGEST_REST_SECONDS = 0.25


class DesiredState(msgspec.Struct, frozen=True):
    """The desired state of an app at the moment: `count` instances of `app`."""

    app: RunSpec
    count: int
    replace: bool = False
    """Replace instances of other configurations."""
    since: float = math.inf
    """Instances created from then on must be ready before the state is reached."""
    kills: frozenset[str] = frozenset()
    """Instances to kill first."""
    keep: bool = False
    """Kill nothing, even if there are too many: under a new leader, a deployment starts from what it had reached."""
    remove: bool = False
    """Remove the app, and release what is reserved for it."""
    count_before: int = 0
    """In a deployment: the `count` before it."""
    lacks_room: bool = False
    """A reservation is still too small for `app`, so no running instance is replaced yet."""


class ReconcileResult(NamedTuple):
    """The next actions. `done`: the desired state is reached."""

    launch: int
    kill: tuple[Instance, ...]
    done: bool


class HealthView(NamedTuple):
    """The reconciler's view of the health of instances."""

    healthy: Callable[[Instance], bool | None]
    """None if unknown."""
    ready: Callable[[Instance], bool]
    """Running, and has passed its health checks and readiness checks, if any."""
    heard: Callable[[Instance], bool]
    """All its health checks have been answered at least once, or it has none."""
    serves: Callable[[Instance], bool]
    """The ingress and VIPs may send it requests. Unlike `ready`, this starts no readiness check."""
    may_serve: Callable[[Instance], bool]
    """It served when it was last in sight."""


def reconcile(desired: DesiredState, instances: Sequence[Instance], view: HealthView) -> ReconcileResult:
    """The next actions for one app; `instances` are all that it has."""
    if desired.remove:
        kill = tuple(i for i in instances if i.goal is not Goal.DECOMMISSIONED)
        return ReconcileResult(0, kill, not instances)
    fallbacks = list(filter(is_fallback, instances))
    if not fallbacks:
        return _reach_state(desired, instances, view)

    others = [instance for instance in instances if not is_fallback(instance)]
    result = _reach_state(desired, others, view)
    if desired.keep:
        return result
    expendable = _find_expendable(desired, fallbacks, others, view, is_done=result.done)
    return result._replace(kill=(*result.kill, *expendable))


def _find_expendable(
    desired: DesiredState, fallbacks: list[Instance], others: list[Instance], view: HealthView, *, is_done: bool
) -> list[Instance]:
    """Return the fallbacks that the app no longer needs. It keeps one for each instance that it lacks."""
    serving = sum(map(view.serves, others))
    outdated: list[Instance] = []
    if desired.replace:
        # A release gives up an old fallback when it could stop an old instance that serves, and at the latest when it
        # ends. Doing so at its start would cause an outage if no new instance can be launched.
        present = config_version(desired.app)
        old = [instance for instance in fallbacks if config_version(instance.app) != present]
        least, _ = capacity(desired)
        outdated = select_expendable(old, 0 if is_done else least - serving, view.may_serve)

    going = {instance.id for instance in outdated}
    rest = [instance for instance in fallbacks if instance.id not in going]
    return outdated + select_expendable(rest, desired.count - serving, view.may_serve)


def _reach_state(desired: DesiredState, instances: Sequence[Instance], view: HealthView) -> ReconcileResult:
    """Return the next actions for the instances that are not fallbacks."""
    present = config_version(desired.app)
    outdated = {i.id for i in instances if desired.replace and config_version(i.app) != present}
    # Inactive instances count if they are outdated: they must not serve again when their agents return.
    staying = [
        i
        for i in instances
        if i.goal is Goal.RUNNING and (i.condition is not Condition.UNREACHABLE_INACTIVE or i.id in outdated)
    ]
    leaving = [i for i in instances if i.goal is not Goal.RUNNING and not i.suspended]
    old = [i for i in staying if i.id in outdated]
    if desired.replace and (old or leaving):
        return _replace(desired, staying, old, leaving, view)
    return _scale(desired, staying, leaving, view)


def _scale(
    desired: DesiredState, staying: list[Instance], leaving: list[Instance], view: HealthView
) -> ReconcileResult:
    """The actions that bring an app to its number of instances, without replacing any."""
    missing = desired.count - len(staying)
    if desired.keep:
        return ReconcileResult(max(0, missing), (), missing <= 0)
    kill: tuple[Instance, ...] = ()
    if missing < 0 and (desired.kills or desired.count < desired.count_before):
        kill = select(desired.app, staying, -missing, desired.kills, view.healthy)
    elif missing < 0:
        kill = select_surplus(desired.app, staying, -missing, view.healthy)
    # Only this deployment's instances must be ready. One that was unhealthy before must not block scaling.
    done = not missing and not leaving and all(view.ready(i) for i in staying if _is_awaited(desired, i))
    return ReconcileResult(max(0, missing), kill, done)


def _is_awaited(desired: DesiredState, instance: Instance) -> bool:
    """Whether the instance has to be ready before the state is reached."""
    if instance.created >= desired.since:
        return True
    # An instance that a cancelled deployment created may be launched with the definition of the next one.
    return desired.replace and (instance.task is None or instance.task.staged_at >= desired.since)


def _replace(
    desired: DesiredState, staying: list[Instance], old: list[Instance], leaving: list[Instance], view: HealthView
) -> ReconcileResult:
    """A step of a rolling upgrade. `old` are the instances of `staying` to replace; it is not done while any is
    left."""
    going = {i.id for i in old}
    new = [i for i in staying if i.id not in going]
    least, most = capacity(desired)
    ready = sum(view.ready(i) for i in new)
    serving: list[Instance] = []
    kill: list[Instance] = []
    # Old instances that do not serve go at once. Otherwise a broken release could leave no room for its repair.
    for instance in old:
        serves = instance.condition is Condition.RUNNING and view.healthy(instance) is not False
        (serving if serves else kill).append(instance)
    missing = max(0, least - ready)
    # Until an instance's checks have been answered, as under a new leader, it is unknown whether it serves.
    excess = sum(map(view.heard, serving)) - missing if missing else len(serving)
    surplus_new = len(new) - desired.count
    if excess > 0:
        kill += select(desired.app, serving, excess, desired.kills, view.healthy)
    # The successor could not start in its reservation, so stopping the running task would only cause an outage.
    if desired.lacks_room:
        kill = [instance for instance in kill if instance.condition is not Condition.RUNNING]
    if surplus_new > 0:
        kill += select(desired.app, new, surplus_new, desired.kills, view.healthy)
    # Tasks that are being killed still hold their resources. Old instances that are only queued hold none.
    there = sum(i.condition is not Condition.SCHEDULED for i in old) + len(new) + len(leaving)
    return ReconcileResult(max(0, min(desired.count - len(new), most - there)), tuple(kill), False)


def capacity(desired: DesiredState) -> tuple[int, int]:
    """The minimum of serving instances during an upgrade, and the maximum of existing ones."""
    strategy = desired.app.upgradeStrategy
    # Without rounding, 100 * 0.07 is slightly more than 7, and would become 8.
    least = math.ceil(round(desired.count * strategy.minimumHealthCapacity, 6))
    if desired.app.resident:
        # An additional instance would have empty volumes. Each is replaced in place, so one must be allowed to stop.
        return min(least, desired.count - 1), desired.count
    most = desired.count + math.floor(round(desired.count * strategy.maximumOverCapacity, 6))
    # If no instance may stop and none may be added, the upgrade could never begin.
    return least, max(most, least + 1) if most <= least else most


class ReconcileQueue:
    """Queue of apps to reconcile. `reconcile` gets an app's id, and may add more apps to the queue.

    If there is much to do, as for thousands of new apps, other work gets its turn in between.
    """

    def __init__(self, clock: Clock, reconcile: Callable[[str], None]) -> None:
        self._clock = clock
        self._reconcile = reconcile
        self._apps: dict[str, None] = {}
        self._is_running = False
        self._later: Timer | None = None
        self._rests_until = 0.0

    def add(self, app_id: str) -> None:
        """Reconcile this app in the next run."""
        self._apps[app_id] = None

    def run_soon(self) -> None:
        """Run once for all changes that arrive together: the cost of reconciling grows with the app."""
        if self._apps and self._later is None and not self._is_running:
            self._later = self._clock.after(max(0.0, self._rests_until - self._clock.monotonic()), self.run)

    def run(self) -> None:
        """Reconcile until the queue is empty or the turn is over; the rest follows soon."""
        if self._later:
            self._later.cancel()
            self._later = None
        if self._is_running:
            return
        self._is_running = True
        began = self._clock.monotonic()
        try:
            while self._apps:
                app_id = next(iter(self._apps))
                del self._apps[app_id]
                self._reconcile(app_id)
                if self._clock.monotonic() > began + TURN_SECONDS:
                    break
        finally:
            self._is_running = False
        # A very large app overruns its turn. A request takes several turns, and must not wait for that app in each.
        if (took := self._clock.monotonic() - began) > 2 * TURN_SECONDS:
            self._rests_until = self._clock.monotonic() + min(_REST_FACTOR * took, _LONGEST_REST_SECONDS)
        self.run_soon()
