"""The reconciler: compares an app's desired state with its instances, and decides what to launch and to kill.

`reconcile` is a pure function that Marathon calls after every change. It keeps no state, so a newly elected Marathon
leader can simply continue. `ReconcileQueue` collects the apps that have to be reconciled.

A rolling upgrade replaces the instances whose configuration differs from the app's, as in docs/deployments.md of the
original Marathon. During the upgrade, a *minimum* number of instances must keep serving, and at most a *maximum* number
may exist. With 10 instances, a `minimumHealthCapacity` of 0.8 makes the minimum 8, and a `maximumOverCapacity` of 0.2
makes the maximum 12.

The instances of an app are sorted into these sets:

    staying    instances that Marathon has not decided to stop, whether or not they have a task yet
      old      staying instances that the upgrade has yet to replace
      new      all other staying instances
    leaving    instances that Marathon has decided to stop, but whose tasks have not ended yet

Three kinds of instances are neither staying nor leaving:

- A *suspended* instance, which is stopped but keeps its persistent volumes.
- A *fallback* (see `fallbacks.py`): an unreachable instance that was replaced. It is remembered because its task may
  still serve clients. `reconcile` only decides when a fallback is no longer needed.
- Any other unreachable instance that was replaced, unless an upgrade counts it as old.

Invariants:

- An instance is staying as soon as it is queued for launch, and leaving as soon as Marathon decides to stop it. So
  the next call of `reconcile` does not repeat a launch or a kill that is still in progress.
- An upgrade kills a working old instance only if the minimum is still met afterwards. A new instance counts towards
  the minimum once it has passed its checks. So an upgrade stalls at the minimum if its new instances never pass. (If
  the agents have no room for the new instances, `giving_way.py` stops one more old instance.)
- An old instance that the minimum needs keeps its `maxConsecutiveFailures`. During a release, it is also restarted if
  it runs the last good version. Once it is broken, it stays only if it takes no place from a new instance.
- While it is unknown which instances work, none that may be needed is killed.
- An upgrade launches nothing beyond the maximum, and leaving instances count towards the maximum.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import NamedTuple

import msgspec

from mesosctl.runtime.clock import TURN_SECONDS, Clock, Timer
from mesosctl.runtime.marathon.core.fallbacks import is_fallback, select_expendable
from mesosctl.runtime.marathon.core.kill_selection import Assess, select, select_surplus
from mesosctl.runtime.marathon.core.structs import Condition, Goal, Instance
from mesosctl.shared.marathon_model import RunSpec, config_version
from mesosctl.shared.marathon_model.answers.ports import Availability

_REST_FACTOR = 3
"""After a run that took too long, `ReconcileQueue` pauses for this multiple of the run's duration.

