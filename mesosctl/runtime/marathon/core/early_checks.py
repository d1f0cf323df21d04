"""Shortens the outage of an instance that starts again after a hold, as for a backup.

It gets no requests until its health check has passed, and an agent waits 15 seconds before the first attempt unless
the app says otherwise. Most databases are back much sooner. An app that sets another delay keeps it.
"""

from __future__ import annotations

from msgspec.structs import replace

from mesosctl.runtime.protocol.basics import Label, Labels
from mesosctl.runtime.protocol.tasks import TaskInfo
from mesosctl.runtime.task_labels import CHECK_STARTS_EARLY
from mesosctl.shared.marathon_model.app import AppHealthCheck

_DEFAULT_DELAY = AppHealthCheck().delaySeconds
"""Pods have the same."""


def ask_for_early_check(task: TaskInfo) -> TaskInfo:
    """Return the task with the label that lets its health check pass during the default delay."""
    if task.health_check is None or task.health_check.delay_seconds != _DEFAULT_DELAY:
        return task
    others = task.labels.labels if task.labels else ()
    return replace(task, labels=Labels((*others, Label(CHECK_STARTS_EARLY, "true"))))
