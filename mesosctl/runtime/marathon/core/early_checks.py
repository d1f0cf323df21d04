"""Lets the health check of a restarted task pass early, to shorten the outage after a hold.

A *hold* keeps an instance stopped for a while, for example during a backup of its volumes. When the instance starts
again, it gets no requests until its health check has passed. By default an agent waits 15 seconds before the first
check, although most databases are back much sooner. So Marathon gives the task a label that asks for earlier checks. An
app that sets a delay other than the default keeps that delay.
"""

from __future__ import annotations

from msgspec.structs import replace

from mesosctl.runtime.protocol.basics import Label, Labels
from mesosctl.runtime.protocol.tasks import TaskInfo
from mesosctl.runtime.task_labels import CHECK_STARTS_EARLY
from mesosctl.shared.marathon_model.app import AppHealthCheck

_DEFAULT_DELAY = AppHealthCheck().delaySeconds
"""The default delay before the first health check, which is the same for apps and pods."""


def ask_for_early_check(task: TaskInfo) -> TaskInfo:
    """Return the task with the label that lets its health check pass during the default delay."""
    if task.health_check is None or task.health_check.delay_seconds != _DEFAULT_DELAY:
        return task
    existing_labels = task.labels.labels if task.labels else ()
    return replace(task, labels=Labels((*existing_labels, Label(CHECK_STARTS_EARLY, "true"))))
