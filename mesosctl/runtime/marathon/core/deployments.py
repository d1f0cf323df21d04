"""Plans Marathon's deployments, and tracks those in progress.

A deployment is the list of steps that leads from one version of the tree of groups to the next. `plan` orders the steps
as the original Marathon does:

1. Stop the apps that were removed.
2. Create the new apps, without instances.
3. Scale and restart apps, dependencies first.

A rollback has the same actions in another order; see `reverse_steps`.

`Deployments` walks through the steps. The actions of a step begin together, and the next step begins when all of them
are done. It is an app's "turn" while the current step has an action for that app.

A deployment launches and kills nothing itself. It only sets each app's desired state: how many instances of which
definition. Another part, the *reconciler*, launches and kills tasks until that state is reached. So a step can be
repeated, and progress need not be stored. A new leader repeats all steps, and the finished steps pass at once.

A deployment passes through these states:

    added      its apps are locked while it is being stored
    step n     the apps of the step are busy until the reconciler reports each of them with `on_app_done`
    ended      it has finished or was cancelled; its apps are unlocked, and follow the tree again

Invariants:

- An app is locked by at most one deployment. A forced change first cancels the other deployments, or takes its apps
  out of them.
- The tree has the new definitions as soon as the deployment is added. But while an app is locked, the reconciler uses
  `desired_state` instead of the tree. That keeps the app from changing before its dependencies.
- The first step begins only when the deployment is stored. Otherwise tasks could be killed for a change that the next
  leader has never heard of.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import NamedTuple

from msgspec.structs import replace

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core import events
from mesosctl.runtime.marathon.core.effects import DeploymentAdded, DeploymentRemoved, MarathonEffects
from mesosctl.runtime.marathon.core.reconciler import DesiredState
from mesosctl.runtime.marathon.core.structs import Action, Deployment, Progress, ReadinessResult, Step
from mesosctl.shared.marathon_model import (
    App,
    Group,
    Pod,
    RunSpec,
    collect_run_specs,
    config_version,
    dependency_order,
    find_group,
    parse_version,
    put,
    remove,
    walk,
)
from mesosctl.shared.marathon_model.declared_times import compute_start_seconds
from mesosctl.shared.marathon_model.group import find_spec, find_touched_specs
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes, with_kept_volumes

_MAX_NAMED = 3
"""`AppTurn.waits_for` lists at most this many apps."""


class LockedError(Exception):
    """Running deployments change the same apps (HTTP status 409). `deployments` has their ids."""

    def __init__(self, deployments: tuple[str, ...]) -> None:
        self.deployments = deployments
        super().__init__(f"App is locked by one or more deployments: {', '.join(deployments)}")


class TooManyDeploymentsError(Exception):
    """The limit `--max_running_deployments` is reached (HTTP status 403)."""


class UnknownDeploymentError(Exception):
    """There is no deployment with the given id (HTTP status 404)."""


def plan(
    id: str,
    original: Group,
    target: Group,
    version: str,
    stale: Callable[[RunSpec], bool] = lambda _: False,
    kills: Mapping[str, Collection[str]] | None = None,
) -> Deployment:
    """Return the deployment that leads from the tree `original` to the tree `target`.

    `stale(spec)` tells whether the app still has instances whose configuration differs from `spec`. `kills` maps app
    ids to the ids of instances that are to be killed first.
    """
    before, after = collect_run_specs(original), collect_run_specs(target)
    steps = [
        [_make_action("StopApplication", spec) for id, spec in before.items() if id not in after],
        [_make_action("StartApplication", spec) for id, spec in after.items() if id not in before],
    ]

    action_names = {
        id: _choose_action_name(old, new, stale)
        for id, (old, new) in find_touched_specs(original, target).items()
        if new
    }
    # `dependency_order` yields batches of apps. The apps in a batch depend only on earlier batches, so each batch
    # becomes one step.
    for independent_ids in dependency_order(target):
        actions = [_make_action(name, after[id]) for id in independent_ids if (name := action_names.get(id))]
        steps.append(actions)

    return Deployment(
        id=id,
        version=version,
        original=original,
        target=target,
        steps=tuple(Step(tuple(actions)) for actions in steps if actions),
        kills={app: tuple(ids) for app, ids in (kills or {}).items()},
    )


def reverse_steps(deployment: Deployment, urgent: Collection[str]) -> Deployment:
    """Return a planned deployment as a rollback, in which no app loses what its present version needs.

    Dependents return before their dependencies, and the apps that the undone change has started stop last. The apps in
    `urgent` do not wait for any other.
    """
    before, after = collect_run_specs(deployment.original), collect_run_specs(deployment.target)
    # The dependencies that matter are those of the versions that are being undone.
    batches = reversed(dependency_order(deployment.original))
    ranks = {id: rank for rank, batch in enumerate(batches) for id in batch}

    creations, first, last = list[Action](), list[Action](), list[Action]()
    by_rank: dict[int, list[Action]] = {}
    for position, action in ((n, action) for n, step in enumerate(deployment.steps) for action in step.actions):
        if action.name == "StartApplication":
            creations.append(action)
        elif action.app in urgent:
            first.append(action)
        elif action.app not in before or not before[action.app].instances:
            # The undone change has stopped this app. Such apps start before the others, in the usual order.
            by_rank.setdefault(position - len(deployment.steps), []).append(action)
        elif action.app not in after or not after[action.app].instances:
            last.append(action)
        else:
            by_rank.setdefault(ranks.get(action.app, 0), []).append(action)

    head, *rest = [by_rank[rank] for rank in sorted(by_rank)] or [[]]
    steps = (creations, first + head, *rest, last)
    return replace(deployment, steps=tuple(Step(tuple(actions)) for actions in steps if actions), undoes=True)


def _make_action(name: str, spec: RunSpec) -> Action:
    return Action(name, spec.id, pod=isinstance(spec, Pod))


def _choose_action_name(
    before: RunSpec | None, after: RunSpec, has_stale_instances: Callable[[RunSpec], bool]
) -> str | None:
    """Return the name of the action that starts or replaces an app's instances, or None if the app needs none."""
    if before is None:
        return "ScaleApplication"
    if before == after:
        return None
    # A cancelled upgrade can leave instances of another configuration behind. Only a restart replaces them.
    if config_version(before) != config_version(after) or has_stale_instances(after):
        return "RestartApplication"
    return "ScaleApplication" if before.instances != after.instances else None


