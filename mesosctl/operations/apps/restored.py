"""Waits after a restore until the apps run again, and says which of them find no place."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.waiting import look
from mesosctl.support.text import SHOWN, plural
from mesosctl.transport import TransportError

APPS_SECONDS = 600
"""How long the apps may take to run again: their images may have to be pulled."""
DECLINED_SECONDS = 60
"""How long to wait once Marathon declines every offer for the rest. Agents may still be registering."""
SETTLED_SECONDS = 5
"""How long all tasks must run: a Marathon that has just started has not asked the master yet."""


def await_tasks(
    marathon: MarathonClient,
    wanted: Mapping[str, int],
    tell: Callable[[str], None],
    clock: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], None] = time.sleep,
    *,
    drained: Mapping[str, Sequence[str]] | None = None,
) -> None:
    """Return once each app has as many running tasks as `wanted`. Raises MesosctlError if some do not come.

    `drained` has, by app, the host of each instance whose agent is drained. One that finds no other place is left out.
    """
    drained = drained or {}
    total, runs = sum(wanted.values()), -1
    begin = changed = clock()
    behind: list[AppState] = []
    while True:
        with suppress(TransportError, Unavailable):
            apps = look(marathon, wanted)
            now = sum(min(wanted[id], _running(app)) for id, app in apps.items())
            missing = {id: wanted[id] - _running(app) for id, app in apps.items() if _running(app) < wanted[id]}
            excused = {
                id: count
                for id, count in missing.items()
                if count <= len(drained.get(id, ())) and _has_no_place(apps[id])
            }
            behind = [apps[id] for id in missing if id not in excused]
            if now != runs:
                runs, changed = now, clock()
                tell(f"{runs} of {plural(total, 'task')} running" if total else "no tasks to wait for")
            if runs + sum(excused.values()) == total and clock() - changed >= SETTLED_SECONDS:
                for id in excused:
                    for host in sorted(set(drained[id])):
                        tell(f"{id} waits for {host}, which is drained. To start it: mesosctl undrain {host}")
                return
        is_declined = bool(behind) and all(map(_is_declined, behind))
        if clock() - begin > APPS_SECONDS or (is_declined and clock() - changed > DECLINED_SECONDS):
            lines = [f"  {app.id}: {app.waiting or app.failure or app.summary}" for app in behind[:SHOWN]]
            raise MesosctlError(
                "\n".join([f"everything is restored, but only {max(runs, 0)} of {total} tasks are running", *lines]),
                fix="Marathon keeps trying. mesosctl app list shows the apps, and mesosctl app update changes one",
            )
        sleep(1)


def _is_declined(app: AppState) -> bool:
    return bool(app.waiting and app.waiting.reasons and not app.staged)


def _has_no_place(app: AppState) -> bool:
    """If all agents are drained, there are no offers to decline."""
    return _is_declined(app) or bool(app.waiting and not app.waiting.offers and not app.waiting.delay)


def _running(app: AppState) -> int:
    """Tasks of a previous configuration count too: the backup may be from the middle of a deployment."""
    return sum(instance.state == "TASK_RUNNING" for instance in app.instances)
