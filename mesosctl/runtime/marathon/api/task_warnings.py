"""Warns if an app may lose data or unfinished work. The evidence comes from the app's tasks, not from its definition.

There are two warnings:

- An app has persistent volumes, but its Docker image declares a `VOLUME` at a path where none of them is mounted. Such
  a path is called "uncovered".
- Tasks were killed because they did not exit within their grace period.

Marathon's API shows both warnings in an app's overview. A dry run reports only uncovered paths.
"""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.runtime.marathon.core.history import EventKind
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.resident_containers import find_uncovered_volumes
from mesosctl.shared.marathon_model import Pod, RunSpec
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding

_UNCOVERED_EFFECT = "what is written there will be lost at the next restart"
_UNCOVERED_FIX = "if that is data, mount a persistent volume at exactly that path"


def list_task_warnings(marathon: Marathon, spec: RunSpec) -> Iterator[AppWarning]:
    """Yield the warnings for the overview of an app or a pod."""
    for path in find_uncovered_volumes(spec, marathon.instances(spec.id)):
        message = f"no volume covers the image's VOLUME {path}, so {_UNCOVERED_EFFECT}"
        yield AppWarning(code=WarningCode.UNCOVERED_VOLUME, message=message, fix=_UNCOVERED_FIX)
    yield from _warn_of_forced_kills(marathon, spec)


def predict_task_warnings(marathon: Marathon, spec: RunSpec) -> Iterator[Finding]:
    """Yield a dry run's warnings about the paths that the new definition `spec` would leave uncovered."""
    for path in find_uncovered_volumes(spec, marathon.instances(spec.id)):
        message = f"do not cover the image's VOLUME {path}, so {_UNCOVERED_EFFECT}"
        yield Finding(Code.UNCOVERED_VOLUME, spec.id, "/container/volumes", message, _UNCOVERED_FIX)


def _warn_of_forced_kills(marathon: Marathon, spec: RunSpec) -> Iterator[AppWarning]:
    """Yield one warning if tasks have been killed for exceeding their grace period since the app last changed."""
    history = marathon.history.get_history(spec.id)
    # Ignore DEPLOYED events. They only mark the end of a deployment, and are not changes of the definition.
    last_changed_at = max((event.at for event in history.changes if event.kind != EventKind.DEPLOYED), default=0.0)
    kills = [
        event for event in history.incidents if event.kind == EventKind.GRACE_EXCEEDED and event.at >= last_changed_at
    ]

    if kills:
        # One event can stand for several kills. Its message begins with "instance on HOST did not stop".
        kill_count = sum(event.count for event in kills)
        message = f"an {kills[-1].message}" + (f" ({kill_count} instances in all)" if kill_count > 1 else "")
        field = "lifecycle.killGracePeriodSeconds" if isinstance(spec, Pod) else "taskKillGracePeriodSeconds"
        fix = (
            f"it may have lost work. Make the program exit on SIGTERM, or raise {field}. That time must also cover "
            "the longest request, because it replaces the wait for open requests"
        )
        if not isinstance(spec, Pod) and spec.container and spec.container.type == "DOCKER":
            fix += ". If it needs another signal, as PostgreSQL needs SIGINT, set Docker's parameter stop-signal"
        yield AppWarning(code=WarningCode.GRACE_EXCEEDED, message=message, fix=fix)
