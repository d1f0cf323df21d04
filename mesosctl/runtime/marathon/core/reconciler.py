"""The reconciler: compares an app's desired state with its instances, and decides what to launch and to kill.

`reconcile` is a pure function that Marathon calls after every change. It keeps no state, so a new leader simply
continues. `ReconcileQueue` collects the apps for which it has to be called.

A rolling upgrade follows docs/deployments.md of the original Marathon. Relative to the app's `instances`, at least the
fraction `minimumHealthCapacity` stays healthy, and at most the fraction `maximumOverCapacity` runs in addition.

The instances of an app are sorted into these sets:

    staying    those that should run, whether or not they have a task yet
      old      in an upgrade, those of another configuration; `serving` if they run and are not known to be unhealthy
      new      the others; `ready` once they run and have passed their checks
    leaving    those that should not run, but whose tasks have not ended yet

Three kinds of instances are neither staying nor leaving:

- A *suspended* instance, which is stopped but keeps its persistent volumes.
- A *fallback* (see `fallbacks.py`): an unreachable instance that was replaced, but is remembered because its task may
  still serve clients. `reconcile` only decides when a fallback is no longer needed.
- Any other unreachable instance that was replaced, unless an upgrade counts it as old.

Invariants:

- An instance counts as staying from when it is queued until Marathon decides to stop it. So the next call does not
  launch or kill for the same reason again.
- An upgrade kills a serving instance only if the other serving ones and the ready ones make up the minimum. So an
  upgrade stalls at that minimum if its new instances never become ready. `giving_way.py` makes an exception if the
  agents have no room for the new instances.
- An upgrade launches nothing beyond the maximum, and leaving instances count towards the maximum.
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
"""After an overlong run, the queue pauses for this many times the run's duration, up to `_LONGEST_REST_SECONDS`."""
_LONGEST_REST_SECONDS = 0.25


class DesiredState(msgspec.Struct, frozen=True):
    """The desired state of an app at the moment: `count` instances of `app`."""

    app: RunSpec
    count: int
    replace: bool = False
    """Whether instances of other configurations are to be replaced."""
    since: float = math.inf
    """Instances created at this time or later must be ready before the state counts as reached."""
    kills: frozenset[str] = frozenset()
    """The ids of the instances to kill first."""
    keep: bool = False
    """Whether to kill nothing, even if there are too many instances.

    A new leader repeats the first steps of a deployment. They must not kill instances that later steps had already
    started under the previous leader.
    """
    remove: bool = False
    """Whether to remove the app, and release what is reserved for it."""
    count_before: int = 0
    """In a deployment, the `count` that the app had before that deployment."""
    lacks_room: bool = False
    """Whether the resources reserved for an instance with persistent volumes are still too small for `app`.

    No running instance is replaced while this is true.
    """


class ReconcileResult(NamedTuple):
    """How many instances to launch, which ones to kill, and whether the desired state is reached."""

    launch: int
    kill: tuple[Instance, ...]
    done: bool


class HealthView(NamedTuple):
    """The functions through which the reconciler asks about the health of an instance."""

    healthy: Callable[[Instance], bool | None]
    """Whether it passes its health checks, or None if that is unknown."""
    ready: Callable[[Instance], bool]
    """Whether it is running, and has passed its health checks and readiness checks, if any."""
    heard: Callable[[Instance], bool]
    """Whether all its health checks have been answered at least once, or it has none."""
    serves: Callable[[Instance], bool]
    """Whether the ingress and VIPs may send it requests. Unlike `ready`, this starts no readiness check."""
    may_serve: Callable[[Instance], bool]
    """Whether it was serving when Marathon could last reach it."""


