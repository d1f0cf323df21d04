"""The keys of labels that carry information for which Mesos' messages have no field.

Marathon exchanges these labels with mesosctl's own agents and executors. Other executors and frameworks ignore them.
"""

from __future__ import annotations

from mesosctl.runtime.protocol.basics import Labels

CHECK_HOST = "mesosctl.health-check.host"
"""On a task: the host name that its HTTP health check sends."""
CHECK_REPORTS_EARLY = "mesosctl.health-check.reports-early"
"""On a task: health checks that fail during the grace period are reported too. These status updates have a message, but
no `healthy` field. A success has a message if it is only a redirect.
"""
CHECK_STARTS_EARLY = "mesosctl.health-check.starts-early"
"""On a task: its health check is already tried during the initial delay. Failures in that time are ignored."""
STOPS_PARENTS_FIRST = "mesosctl.stops-parents-first"
"""On a task: its processes get SIGTERM in the order of `process/stop_order.py`, and not all at once."""
KILLED_AFTER = "mesosctl.killed-after"
"""On the last status of a task that had to be killed because it did not stop in time: its grace period, in seconds."""
HOST_SHUTDOWN = "mesosctl.host-shutdown"
"""On the statuses of a task that its agent stops, or does not start, because the host shuts down."""


def label_value(labels: Labels | None, key: str) -> str | None:
    return next((label.value for label in labels.labels if label.key == key), None) if labels else None
