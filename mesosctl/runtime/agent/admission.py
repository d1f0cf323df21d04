"""Decides whether the agent rejects the tasks that the master has sent to it.

The agent rejects a task if it cannot run the task exactly as requested. `core.py` calls these checks before it launches
anything. A rejection is a pair: the terminal state that the tasks get, and an `Ending`. An `Ending` holds the reason
and the message for the tasks' final status update.
"""

from __future__ import annotations

from collections.abc import Iterable

from mesosctl.runtime.agent.checkpoint import is_file_name
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, ExecutorState, FrameworkRecord, UnusableVolume
from mesosctl.runtime.agent.volumes import is_volume, persistence_id, volume_key
from mesosctl.runtime.authorization import Permit, users_of_task
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.task_fields import describe_unsupported_field, place_of
from mesosctl.shared.acls import Acls


def explain_unsupported_executor(executor: ExecutorInfo) -> str | None:
    """Return why this agent cannot run an executor, or None if it can. The master makes these checks too."""
    if not is_file_name(executor.executor_id.value):
        return f"'{executor.executor_id.value}' cannot be used as a directory name"
    return describe_unsupported_field(executor.container, place_of(executor.container), "container")


def reject_if_volume_unusable(
    resources: Iterable[Resource], set_aside: Iterable[UnusableVolume]
) -> tuple[TaskState, Ending] | None:
    """Return a rejection if the resources include one of the persistent volumes in `set_aside`, or None.

    `set_aside` lists the volumes that the agent has found to be unusable.
    """
    needed = {volume_key(resource) for resource in resources if is_volume(resource)}
    for unusable in set_aside:
        if volume_key(unusable.volume) in needed:
            message = f"The persistent volume '{persistence_id(unusable.volume)}' is set aside: {unusable.reason}"
            return TaskState.TASK_FAILED, Ending(TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED, message)
    return None


def reject_if_unauthorized(
    framework: FrameworkInfo, tasks: tuple[TaskInfo, ...], acls: Acls | None, *, group: bool
) -> tuple[TaskState, Ending] | None:
    """Return a rejection if the ACLs forbid the framework to run one of the tasks as that task's Unix user.

    Returns None if all tasks are allowed. `group` says whether the tasks were launched as a task group.
    """
    permit = Permit(acls, framework.principal)
    users = (user for task in tasks for user in users_of_task(task, framework))
    forbidden = next((user for user in users if not permit.allows("run_tasks", user)), None)
    if forbidden is None:
        return None

    reason = TaskStatus.Reason.REASON_TASK_GROUP_UNAUTHORIZED if group else TaskStatus.Reason.REASON_TASK_UNAUTHORIZED
    return TaskState.TASK_ERROR, Ending(reason, f"Not authorized to launch as user '{forbidden}'")


def reject_if_executor_unavailable(
    framework: FrameworkRecord,
    executor: ExecutorRecord | None,
    info: ExecutorInfo,
    *,
    master_expects_running: bool,
) -> tuple[TaskState, Ending] | None:
    """Return a rejection if the tasks' executor is unsupported or has stopped, or the framework is being shut down.

    Returns None if the tasks can run. `info` describes the executor that the tasks ask for. `executor` is the agent's
    record of that executor, or None if the agent has no such executor.

    If the master expects the executor to be running already, the agent must not start a new
    executor, because the master has not accounted for a new executor's resources.
    """
    if problem := explain_unsupported_executor(info):
        return TaskState.TASK_FAILED, Ending(TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED, problem)

    if framework.terminating:
        problem = "Framework is being shut down"
    elif executor and executor.state in (ExecutorState.TERMINATING, ExecutorState.TERMINATED):
        problem = f"Executor {executor.state.name.lower()}"
    elif executor is None and master_expects_running:
        problem = "Executor terminated"
    else:
        return None
    return framework.dropped_state, Ending(TaskStatus.Reason.REASON_EXECUTOR_TERMINATED, problem)