def reconcile(desired: DesiredState, instances: Sequence[Instance], view: HealthView) -> ReconcileResult:
    """Return the next actions that bring one app towards its desired state, given all its instances."""
    if desired.remove:
        kill = tuple(i for i in instances if i.goal is not Goal.DECOMMISSIONED)
        return ReconcileResult(launch=0, kill=kill, done=not instances)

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
    """Return the fallbacks that the app no longer needs.

    The app keeps one fallback for each serving instance that it lacks. `others` are its instances that are not
    fallbacks, and `is_done` tells whether these have reached the desired state.
    """
    serving_count = sum(map(view.serves, others))
    outdated: list[Instance] = []
    if desired.replace:
        # An upgrade gives up an old fallback as soon as it could stop an old serving instance, and at the latest when
        # the upgrade ends. Giving it up at the start would cause an outage if no new instance can be launched.
        configuration = config_version(desired.app)
        old = [instance for instance in fallbacks if config_version(instance.app) != configuration]
        min_serving, _ = compute_upgrade_limits(desired)
        old_still_needed = 0 if is_done else min_serving - serving_count
        outdated = select_expendable(old, old_still_needed, view.may_serve)

    outdated_ids = {instance.id for instance in outdated}
    rest = [instance for instance in fallbacks if instance.id not in outdated_ids]
    return outdated + select_expendable(rest, desired.count - serving_count, view.may_serve)


def _reach_state(desired: DesiredState, instances: Sequence[Instance], view: HealthView) -> ReconcileResult:
    """Return the next actions for the instances that are not fallbacks."""
    configuration = config_version(desired.app)
    outdated = {
        instance.id for instance in instances if desired.replace and config_version(instance.app) != configuration
    }
    # UNREACHABLE_INACTIVE marks an unreachable instance that was replaced. It counts only if it is outdated, so that
    # the upgrade kills it and it does not serve again when its agent returns.
    staying = [
        instance
        for instance in instances
        if instance.goal is Goal.RUNNING
        and (instance.condition is not Condition.UNREACHABLE_INACTIVE or instance.id in outdated)
    ]
    leaving = [instance for instance in instances if instance.goal is not Goal.RUNNING and not instance.suspended]
    old = [instance for instance in staying if instance.id in outdated]

    if desired.replace and (old or leaving):
        return _advance_upgrade(desired, staying, old, leaving, view)
    return _scale(desired, staying, leaving, view)


def _scale(
    desired: DesiredState, staying: list[Instance], leaving: list[Instance], view: HealthView
) -> ReconcileResult:
    """Return the actions that bring an app to its number of instances, without replacing any."""
    missing = desired.count - len(staying)
    if desired.keep:
        return ReconcileResult(launch=max(0, missing), kill=(), done=missing <= 0)

    kill: tuple[Instance, ...] = ()
    surplus = -missing
    # A requested scale-down follows the app's `killSelection`. Any other surplus comes from unreachable instances that
    # have returned.
    if surplus > 0 and (desired.kills or desired.count < desired.count_before):
        kill = select(desired.app, staying, surplus, desired.kills, view.healthy)
    elif surplus > 0:
        kill = select_surplus(desired.app, staying, surplus, view.healthy)

    # Only this deployment's instances must be ready. One that was unhealthy before must not block scaling.
    done = not missing and not leaving and all(view.ready(i) for i in staying if _is_awaited(desired, i))
    return ReconcileResult(max(0, missing), kill, done)


def _is_awaited(desired: DesiredState, instance: Instance) -> bool:
    """Return whether the instance has to be ready before the desired state counts as reached."""
    if instance.created >= desired.since:
        return True
    # An older instance is awaited too if its task is launched during this upgrade. That happens to an instance that a
    # cancelled deployment had created.
    return desired.replace and (instance.task is None or instance.task.staged_at >= desired.since)


