"""Deployments in progress: what they lock, and what cancelling one would do."""

from __future__ import annotations

from collections.abc import Collection

from mesosctl.clients import specs
from mesosctl.clients.answers import DeploymentAnswer
from mesosctl.clients.marathon import MarathonClient, absolute
from mesosctl.errors import RefusedError
from mesosctl.inspection.apps.waiting import look
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class RunningDeployment:
    """A deployment in progress, as far as someone who replaces it should know it."""

    id: str
    version: str
    """Also the time at which it began."""
    affected: tuple[str, ...]
    by: str | None
    """The login that began it, if Marathon remembers."""


def in_progress(marathon: MarathonClient, ids: Collection[str]) -> list[DeploymentAnswer]:
    """The deployments that change one of these apps and pods."""
    return [deployment for deployment in marathon.deployments() if set(deployment.affected).intersection(ids)]


def named(marathon: MarathonClient, name: str) -> DeploymentAnswer | None:
    """The deployment with this id, or the one of this app or pod."""
    matches = (
        running for running in marathon.deployments() if name == running.id or absolute(name) in running.affected
    )
    return next(matches, None)


def described(marathon: MarathonClient, ids: Collection[str]) -> tuple[RunningDeployment, ...]:
    """Those of the deployments with these ids that are still in progress."""
    return tuple(
        RunningDeployment(
            id=deployment.id, version=deployment.version, affected=deployment.affected, by=_author(marathon, deployment)
        )
        for deployment in (marathon.deployments() if ids else ())
        if deployment.id in ids
    )


def never_started(marathon: MarathonClient, ids: Collection[str], *, among: Collection[str]) -> bool:
    """Whether these apps and pods are locked only by attempts to start them, which concern none but `among`."""
    locking = in_progress(marathon, ids)
    if not locking or not all(set(deployment.affected) <= set(among) for deployment in locking):
        return False
    changed = [id for deployment in locking for id in deployment.affected if id not in deployment.created]
    return not any(state.instances for state in look(marathon, changed).values())


def refuse_release_of_volumes(marathon: MarathonClient, deployment: DeploymentAnswer) -> None:
    """Raises RefusedError if undoing the deployment would destroy an app or a pod with persistent volumes."""
    for id in deployment.created:
        if specs.has_volumes(specs.current(marathon, id)):
            raise RefusedError(
                f"rolling back would destroy {id} and release its persistent volumes",
                fix=f"suspend it (mesosctl app scale {id} 0 --force), end the deployment as it is (--keep), "
                f"or destroy it (mesosctl app destroy {id})",
            )


def _author(marathon: MarathonClient, deployment: DeploymentAnswer) -> str | None:
    events = (event.answer for id in deployment.affected[:1] for event in marathon.history(id))
    return next((event.by for event in events if event.deployment == deployment.id), None)
