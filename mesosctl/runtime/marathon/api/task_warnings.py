"""Warns if an app may lose data or unfinished work.

- Its Docker image declares a `VOLUME` at a path where the app mounts nothing. Such a path is called "uncovered".
- Tasks were killed because they did not exit within their grace period. Only an app's overview reports this.
- It has persistent volumes, but only three seconds to stop. Only the dry run of a release reports this.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence

from mesosctl.runtime.marathon.core.grace_periods import has_own_grace_period
from mesosctl.runtime.marathon.core.history import EventKind
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.resident_containers import find_uncovered_volumes
from mesosctl.shared.marathon_model import Pod, RunSpec
from mesosctl.shared.marathon_model.answers.status import AppWarning, WarningCode
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding
from mesosctl.shared.marathon_model.own_labels import DISPOSABLE_VOLUMES

_SNIPPET_BREAK = "\n" + " " * 8
"""Begins a line that users are meant to copy. The commands recognize it by its indentation, and do not wrap it."""


def list_task_warnings(marathon: Marathon, spec: RunSpec) -> Iterator[AppWarning]:
    """Yield the warnings for the overview of an app or a pod."""
    if paths := find_uncovered_volumes(spec, marathon.instances(spec.id)):
        message = f"no volume covers the image's VOLUME {', '.join(paths)}, so its data are lost at the next restart"
        yield AppWarning(code=WarningCode.UNCOVERED_VOLUME, message=message, fix=suggest_volumes(paths))
    yield from _warn_of_forced_kills(marathon, spec)


def warn_of_short_grace(marathon: Marathon, spec: RunSpec) -> Iterator[Finding]:
    """Yield a warning for a release that stops instances with persistent volumes after only three seconds."""
    if spec.resident and marathon.options.volume_grace_period is None and not has_own_grace_period(spec):
        message = "it has a persistent volume, but is killed 3 s after SIGTERM, which may lose its latest writes"
        fix = f"set {_get_grace_field(spec)}: 60, or tasks.volume_grace_period in the inventory"
        yield Finding(Code.SHORT_GRACE, spec.id, "/", message, fix)


def suggest_volumes(paths: Sequence[str]) -> str:
    """Return the advice for uncovered paths, with the lines to add to the definition."""
    volumes = [f"- {{containerPath: {_quote(path)}, mode: RW, persistent: {{size: 1024}}}}" for path in paths]
    label = f"{DISPOSABLE_VOLUMES}: {_quote(','.join(paths))}"
    return (
        f"to keep them, add to container.volumes (size is in MB):{_SNIPPET_BREAK}{_SNIPPET_BREAK.join(volumes)}\n"
        f"    If they are only a cache, add to labels:{_SNIPPET_BREAK}{label}"
    )


def _quote(text: str) -> str:
    """Return the text as a YAML string."""
    return text if re.fullmatch(r"/[\w./-]*", text) else json.dumps(text)


def _get_grace_field(spec: RunSpec) -> str:
    return "lifecycle.killGracePeriodSeconds" if isinstance(spec, Pod) else "taskKillGracePeriodSeconds"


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
        field = _get_grace_field(spec)
        fix = (
            f"it may have lost work. Make the program exit on SIGTERM, or raise {field}. That time must also cover "
            "the longest request, because it replaces the wait for open requests"
        )
        if not isinstance(spec, Pod) and spec.container and spec.container.type == "DOCKER":
            fix += ". If it needs another signal, as PostgreSQL needs SIGINT, set Docker's parameter stop-signal"
        yield AppWarning(code=WarningCode.GRACE_EXCEEDED, message=message, fix=fix)