def revert_deployment(root: Group, deployment: Deployment, get_volume_sizes: Callable[[RunSpec], VolumeSizes]) -> Group:
    """Return the tree `root` with the changes of a deployment undone.

    Groups that the deployment created are removed if they are empty. Volumes that the deployment enlarged or added are
    kept. `get_volume_sizes` returns the sizes of the volumes that an app's instances have now.
    """
    before = collect_run_specs(deployment.original)

    # Restore the groups that the deployment removed.
    for group in walk(deployment.original):
        if find_group(deployment.target, group.id) is None and find_group(root, group.id) is None:
            root = put(root, Group(group.id, dependencies=group.dependencies, version=group.version))

    # Revert only this deployment's apps. Restoring its whole original tree would undo later changes to other apps.
    for app_id in deployment.affected:
        earlier, present = before.get(app_id), find_spec(root, app_id)
        # A "resident" app has persistent volumes, and Marathon refuses a definition that shrinks or drops a volume. So
        # the earlier definition is restored with the volumes that the app has now.
        if earlier and present and present.resident:
            earlier = with_kept_volumes(earlier, present, get_volume_sizes(present))
        root = put(root, earlier) if earlier else remove(root, app_id)

    # Remove the groups that the deployment created, innermost first, unless they are in use.
    original_group_ids = {group.id for group in walk(deployment.original)}
    created_group_ids = [group.id for group in walk(deployment.target) if group.id not in original_group_ids]
    for group_id in reversed(created_group_ids):
        new_group = find_group(root, group_id)
        if not new_group:
            continue
        has_members = new_group.apps or new_group.pods or new_group.groups
        if not has_members:
            root = remove(root, group_id)
    return root


