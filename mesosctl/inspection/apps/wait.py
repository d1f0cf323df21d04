"""Waits for deployments, and reports their progress until they succeed or fail."""

from __future__ import annotations

import posixpath
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from mesosctl.clients.errors import NotFound, Unavailable
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.clients.state import EMBED, AppState, TaskFailure, pod_state, states
from mesosctl.errors import MesosctlError
from mesosctl.transport import TransportError

EVERY = 0.5
"""Seconds between two requests for the state."""
GRACE = 10.0
"""Seconds that instances must keep running after their deployment is done: one that has just failed is restarted."""


@dataclass(frozen=True, slots=True)
class Picture:
    """The state of a deployment at one moment."""

    apps: Mapping[str, AppState]
    """The apps and pods that exist."""
    step: int = 0
    steps: int = 0
    """The deployment's current step, or 0 if it is complete or none is followed."""
    actions: tuple[str, ...] = ()
    """The current actions, such as `ScaleApplication /web`."""
    begun: str = ""
    """The deployment's version, which is its time: earlier failures do not count."""
    trouble: str = ""
    """Why Marathon does not answer; the rest is the last known state then."""

    def failure(self, app: AppState) -> TaskFailure | None:
        """The last failure of an app since the deployment began; without a deployment, one that it still has."""
        if not self.begun and app.diagnosis and not app.crash_loop:
            return None
        return app.failure if app.failure and app.failure.at >= self.begun else None

    def crashes(self, app: AppState) -> str:
        """How the app has been failing since the deployment began, "" if it has not."""
        if not (failure := self.failure(app)):
            return ""
        if app.diagnosis and app.diagnosis.status == "failing":
            return app.diagnosis.message
        return f"failed: {failure}"

    def obstacle(self, app: AppState) -> str:
        """Why an instance cannot be placed, or is unhealthy; "" if there is no such instance."""
        if app.diagnosis:
            return app.cause if app.status in ("waiting", "unhealthy") else ""
        return str(app.waiting) if app.waiting and not app.waiting.delay else ""


class DeploymentError(MesosctlError):
    """The deployment failed or did not finish."""


class Replaced(DeploymentError):
    """Another change has taken the place of the deployment."""


def look(
    marathon: MarathonClient, ids: Collection[str], deployments: Sequence[dict[str, Any]] | None = None
) -> dict[str, AppState]:
    """The state of the apps and pods with these ids, without those that do not exist."""
    if not ids:
        return {}
    apps = marathon.apps(id=posixpath.commonpath(list(ids)), embed=(*EMBED, "readiness"))
    queue = marathon.queue()
    found = states(apps, queue)
    for id in set(ids) - set(found):
        with suppress(NotFound):
            status = marathon.pod(id)
            deployments = marathon.deployments() if deployments is None else deployments
            found[id] = pod_state(status, queue, deployments)
    return {id: found[id] for id in ids if id in found}


def follow(
    marathon: MarathonClient,
    ids: Collection[str],
    deployments: Sequence[Deployment],
    *,
    timeout: float,
    gone: bool = False,
    steady: float = 0.0,
    without: Collection[str] = (),
    clock: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], None] = time.sleep,
) -> Iterator[Picture]:
    """Yield the state of apps and pods until they are deployed (`gone`: until they do not exist any more).

    Without deployments, wait until they are ready and in no deployment. The same tasks must then stay ready for
    `steady` seconds, and none of them may be in `without`. If Marathon does not answer, it is asked again. Raises
    MarathonError, DeploymentError after `timeout` seconds, and Replaced.
    """
    watch = _Watch(marathon, ids, deployments, gone)
    end = clock() + timeout
    over_since: float | None = None
    ready: tuple[set[str], float] | None = None
    while True:
        picture = watch.look()
        yield picture
        is_over = not picture.trouble and not watch.going_on
        if is_over:
            watch.check(picture)
        tasks = {task for app in picture.apps.values() for each in app.instances for task in each.tasks}
        if is_over and watch.reached(picture) and tasks.isdisjoint(without):
            ready = ready if ready and ready[0] == tasks else (tasks, clock())
            is_crashing = any(app.crash_loop for app in picture.apps.values())
            if not steady or (not is_crashing and (clock() - ready[1] >= steady or clock() >= end)):
                return
            over_since = None
        elif is_over:
            ready, over_since = None, clock() if over_since is None else over_since
            if deployments and clock() - over_since > GRACE:
                raise DeploymentError(f"{_named(deployments)} has ended, but {_state(picture, ids, gone)}")
        else:
            ready = over_since = None
        if clock() >= end:
            raise _late(picture, ids, deployments if watch.going_on else (), timeout, gone)
        sleep(EVERY)