The pause lasts at most `_LONGEST_REST_SECONDS`.
"""
_LONGEST_REST_SECONDS = 0.25


class DesiredState(msgspec.Struct, frozen=True):
    """The desired state of an app at the moment: `count` instances of `app`."""

    app: RunSpec
    count: int
    replace: bool = False
    """Whether instances of other configurations are to be replaced."""
    since: float = math.inf
    """When the current deployment began.

    Instances created at this time or later must be ready before the desired state counts as reached.
    """
    kills: frozenset[str] = frozenset()
    """The ids of the instances to kill first."""
    keep: bool = False
    """Whether to kill nothing, even if there are too many instances.

    This is set while a deployment's steps have not reached the app yet. It matters after a change of leader, because
    the new leader repeats the deployment from the first step. Under the previous leader, a later step may already have
    started instances, and these must not be killed.
    """
    remove: bool = False
    """Whether to remove the app, and release its reserved resources."""
    count_before: int = 0
    """In a deployment, the `count` that the app had before that deployment."""
    lacks_room: bool = False
    """Whether an instance with persistent volumes has a reservation that is still too small for `app`.

    No running instance is replaced while this is true.
    """
    keeps_running: bool = False
    """Whether no running instance may be replaced yet, because a release probes them or has just switched routes."""
    awaits_switch: bool = False
    """Whether the new instances get no requests yet (see `route_switch.py`), and so do not count as serving."""
    held_count: int = 0
    """How many instances await a restore, and have been subtracted from `count`."""


class ReconcileResult(NamedTuple):
    """How many instances to launch, which ones to kill, and whether the desired state is reached."""

    launch: int
    kill: tuple[Instance, ...]
    done: bool


class HealthView(NamedTuple):
    """The functions through which the reconciler asks about the health of an instance."""

    assess: Assess
    """See `Assessor.assess`."""
    assess_with_ports: Assess
    """Like `assess`, but the ports count even if the app has no release."""
    ready: Callable[[Instance], bool]
    """Whether a deployment may count on a new instance."""
    serves: Callable[[Instance], bool]
    """Whether load balancers may send requests to the instance. Unlike `ready`, this starts no readiness check."""
    may_serve: Callable[[Instance], bool]
    """Whether the instance was serving requests when Marathon could last reach it."""
    is_restartable: Callable[[Instance], bool] = lambda _: False
    """See `ReleaseRecord.is_restartable`."""
    is_broken: Callable[[Instance], bool] = lambda _: False
    """See `Assessor.is_broken`."""


def reconcile(desired: DesiredState, instances: Sequence[Instance], view: HealthView) -> ReconcileResult:
    """Return the next actions that bring one app towards its desired state, given all its instances."""
    if desired.remove:
        kill = tuple(i for i in instances if i.goal is not Goal.DECOMMISSIONED)
        return ReconcileResult(launch=0, kill=kill, done=not instances)

    if desired.app.resident and any(instance.awaits_restore for instance in instances):
        return _reconcile_around_held(desired, instances, view)

    fallbacks = list(filter(is_fallback, instances))
    if not fallbacks:
        return _reconcile_regular_instances(desired, instances, view)

    others = [instance for instance in instances if not is_fallback(instance)]
    result = _reconcile_regular_instances(desired, others, view)
    if desired.keep:
        return result
    expendable = _find_unneeded_fallbacks(desired, fallbacks, others, view, is_done=result.done)
    return result._replace(kill=(*result.kill, *expendable))


def _reconcile_around_held(desired: DesiredState, instances: Sequence[Instance], view: HealthView) -> ReconcileResult:
    """Return the next actions for an app in which some instances await a restore.

    Each of them keeps its place, so that no empty instance is launched instead, but is neither replaced nor waited for.
    When the app is scaled down, they are suspended before any instance that has data.
    """
    held = [instance for instance in instances if instance.awaits_restore and not instance.suspended]
    others = [instance for instance in instances if not instance.awaits_restore]
    remaining = [instance for instance in others if not instance.suspended and instance.id not in desired.kills]
    places = max(0, desired.count - sum(instance.goal is not Goal.DECOMMISSIONED for instance in remaining))
    if len(held) > places and not desired.keep:
        return ReconcileResult(launch=0, kill=tuple(held[places:]), done=False)

    reduced = msgspec.structs.replace(desired, count=max(0, desired.count - len(held)), held_count=len(held))
    return reconcile(reduced, others, view)


def _find_unneeded_fallbacks(
    desired: DesiredState, fallbacks: list[Instance], others: list[Instance], view: HealthView, *, is_done: bool
) -> list[Instance]:
    """Return the fallbacks that the app no longer needs.

    The app keeps one fallback for each serving instance that it lacks. If it should have 5 instances and 3 are serving,
    it keeps 2 fallbacks. `others` are the app's instances that are not fallbacks, and `is_done` tells whether `others`
    have reached the desired state.
    """
    serving_count = sum(map(view.serves, others))
    outdated: list[Instance] = []
    if desired.replace:
        # Fallbacks of the old configuration are treated like old instances. The upgrade keeps only enough of them to
        # meet the minimum, and drops the rest when it is done. Dropping all of them at the start would cause an outage
        # if no new instance can be launched.
        configuration = config_version(desired.app)
        old = [instance for instance in fallbacks if config_version(instance.app) != configuration]
        min_serving, _ = compute_upgrade_limits(desired)
        old_still_needed = 0 if is_done else min_serving - serving_count
        outdated = select_expendable(old, old_still_needed, view.may_serve)

    outdated_ids = {instance.id for instance in outdated}
    rest = [instance for instance in fallbacks if instance.id not in outdated_ids]
    return outdated + select_expendable(rest, desired.count - serving_count, view.may_serve)


def _reconcile_regular_instances(
    desired: DesiredState, instances: Sequence[Instance], view: HealthView
) -> ReconcileResult:
    """Return the next actions for the instances that are not fallbacks."""
    configuration = config_version(desired.app)
    outdated = {
        instance.id for instance in instances if desired.replace and config_version(instance.app) != configuration
    }
    # UNREACHABLE_INACTIVE marks an unreachable instance that was replaced. Such an instance counts as staying only if
    # it is outdated. That makes the upgrade kill the instance, so that the old version does not serve again when the
    # agent returns.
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
    assess = view.assess_with_ports if desired.count and surplus > len(desired.kills) else view.assess
    # If a user has scaled the app down, the app's setting `killSelection` chooses the instances to kill. Any other
    # surplus comes from unreachable instances that have returned after they were replaced.
    if surplus > 0 and (desired.kills or desired.count < desired.count_before):
        kill = select(desired.app, staying, surplus, desired.kills, assess)
    elif surplus > 0:
        kill = select_surplus(desired.app, staying, surplus, assess)
    kill = _postpone_doubtful_kills(desired, kill, staying, assess)

    # Only the instances that this deployment started must be ready. An instance that was already unhealthy must not
    # block scaling.
    done = not missing and not leaving and all(view.ready(i) for i in staying if _is_awaited(desired, i))
    return ReconcileResult(max(0, missing), kill, done)


def _postpone_doubtful_kills(
    desired: DesiredState, chosen: tuple[Instance, ...], candidates: Sequence[Instance], assess: Assess
) -> tuple[Instance, ...]:
    """Return those of the chosen instances that are the right choice whatever the outstanding probes find."""
    if not (chosen and desired.count) or all(assess(one).state is not Availability.UNKNOWN for one in candidates):
        return chosen
    useless = (Availability.DOWN, Availability.STARTING)
    return tuple(instance for instance in chosen if instance.id in desired.kills or assess(instance).state in useless)


def _is_awaited(desired: DesiredState, instance: Instance) -> bool:
    """Return whether the instance has to be ready before the desired state counts as reached."""
    if instance.created >= desired.since:
        return True
    # An instance from before this upgrade must be ready too, if its task is launched during the upgrade. That happens
    # if a cancelled deployment created the instance but never launched it.
    return desired.replace and (instance.task is None or instance.task.staged_at >= desired.since)


def _advance_upgrade(
    desired: DesiredState, staying: list[Instance], old: list[Instance], leaving: list[Instance], view: HealthView
) -> ReconcileResult:
    """Return the next actions of a rolling upgrade. The result is never `done`.

    `old` are the staying instances that must be replaced. The function kills old instances until only the minimum would
    still serve. It launches new instances until the maximum exists.
    """
    old_ids = {i.id for i in old}
    new = [i for i in staying if i.id not in old_ids]
    min_serving, max_existing = compute_upgrade_limits(desired)
    ready_new_count = 0 if desired.awaits_switch else sum(view.ready(i) for i in new)

    old_still_needed = max(0, min_serving - ready_new_count)
    candidates: list[Instance] = []
    kill: list[Instance] = []
    for instance in old:
        assessment = view.assess(instance)
        state = assessment.state
        is_between_tasks = assessment.waits_for is None and not instance.condition.unreachable
        # An old instance that is down for good is killed at once. Otherwise the instances of a broken version could use
        # up the maximum, and the upgrade that repairs them could launch nothing.
        if state is Availability.DOWN and not (
            assessment.may_recover or (is_between_tasks and view.is_restartable(instance))
        ):
            kill.append(instance)
        # An instance that has not been probed may be the only one that works, or not work at all. So it is neither
        # killed nor counted.
        elif state is not Availability.UNKNOWN or not old_still_needed:
            candidates.append(instance)

    if len(candidates) > old_still_needed:
        chosen = select(desired.app, candidates, len(candidates) - old_still_needed, desired.kills, view.assess)
        kill += _spare_recovering(chosen, candidates, view.assess)
    elif not (kill or leaving) and (excess := len(old) + desired.count - max_existing) > 0:
        kill += [instance for instance in candidates if view.is_restartable(instance) and view.is_broken(instance)][
            :excess
        ]
    # If a new task would not fit into the instance's reservation yet, stopping the running task would only cause an
    # outage.
    if desired.lacks_room or desired.keeps_running:
        kill = [instance for instance in kill if instance.condition is not Condition.RUNNING]
    if len(new) > desired.count:
        surplus = select(desired.app, new, len(new) - desired.count, desired.kills, view.assess)
        kill += _postpone_doubtful_kills(desired, surplus, new, view.assess)

    # Count the instances that use up the maximum. Tasks that are being killed count, because they still hold resources.
    # Old instances that are only taken out of the launch queue hold no resources, and do not count.
    dequeued_count = sum(i.condition is Condition.SCHEDULED and i.id in old_ids for i in kill)
    existing_count = len(staying) - dequeued_count + len(leaving)
    launch = max(0, min(desired.count - len(new), max_existing - existing_count))
    return ReconcileResult(launch, tuple(kill), done=False)


def _spare_recovering(chosen: Sequence[Instance], candidates: Sequence[Instance], assess: Assess) -> Sequence[Instance]:
    """Return the chosen instances, except any that may recover and would be killed in favour of an unproven version."""
    chosen_ids = {instance.id for instance in chosen}
    if all(assess(one).is_protected for one in candidates if one.id not in chosen_ids):
        return chosen
    return [one for one in chosen if not (assess(one).is_protected and assess(one).may_recover)]


def compute_upgrade_limits(desired: DesiredState) -> tuple[int, int]:
    """Return how many instances must keep serving during an upgrade, and how many may exist at most."""
    strategy = desired.app.upgradeStrategy
    # Round first: in floating point, 100 * 0.07 is slightly more than 7, and `ceil` would make it 8.
    min_serving = math.ceil(round((desired.count + desired.held_count) * strategy.minimumHealthCapacity, 6))
    if desired.app.resident:
        # The app has persistent volumes, and an additional instance would get empty volumes. So each instance is
        # replaced in place, and at least one instance must be allowed to stop.
        return min(min_serving, desired.count - 1), desired.count
    max_existing = desired.count + math.floor(round(desired.count * strategy.maximumOverCapacity, 6))
    # If no instance may stop and none may be added, the upgrade could never begin.
    return min_serving, max(max_existing, min_serving + 1)


class ReconcileQueue:
    """The queue of apps to reconcile. The callback `reconcile` gets an app's id, and may add more apps to the queue.

    A run of the queue blocks the event loop, so each run ends after a short time slice, `TURN_SECONDS`. Apps may still
    be waiting then, for example after thousands were created. Other work runs before the queue continues with them.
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

        # A single very large app can take much longer than `TURN_SECONDS`, so pause after such a run. Serving one HTTP
        # request takes several iterations of the event loop. Without the pause, the request would wait for the large
        # app in every iteration.
        if (took := self._clock.monotonic() - began) > 2 * TURN_SECONDS:
            self._rests_until = self._clock.monotonic() + min(_REST_FACTOR * took, _LONGEST_REST_SECONDS)
        self.run_soon()