class AppTurn(NamedTuple):
    """The deployment that locks an app, and the other apps that this app must wait for."""

    deployment: Deployment
    previous_version: str | None
    """The app's version before the deployment, or None for a new app."""
    waits_for: tuple[str, ...]
    """The ids of a few apps that must finish first, preferably dependencies. Empty while it is this app's turn."""


class _Run:
    """A deployment in progress."""

    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.affected = deployment.affected
        self.since = parse_version(deployment.version)
        self.step = 0
        """The number of the current step, counted from 1. It is 0 until the deployment is stored."""
        self.busy: set[str] = set()
        """The ids of the apps whose action has begun, and is not done yet."""
        self.awaited: set[str] = set()
        """Those of the busy apps for which the next step waits."""
        self.before = _find_specs(deployment.original, self.affected)
        """The definitions of the affected apps before the deployment, by id."""
        self.after = _find_specs(deployment.target, self.affected)
        """The definitions of the affected apps after the deployment, by id."""
        self.begun: dict[str, str] = {}
        """The name of the latest action that has begun for each app, by app id."""


def _find_specs(root: Group, ids: Collection[str]) -> dict[str, RunSpec]:
    """Return the definitions of the given apps and pods, by id. Ids that are not in the tree are left out."""
    return {id: spec for id in ids if (spec := find_spec(root, id)) is not None}