class _Watch:
    def __init__(
        self, marathon: MarathonClient, ids: Collection[str], deployments: Sequence[Deployment], gone: bool
    ) -> None:
        self._marathon = marathon
        self._ids = ids
        self._deployments = deployments
        self._gone = gone
        self._versions: dict[str, str] | None = None
        self._last = Picture({}, begun=min((each.version for each in deployments), default=""))
        self.going_on = True
        """Whether a relevant deployment was still in progress."""

    def look(self) -> Picture:
        try:
            # Deployments first: the apps are then at least as far as these have brought them.
            current = self._marathon.deployments()
            apps = look(self._marathon, self._ids, current)
        except (TransportError, Unavailable) as error:
            return replace(self._last, actions=(), trouble=error.what)
        if self._versions is None:
            self._versions = {id: app.version for id, app in apps.items()}
        if not self._deployments:
            self.going_on = any(app.deployments for app in apps.values())
            self._last = Picture(apps)
            return self._last
        own_ids = {each.id for each in self._deployments}
        own = [each for each in current if each.get("id") in own_ids]
        self.going_on = bool(own)
        current_actions = (action for each in own for action in each.get("currentActions") or ())
        actions = tuple(f"{each.get('action')} {each.get('app') or each.get('pod')}" for each in current_actions)
        step, steps = (sum(int(each.get(name) or 0) for each in own) for name in ("currentStep", "totalSteps"))
        self._last = Picture(apps, step, steps, actions, self._last.begun)
        return self._last

    def check(self, picture: Picture) -> None:
        """Raises Replaced."""
        if not self._deployments or self._gone:
            return
        for id, version in (self._versions or {}).items():
            if id not in picture.apps:
                raise Replaced(f"{id} has been destroyed")
            if picture.apps[id].version != version:
                raise Replaced(f"another change of {id} replaced {_named(self._deployments)}")

    def reached(self, picture: Picture) -> bool:
        if self._gone:
            return not picture.apps
        return all(id in picture.apps and picture.apps[id].ready for id in self._ids)


def _named(deployments: Sequence[Deployment]) -> str:
    return f"the deployment {', '.join(each.id for each in deployments)}"


def _state(picture: Picture, ids: Collection[str], gone: bool) -> str:
    """The apps that are not in the expected state, with reasons."""
    if gone:
        return ", ".join(f"{id} still exists: {app.summary}" for id, app in picture.apps.items())
    lines = []
    for id in ids:
        app = picture.apps.get(id)
        if app is None:
            lines.append(f"{id} does not exist")
        elif not app.ready or app.crash_loop:
            lines.append(f"{id} has {app.summary}")
            if obstacle := picture.obstacle(app):
                lines.append(f"  {obstacle}" if app.status == "unhealthy" else f"  an instance is waiting: {obstacle}")
            if crashes := picture.crashes(app):
                lines.append(f"  {crashes}")
    return "\n  ".join(lines) or "the deployment is not complete"


def _late(
    picture: Picture, ids: Collection[str], deployments: Sequence[Deployment], timeout: float, gone: bool
) -> DeploymentError:
    what = f"timed out after {timeout:g} s: {_state(picture, ids, gone)}"
    if picture.trouble:
        what = f"timed out after {timeout:g} s: Marathon is not responding ({picture.trouble})"
    continues = f"{_named(deployments)} continues; " if deployments else ""
    first = next(iter(ids), "")
    return DeploymentError(what, fix=f"{continues}see: mesosctl app show {first}, or mesosctl app logs {first}")
