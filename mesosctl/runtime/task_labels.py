"""Labels by which Marathon and the bundled agents and executors exchange what Mesos' messages have no field for.

Other executors and frameworks ignore them.
"""

from __future__ import annotations

from mesosctl.runtime.protocol.basics import Labels

CHECK_HOST = "mesosctl.health-check.host"
"""On a task: the host name that its HTTP health check sends."""
CHECK_REPORTS_EARLY = "mesosctl.health-check.reports-early"
"""On a task: failures in the grace period are reported too, in updates that have a message but no `healthy`."""
CHECK_STARTS_EARLY = "mesosctl.health-check.starts-early"
"""On a task: its health check is also tried during its delay. Only a success counts then."""
KILLED_AFTER = "mesosctl.killed-after"
"""On the last status of a task that did not stop in time: its grace period, in seconds."""
HOST_SHUTDOWN = "mesosctl.host-shutdown"
"""On the statuses of a task that its agent stops, or does not start, because the host shuts down."""


def label_value(labels: Labels | None, key: str) -> str | None:
    return next((label.value for label in labels.labels if label.key == key), None) if labels else None
