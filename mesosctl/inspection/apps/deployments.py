"""Deployments in progress: what they lock, and what cancelling one would do."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from mesosctl.clients import specs
from mesosctl.clients.errors import LOCKED_FIX, Locked
from mesosctl.clients.marathon import MarathonClient, absolute
from mesosctl.errors import RefusedError
from mesosctl.frozen import frozen
from mesosctl.inspection.apps.wait import look

Json = dict[str, Any]


@frozen()
class InProgress:
    id: str
    version: str
    affected: tuple[str, ...]
    """The apps and pods that it changes."""
    created: tuple[str, ...]
    """Those of them that did not exist before."""


def in_progress(marathon: MarathonClient, ids: Collection[str]) -> list[InProgress]:
    """The deployments that change one of these apps and pods."""
    return [each for each in map(_in_progress, marathon.deployments()) if set(each.affected).intersection(ids)]


def named(marathon: MarathonClient, name: str) -> InProgress | None:
    """The deployment with this id, or the one of this app or pod. Raises NotFound if the name means nothing."""
    for each in map(_in_progress, marathon.deployments()):
        if name == each.id or absolute(name) in each.affected:
            return each
    specs.current(marathon, absolute(name))
    return None


def refuse_locked(marathon: MarathonClient, ids: Collection[str]) -> None:
    """Raises Locked if a deployment changes one of these apps and pods."""
    if locking := in_progress(marathon, ids):
        locked = [id for each in locking for id in each.affected if id in ids]
        verb = "is" if len(locked) == 1 else "are"
        deployments = ", ".join(each.id for each in locking)
        raise Locked(f"{', '.join(locked)} {verb} still being deployed (deployment {deployments})", fix=LOCKED_FIX)


def never_started(marathon: MarathonClient, ids: Collection[str], *, among: Collection[str]) -> bool:
    """Whether these apps and pods are locked only by attempts to start them, which concern none but `among`."""
    locking = in_progress(marathon, ids)
    if not locking or not all(set(each.affected) <= set(among) for each in locking):
        return False
    changed = [id for each in locking for id in each.affected if id not in each.created]
    return not changed or not any(state.instances for state in look(marathon, changed).values())


def refuse_release_of_volumes(marathon: MarathonClient, deployment: InProgress) -> None:
    """Raises RefusedError if undoing the deployment would destroy an app or a pod with persistent volumes."""
    for id in deployment.created:
        if specs.has_volumes(specs.current(marathon, id)):
            raise RefusedError(
                f"rolling back would destroy {id} and release its persistent volumes",
                fix=f"suspend it (mesosctl app scale {id} 0 --force), end the deployment as it is (--keep), "
                f"or destroy it (mesosctl app destroy {id})",
            )


def _in_progress(deployment: Json) -> InProgress:
    steps = (step.get("actions") or () for step in deployment.get("steps") or ())
    starts = (action for step in steps for action in step if str(action.get("action")).startswith("Start"))
    return InProgress(
        id=str(deployment.get("id")),
        version=str(deployment.get("version", "")),
        affected=(*(deployment.get("affectedApps") or ()), *(deployment.get("affectedPods") or ())),
        created=tuple(str(action.get("app") or action.get("pod")) for action in starts),
    )
