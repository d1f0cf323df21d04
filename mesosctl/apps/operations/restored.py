"""Waits until the apps run again after a cluster has been restored from a backup, and reports those that do not.

This is the last step of `mesosctl restore` (`operations/recovery/restore.py`).
"""

import time
from collections.abc import Callable, Collection, Mapping, Sequence

from mesosctl.apps.inspection.waiting import fetch_app_states
from mesosctl.clients.errors import Unavailable
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.support.refused_logins import suppress_unless_refused
from mesosctl.support.text import MAX_LISTED_NAMES, plural
from mesosctl.transport import TransportError

APPS_SECONDS = 600
"""How long the apps may take to run again. The limit is generous because their images may have to be pulled."""
DECLINED_SECONDS = 60
"""How long to keep waiting without progress when Marathon cannot start any of the missing tasks.

Giving up at once would be too early, because more agents may still be registering.
"""
SETTLED_SECONDS = 5
"""How long the number of running tasks must stay the same before it is believed.

A Marathon that has just started reports the tasks from the backup as running, until it has asked the master about them.
"""


def await_tasks(
    marathon: MarathonClient,
    expected: Mapping[str, int],
    on_progress: Callable[[str], None],
    clock: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], None] = time.sleep,
    *,
    defined: Collection[str],
    drained: Mapping[str, Sequence[str]],
) -> None:
    """Poll Marathon until each app has its expected number of running tasks.

    `expected` has the backup's number of tasks by app id. A deployment in the backup continues, and may end some of
    them. So the tasks that no definition asks for are not waited for. `defined` has the ids of the backup's apps and
    pods: if Marathon lacks one of them, its tasks are missing.

    Some instances were on agents that are now drained, and so accept no tasks. `drained` lists the host of each such
    instance, by app id. If such an instance fits on no other agent, it is reported but not waited for.

    Raises MesosctlError if tasks are still missing after `APPS_SECONDS`, or sooner if Marathon keeps declining all
    offers for them or lacks their apps.
    """
    total = sum(expected.values())
    running = -1  # so that the first poll always reports progress
    started_at = changed_at = clock()
    incomplete_apps: list[AppState] = []
    absent: dict[str, int] = {}

    while True:
        with suppress_unless_refused(TransportError, Unavailable):
            apps = fetch_app_states(marathon, expected)
            wanted = {id: min(expected[id], app.desired_instances) for id, app in apps.items()}
            absent = {id: count for id, count in expected.items() if id in defined and id not in apps}
            total = sum((wanted | absent).values())
            running_now = sum(min(wanted[id], _count_running_tasks(app)) for id, app in apps.items())

            # A missing task is "stranded" if it was on a drained agent and fits on no other agent. Do not wait for such
            # tasks.
            stranded_counts: dict[str, int] = {}
            incomplete_apps = []
            for id, app in apps.items():
                missing = wanted[id] - _count_running_tasks(app)
                if missing <= 0:
                    continue
                if missing <= len(drained.get(id, ())) and _has_no_place(app):
                    stranded_counts[id] = missing
                else:
                    incomplete_apps.append(app)

            if running_now != running:
                running, changed_at = running_now, clock()
                on_progress(_describe_progress(running, total, sum(expected.values())))

            is_complete = running + sum(stranded_counts.values()) == total
            if is_complete and clock() - changed_at >= SETTLED_SECONDS:
                for id in stranded_counts:
                    for host in sorted(set(drained[id])):
                        on_progress(f"{id} waits for {host}, which is drained. To start it: mesosctl undrain {host}")
                return

        is_stuck = bool(incomplete_apps or absent) and all(map(_is_declined, incomplete_apps))
        has_timed_out = clock() - started_at > APPS_SECONDS
        if has_timed_out or (is_stuck and clock() - changed_at > DECLINED_SECONDS):
            # Explain the first few apps. `app.waiting` says why Marathon has not launched the app's tasks.
            lines = [
                *(
                    f"  {id}: Marathon does not have it. Unless it was destroyed on purpose, bring it back with "
                    f"`mesosctl restore FILE --app {id}`"
                    for id in absent
                ),
                *(f"  {app.id}: {app.waiting or app.failure or app.summary}" for app in incomplete_apps),
            ][:MAX_LISTED_NAMES]
            raise MesosctlError(
                "\n".join([f"the restore has ended, but only {max(running, 0)} of {total} tasks are running", *lines]),
                fix="Marathon keeps trying to start the apps that it has. mesosctl app list shows them, and "
                "mesosctl app update changes one",
            )
        sleep(1)


def _describe_progress(running: int, wanted: int, saved: int) -> str:
    """Return how many of the wanted tasks run, and why these are fewer than the backup's, if they are."""
    reason = f" (the backup had {saved - wanted} more, which no app asks for)" if saved > wanted else ""
    return (f"{running} of {plural(wanted, 'task')} running" if wanted else "no tasks to wait for") + reason


def _is_declined(app: AppState) -> bool:
    """Return whether Marathon is declining offers for the app, and none of its tasks is being started."""
    return bool(app.waiting and app.waiting.reasons and not app.staged)


def _has_no_place(app: AppState) -> bool:
    """Return whether no agent can run the app's missing tasks.

    Either Marathon declines the offers, or it gets no offers at all, as happens when all agents are drained. The result
    is false for an app that is only backing off after failures (`delay`).
    """
    return _is_declined(app) or bool(app.waiting and not app.waiting.offers and not app.waiting.delay)


def _count_running_tasks(app: AppState) -> int:
    """Return how many of the app's tasks are running.

    Tasks of a previous configuration count too, because the backup may have been made in the middle of a deployment.
    """
    return sum(instance.state == "TASK_RUNNING" for instance in app.instances)