@dataclass(eq=False, repr=False)
class Deployments:
    """The deployments in progress: which apps they lock, and the desired state of each locked app.

    It has four callbacks:

    - `_on_desired_state_changed(app_id)` is called when an app's desired state has changed.
    - `_on_app_removed(app_id)` is called when an app has been removed.
    - `_on_succeeded(deployment)` is called when a deployment has succeeded.
    - `_reconcile_soon()` is called when a timer has changed desired states.
    """

    _clock: Clock
    _effects: MarathonEffects
    _on_desired_state_changed: Callable[[str], None]
    _on_app_removed: Callable[[str], None]
    _on_succeeded: Callable[[Deployment], None]
    _reconcile_soon: Callable[[], None]
    _runs: dict[str, _Run] = field(default_factory=dict)
    _lock_holders: dict[str, _Run] = field(default_factory=dict)
    """The deployment that locks each app, by app id."""

    def __len__(self) -> int:
        return len(self._runs)

    def all(self, readiness: Callable[[str], Collection[ReadinessResult]]) -> list[Progress]:
        """Return the progress of each deployment. `readiness` returns the results of an app's readiness checks."""
        return [
            Progress(run.deployment, run.step, tuple(result for app in run.after for result in readiness(app)))
            for run in self._runs.values()
        ]

    def get(self, deployment_id: str) -> Deployment | None:
        run = self._runs.get(deployment_id)
        return run.deployment if run else None

    def find_locking_ids(self, app_ids: Collection[str]) -> tuple[str, ...]:
        """Return the ids of the deployments that lock any of these apps."""
        return tuple(dict.fromkeys(self._lock_holders[id].deployment.id for id in app_ids if id in self._lock_holders))

    def find_turn(self, app_id: str) -> AppTurn | None:
        """Return the deployment that locks the app and what the app waits for, or None if the app is not locked."""
        run = self._lock_holders.get(app_id)
        if run is None:
            return None

        before = run.before.get(app_id)
        after = run.after.get(app_id)
        busy_dependencies = [id for id in after.dependencies if id in run.busy] if isinstance(after, App) else []
        if app_id in run.busy:
            waits_for: tuple[str, ...] = ()
        else:
            waits_for = tuple(islice(busy_dependencies or run.busy, _MAX_NAMED))
        return AppTurn(run.deployment, before.version if before else None, waits_for)

    def add(self, deployment: Deployment) -> None:
        """Register a deployment and lock its apps. Its steps do not start until `begin` is called."""
        run = self._runs[deployment.id] = _Run(deployment)
        for app_id in run.affected:
            self._lock_holders[app_id] = run

    def begin(self, deployment_id: str) -> None:
        """Start the first step of a deployment that has been stored, unless it was cancelled meanwhile."""
        run = self._runs.get(deployment_id)
        if run and not run.step:
            self._advance(run)

    def list_departing(self) -> dict[str, RunSpec]:
        """Return the apps that are no longer in the tree, but keep running until other apps have been rolled back."""
        runs = (run for run in self._runs.values() if run.deployment.undoes)
        return {
            id: run.before[id] for run in runs for id in run.affected if id not in run.after and id not in run.begun
        }

    def make_room(self, app_id: str) -> None:
        """Stop at once the apps that were to outlast this app's rollback, because it finds no room beside them."""
        run = self._lock_holders.get(app_id)
        if not (run and run.deployment.undoes and app_id in run.busy):
            return
        for action in run.deployment.steps[-1].actions:
            keeps_instances = action.app in run.after and run.after[action.app].instances
            if action.app not in run.begun and not keeps_instances:
                run.begun[action.app] = action.name
                self._on_desired_state_changed(action.app)

    def cancel(self, deployment_id: str, reason: str) -> None:
        """End a deployment and leave its apps as they are."""
        run = self._runs[deployment_id]
        if run.step:
            step = run.deployment.steps[run.step - 1]
            self._publish(events.deployment_step("deployment_step_failure", run.deployment, step))
        self._publish(events.deployment_failed(run.deployment, reason))
        self._end_run(run)

    def withdraw(self, deployment_id: str, app_ids: Collection[str]) -> None:
        """Take some apps out of a deployment, which continues for its other apps."""
        run = self._runs[deployment_id]
        steps = [
            Step(tuple(action for action in step.actions if action.app not in app_ids)) for step in run.deployment.steps
        ]
        run.deployment = replace(run.deployment, steps=tuple(step for step in steps if step.actions))
        self._effects.persist((DeploymentAdded(run.deployment),), lambda: None)

        for app_id in run.affected:
            if app_id in app_ids:
                del self._lock_holders[app_id]
                run.busy.discard(app_id)
                run.awaited.discard(app_id)
                run.after.pop(app_id, None)
                self._on_desired_state_changed(app_id)
        run.affected = run.deployment.affected

        if run.step:
            run.step = sum(bool(step.actions) for step in steps[: run.step])
            if not (run.busy if run.step == len(run.deployment.steps) else run.awaited):
                self._begin_next_step(run)

    def desired_state(self, app_id: str) -> DesiredState | None:
        """Return the app's desired state in the current step of its deployment, or None if the app is not locked."""
        run = self._lock_holders.get(app_id)
        if run is None:
            return None

        before, after = run.before.get(app_id), run.after.get(app_id)
        kills = frozenset(run.deployment.kills.get(app_id, ()))
        count_before = before.instances if before else 0
        match action := run.begun.get(app_id):
            case "ScaleApplication" | "RestartApplication" if after:
                return DesiredState(
                    after,
                    after.instances,
                    replace=action == "RestartApplication",
                    since=run.since,
                    kills=kills,
                    count_before=count_before,
                )
            case None if before:
                return _compute_state_before_turn(before, after)
            case "StopApplication" if before:
                return DesiredState(before, 0, remove=True)

        # What remains is a new app whose turn to be scaled up has not come. It must get no instance before its
        # dependencies are up. But a previous leader may already have reached this app's step and started instances.
        # `keep` protects those instances from being killed.
        return DesiredState(_pick_existing_spec(before, after), 0, keep=True)

    def on_app_done(self, app_id: str) -> None:
        """Note that the app has reached its desired state, and begin the next step if the current one is complete."""
        run = self._lock_holders.get(app_id)
        # The reconciler also reports apps that are only waiting for their turn, since those have a desired state too.
        # Such a report must not advance the deployment.
        if run is None or app_id not in run.busy:
            return

        run.busy.discard(app_id)
        if run.begun[app_id] == "StopApplication":
            self._on_app_removed(app_id)
        self._stop_awaiting(run, app_id)

    def _stop_awaiting(self, run: _Run, app_id: str) -> None:
        run.awaited.discard(app_id)
        self._advance(run)

    def _on_overdue(self, run: _Run, app_id: str) -> None:
        """Go on without an app that has not returned within its start-up time."""
        if self._runs.get(run.deployment.id) is run and app_id in run.awaited:
            self._stop_awaiting(run, app_id)
            self._reconcile_soon()

    def _advance(self, run: _Run) -> None:
        """Begin the next step or end the deployment, unless that must wait for an app."""
        steps = run.deployment.steps
        if run.awaited or (run.busy and run.step == len(steps)):
            return
        if run.step:
            self._publish(events.deployment_step("deployment_step_success", run.deployment, steps[run.step - 1]))
        self._begin_next_step(run)

    def _begin_next_step(self, run: _Run) -> None:
        """Begin the next step, or finish the deployment after its last one."""
        deployment = run.deployment
        if run.step == len(deployment.steps):
            self._end_run(run)
            self._on_succeeded(deployment)
            self._publish(events.deployment_success(deployment))
            return

        step = deployment.steps[run.step]
        run.step += 1
        self._publish(events.deployment_step("deployment_info", deployment, step))
        for action in step.actions:
            run.busy.add(action.app)
            run.awaited.add(action.app)
            run.begun[action.app] = action.name
            self._on_desired_state_changed(action.app)
            if deployment.undoes and action.name != "StartApplication":
                spec = _pick_existing_spec(run.before.get(action.app), run.after.get(action.app))
                self._clock.after(compute_start_seconds(spec), partial(self._on_overdue, run, action.app))

    def _end_run(self, run: _Run) -> None:
        """Forget a finished or cancelled deployment, unlock its apps, and remove it from the store."""
        del self._runs[run.deployment.id]
        for app_id in run.affected:
            if self._lock_holders.get(app_id) is run:
                del self._lock_holders[app_id]
                # After a cancellation, the app's instances may not match the tree. Have them reconciled now, and not
                # only at the next periodic check.
                self._on_desired_state_changed(app_id)
        self._effects.persist((DeploymentRemoved(run.deployment.id),), lambda: None)

    def _publish(self, event: events.Event) -> None:
        self._effects.publish(events.add_timestamp(event, self._clock.now()))


def _compute_state_before_turn(before: RunSpec, after: RunSpec | None) -> DesiredState:
    """Return the desired state of an existing app whose turn has not come.

    The app keeps its instances (`keep`). It gets no additional instances that the deployment would only kill again.

    If an instance crashes meanwhile, its replacement normally gets the definition `before`. A rollback is different.
    There, `before` is the failed version that is being undone, and this app may never have run it. So the replacement
    gets `after`, which is the older, working definition.
    """
    if after is None:
        return DesiredState(before, 0, keep=True)
    is_rollback = config_version(after) < config_version(before)
    return DesiredState(after if is_rollback else before, min(before.instances, after.instances), keep=True)


def _pick_existing_spec(before: RunSpec | None, after: RunSpec | None) -> RunSpec:
    """Return the definition after the deployment. If the app is being removed, return its last definition."""
    spec = after or before
    assert spec is not None
    return spec
