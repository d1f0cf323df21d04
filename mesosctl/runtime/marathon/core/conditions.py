"""Translates the status of a Mesos task into a `Condition`, Marathon's own name for the state of a task.

Most Mesos states have exactly one condition. TASK_LOST is ambiguous, so its reason decides whether the task is
unreachable, was dropped before it ran, or is gone.
"""

from __future__ import annotations

from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.task_labels import HOST_SHUTDOWN, label_value

_Reason = TaskStatus.Reason
_CONDITIONS = {
    TaskState.TASK_STAGING: Condition.STAGING,
    TaskState.TASK_STARTING: Condition.STARTING,
    TaskState.TASK_RUNNING: Condition.RUNNING,
    TaskState.TASK_KILLING: Condition.KILLING,
    TaskState.TASK_FINISHED: Condition.FINISHED,
    TaskState.TASK_FAILED: Condition.FAILED,
    TaskState.TASK_KILLED: Condition.KILLED,
    TaskState.TASK_ERROR: Condition.ERROR,
    TaskState.TASK_DROPPED: Condition.DROPPED,
    TaskState.TASK_UNREACHABLE: Condition.UNREACHABLE,
    TaskState.TASK_GONE: Condition.GONE,
    TaskState.TASK_GONE_BY_OPERATOR: Condition.GONE,
    TaskState.TASK_UNKNOWN: Condition.UNKNOWN,
}
_MAY_STILL_RUN_REASONS = frozenset(
    {
        _Reason.REASON_AGENT_DISCONNECTED,
        _Reason.REASON_AGENT_REMOVED,
        _Reason.REASON_AGENT_UNKNOWN,
        _Reason.REASON_MASTER_DISCONNECTED,
        _Reason.REASON_RECONCILIATION,
    }
)
"""If TASK_LOST has one of these reasons, the agent may still be running the task."""
_NEVER_RAN_REASONS = frozenset({_Reason.REASON_INVALID_OFFERS, _Reason.REASON_RESOURCES_UNKNOWN})
"""If TASK_LOST has one of these reasons, the task was never started."""


def condition_of(status: TaskStatus) -> Condition:
    """Return the condition of a task with this status."""
    if status.state is not TaskState.TASK_LOST:
        return _CONDITIONS[status.state]
    if status.reason in _MAY_STILL_RUN_REASONS:
        return Condition.UNREACHABLE
    return Condition.DROPPED if status.reason in _NEVER_RAN_REASONS else Condition.GONE


def is_host_stopping(status: TaskStatus | None) -> bool:
    """Return whether the task's host was shutting down, in which case the task is not to blame for its status."""
    return status is not None and label_value(status.labels, HOST_SHUTDOWN) is not None
