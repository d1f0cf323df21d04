"""Builds the ExecutorInfo for a task that has only a command, as Apache Mesos does.

The agent runs each such task with its own instance of the built-in "command executor". The web UI and `/state` show
that executor's name, for example `Command Executor (Task: a) (Command: sh -c 'sleep 1000')`.
"""

from __future__ import annotations

import sys

from mesosctl.runtime.protocol.basics import ExecutorID, FrameworkID
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo

EXECUTOR_MODULE = "mesosctl.runtime.executor"
OVERHEAD = {"cpus": 0.1, "mem": 32.0}
"""The resources of the command executor itself. `mem` in MB."""
_MAX_COMMAND_LENGTH = 15
"""In the name of an executor, the command is truncated to this length."""


def make_command_executor(framework_id: FrameworkID, task: TaskInfo) -> ExecutorInfo:
    """Return the ExecutorInfo for a task that has a command and no executor. The executor gets the task's id."""
    # All resources of a task are allocated to one role. The executor's resources must have the same role.
    allocation = next((resource.allocation_info for resource in task.resources), None)
    command = task.command or CommandInfo()

    return ExecutorInfo(
        executor_id=ExecutorID(task.task_id.value),
        framework_id=framework_id,
        command=CommandInfo(
            shell=False,
            value=sys.executable,
            arguments=(sys.executable, "-P", "-m", EXECUTOR_MODULE),
            user=command.user,
            environment=command.environment,
            uris=command.uris,
        ),
        container=task.container,
        resources=tuple(
            Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(amount), allocation_info=allocation)
            for name, amount in OVERHEAD.items()
        ),
        name=f"Command Executor (Task: {task.task_id.value}) (Command: {_describe_command(command)})",
        source=task.task_id.value,
    )


def _describe_command(command: CommandInfo) -> str:
    if command.shell:
        return f"sh -c '{_truncate(command.value)}'" if command.value is not None else "NO COMMAND"
    if command.value is None:
        return "NO EXECUTABLE"
    return f"[{_truncate(', '.join([command.value, *command.arguments]))}]"


def _truncate(text: str) -> str:
    return text if len(text) <= _MAX_COMMAND_LENGTH else text[: _MAX_COMMAND_LENGTH - 3] + "..."