def _advance_upgrade(
    desired: DesiredState, staying: list[Instance], old: list[Instance], leaving: list[Instance], view: HealthView
) -> ReconcileResult:
    """Return the next actions of a rolling upgrade. The result is never `done`.

    `old` are those of the staying instances that must be replaced. As many of them are killed as the minimum of serving
    instances allows, and as many new ones launched as the maximum of existing instances allows.
    """
    old_ids = {i.id for i in old}
    new = [i for i in staying if i.id not in old_ids]
    min_serving, max_existing = compute_upgrade_limits(desired)
    ready = sum(view.ready(i) for i in new)

    serving: list[Instance] = []
    kill: list[Instance] = []
    # Old instances that do not serve are killed at once. Otherwise a broken release could leave no room for its repair.
    for instance in old:
        serves = instance.condition is Condition.RUNNING and view.healthy(instance) is not False
        (serving if serves else kill).append(instance)

    old_still_needed = max(0, min_serving - ready)
    excess = len(serving)
    if old_still_needed:
        # Count only the instances whose checks have been answered. Of the others, as under a new leader, it is unknown
        # whether they serve.
        excess = sum(map(view.heard, serving)) - old_still_needed

    surplus_new = len(new) - desired.count
    if excess > 0:
        kill += select(desired.app, serving, excess, desired.kills, view.healthy)
    # The next task would not fit into the instance's reservation, so stopping the running one would only cause an
    # outage.
    if desired.lacks_room:
        kill = [instance for instance in kill if instance.condition is not Condition.RUNNING]
    if surplus_new > 0:
        kill += select(desired.app, new, surplus_new, desired.kills, view.healthy)

    # Tasks that are being killed still hold their resources. Old instances that are only queued hold none.
    existing = sum(i.condition is not Condition.SCHEDULED for i in old) + len(new) + len(leaving)
    launch = max(0, min(desired.count - len(new), max_existing - existing))
    return ReconcileResult(launch, tuple(kill), done=False)


def compute_upgrade_limits(desired: DesiredState) -> tuple[int, int]:
    """Return the minimum number of serving instances during an upgrade, and the maximum of existing ones."""
    strategy = desired.app.upgradeStrategy
    # Without rounding, 100 * 0.07 is slightly more than 7, and would become 8.
    min_serving = math.ceil(round(desired.count * strategy.minimumHealthCapacity, 6))
    if desired.app.resident:
        # The app has persistent volumes, and an additional instance would get empty ones. So each instance is replaced
        # in place, and one must be allowed to stop.
        return min(min_serving, desired.count - 1), desired.count
    max_existing = desired.count + math.floor(round(desired.count * strategy.maximumOverCapacity, 6))
    # If no instance may stop and none may be added, the upgrade could never begin.
    return min_serving, max(max_existing, min_serving + 1)


class ReconcileQueue:
    """The queue of apps to reconcile. `reconcile` is called with an app's id, and may add more apps.

    If there is much to do, as for thousands of new apps, the queue pauses to let other work run.
    """

    def __init__(self, clock: Clock, reconcile: Callable[[str], None]) -> None:
        self._clock = clock
        self._reconcile = reconcile
        self._apps: dict[str, None] = {}
        self._is_running = False
        self._next_run: Timer | None = None
        self._rests_until = 0.0

    def add(self, app_id: str) -> None:
        """Reconcile this app in the next run."""
        self._apps[app_id] = None

    def run_soon(self) -> None:
        """Schedule a single run for all changes that arrive together, because reconciling a large app is costly."""
        if self._apps and self._next_run is None and not self._is_running:
            self._next_run = self._clock.after(max(0.0, self._rests_until - self._clock.monotonic()), self.run)

    def run(self) -> None:
        """Reconcile apps until the queue is empty or `TURN_SECONDS` have passed, and schedule a run for the rest."""
        if self._next_run:
            self._next_run.cancel()
            self._next_run = None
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

        # A very large app can take longer than a turn. Rest afterwards: an HTTP request needs several turns of the
        # event loop, and must not have to wait for that app before each of them.
        if (took := self._clock.monotonic() - began) > 2 * TURN_SECONDS:
            self._rests_until = self._clock.monotonic() + min(_REST_FACTOR * took, _LONGEST_REST_SECONDS)
        self.run_soon()
