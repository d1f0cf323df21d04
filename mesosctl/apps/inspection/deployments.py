"""Looks up Marathon's deployments in progress, and checks whether they can safely be replaced or cancelled.

While a deployment runs, it locks the apps and pods that it changes. Marathon accepts another change to those apps only
with `force`. Commands such as `mesosctl app destroy` use this module to plan such a change.
"""

from collections.abc import Collection, Iterable

from mesosctl.clients import specs
from mesosctl.clients.answers import DeploymentAnswer
from mesosctl.clients.errors import LOCKED_FIX, Locked
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.clients.state import AppState
from mesosctl.errors import RefusedError
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState
from mesosctl.support.app_ids import absolute
from mesosctl.support.frozen import frozen
from mesosctl.support.text import list_some
lazy from mesosctl.apps.inspection.waiting import fetch_app_states


@frozen(kw_only=True)
class RunningDeployment:
    """A deployment in progress, as it is shown to a user whose change would replace it."""

    id: str
    version: str
    """The version that it deploys. This is also the time at which it began."""
    affected: tuple[str, ...]
    """The ids of the apps and pods for which it would end."""
    by: str | None
    """The user who started it, if Marathon still has that record."""


def list_in_progress(marathon: MarathonClient, ids: Collection[str]) -> list[DeploymentAnswer]:
    """Return the deployments that are changing any of these apps and pods."""
    return [deployment for deployment in marathon.deployments() if set(deployment.affected).intersection(ids)]


def list_unfinished_releases(apps: Iterable[AppState]) -> list[Deployment]:
    """Return the deployment that began each release which has neither succeeded nor been undone.

    The deployment itself may be over, or may have been replaced by scaling.
    """
    unfinished = {}
    for app in apps:
        if not (release := app.release) or release.is_move:
            continue
        is_stopped_halfway = (
            release.state == ReleaseState.STOPPED and app.running < app.desired_instances and app.outdated
        )
        if release.state in (ReleaseState.DEPLOYING, ReleaseState.FAILED) or (
            is_stopped_halfway and not app.deployments
        ):
            unfinished[release.id] = Deployment(release.id, release.version)
    return list(unfinished.values())


def describe_setback(app: AppState) -> str:
    """Return what became of the app's latest release if it has failed or was stopped, and otherwise ""."""
    if not (release := app.release) or release.is_move:
        return ""
    subject = f"the release of version {release.version}"
    if release.state == ReleaseState.STOPPED:
        return f"{subject} was stopped before it had replaced all instances" if app.outdated else ""

    outcomes: dict[str, str] = {
        ReleaseState.FAILED: f"was not rolled back ({release.note})" if release.note else "stays in place",
        ReleaseState.ROLLING_BACK: "is being rolled back",
        ReleaseState.ROLLED_BACK: "was rolled back",
    }
    if release.reason and release.state in outcomes:
        return f"{subject} failed, and {outcomes[release.state]}: {release.failed_app} {release.reason}"
    return ""


def explain_lock(marathon: MarathonClient, ids: Collection[str]) -> Locked | None:
    """Return the refusal of a change that the deployments `ids` block, or None if they have ended."""
    blocking = [deployment for deployment in marathon.deployments() if deployment.id in ids]
    for deployment in blocking:
        if deployment.is_move:
            return Locked(
                f"a drain is moving {', '.join(deployment.affected)}, with the deployment {deployment.id}",
                fix="let the drain finish, or cancel it with `mesosctl undrain HOST`; `mesosctl nodes` shows the host",
            )

    listed = ", ".join(f"{lock.id} (it changes {list_some(lock.affected, 'apps')})" for lock in blocking)
    return Locked(f"an earlier deployment is still in progress: {listed}", fix=LOCKED_FIX) if blocking else None


def find_by_name(marathon: MarathonClient, name: str) -> DeploymentAnswer | None:
    """Return the deployment that `name` refers to, or None.

    `name` is the id of a deployment, or the id of an app or pod that a deployment is changing.
    """
    matches = (
        running for running in marathon.deployments() if name == running.id or absolute(name) in running.affected
    )
    return next(matches, None)


def describe_running(
    marathon: MarathonClient, ids: Collection[str], forced: Collection[str]
) -> tuple[RunningDeployment, ...]:
    """Return a description of each deployment in progress whose id is in `ids`.

    `forced` has the apps and pods whose change overrides these deployments.
    """
    if not ids:
        return ()
    return tuple(
        RunningDeployment(
            id=deployment.id,
            version=deployment.version,
            affected=_list_overridden(marathon, deployment, forced),
            by=_find_author(marathon, deployment),
        )
        for deployment in marathon.deployments()
        if deployment.id in ids
    )


def are_locked_only_by_first_start(marathon: MarathonClient, ids: Collection[str], *, among: Collection[str]) -> bool:
    """Return whether the apps and pods `ids` are locked, and the only locks come from attempts to start them.

    An example is a new app that never comes up, so that its first deployment never ends. `app destroy` overrides such a
    lock without `--force`. `among` has the ids of everything that is being destroyed, and includes `ids`.

    Each locking deployment must meet two conditions. First, the deployment affects nothing outside `among`. Second,
    every affected app either was created by that deployment, or has no instances.
    """
    locking = list_in_progress(marathon, ids)
    if not locking or not all(set(deployment.affected) <= set(among) for deployment in locking):
        return False

    preexisting = [id for deployment in locking for id in deployment.affected if id not in deployment.created]
    return not any(state.instances for state in fetch_app_states(marathon, preexisting).values())


def refuse_rollback_that_loses_volumes(apps: Iterable[AppState]) -> None:
    """Raise RefusedError if any of these apps and pods, which a cancellation would destroy, has persistent volumes."""
    for app in apps:
        if specs.has_volumes(app.spec):
            raise RefusedError(
                f"rolling back would destroy {app.id} and release its persistent volumes",
                fix=f"suspend it (mesosctl app scale {app.id} 0 --force), end the deployment as it is (--keep), "
                f"or destroy it (mesosctl app destroy {app.id})",
            )


def _list_overridden(
    marathon: MarathonClient, deployment: DeploymentAnswer, forced: Collection[str]
) -> tuple[str, ...]:
    """Return the apps and pods whose part of a deployment a forced change ends. The releases of others go on."""
    if set(forced).isdisjoint(deployment.affected):  # the change is that of a whole group
        return deployment.affected
    others = fetch_app_states(marathon, [id for id in deployment.affected if id not in forced])
    continuing = {id for id, app in others.items() if app.release and app.release.deployment == deployment.id}
    return tuple(id for id in deployment.affected if id not in continuing)


def _find_author(marathon: MarathonClient, deployment: DeploymentAnswer) -> str | None:
    """Return the user who started a deployment, from the history of its first app, or None if that is unknown."""
    if not deployment.affected:
        return None
    events = (event.answer for event in marathon.history(deployment.affected[0]))
    return next((event.by for event in events if event.deployment == deployment.id), None)
