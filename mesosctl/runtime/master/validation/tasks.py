"""Validates the tasks and task groups that a framework asks the master to launch on an offer.

A task group is what Marathon calls a pod: several tasks that are launched together under one executor. Each
`validate_…` function returns a message that describes the first problem, or None if there is none. The checks run in
the same order as in Mesos.
"""

from __future__ import annotations

from collections.abc import Sequence

from mesosctl.runtime.master.records import NOTHING, Framework, RegisteredAgent, resources_of
from mesosctl.runtime.master.validation.checks import validate_check, validate_health_check
from mesosctl.runtime.master.validation.frameworks import validate_id
from mesosctl.runtime.protocol.basics import Secret
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo, Environment
from mesosctl.runtime.protocol.resources import Image, Resource, Volume
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo
from mesosctl.runtime.resources import Resources, ResourcesError
from mesosctl.runtime.task_fields import Place, describe_unsupported_field, place_of

_MIN_EXECUTOR_CPUS = 0.01
_MIN_EXECUTOR_MEM_MB = 32.0
_MAX_VARIABLE_BYTES = 128 * 1024 - 2
"""The limit on the combined size of an environment variable's name and value.

Linux does not start a program that has a longer variable. The limit is the kernel's MAX_ARG_STRLEN, minus two bytes for
the `=` and the final NUL.
"""


def validate_task(task: TaskInfo, framework: Framework, agent: RegisteredAgent, offered: Resources) -> str | None:
    """Return what is wrong with a task in a LAUNCH operation, or None.

    The task must have either a command or a custom executor. The task and its executor together must fit into
    `offered`. The caller must already have set the offer's role in the `allocation_info` of the task's resources.
    """
    if problem := _validate_common_fields(task, framework, agent):
        return problem
    has_both_or_neither = (task.executor is None) == (task.command is None)
    if has_both_or_neither:
        return "Task should have at least one (but not both) of CommandInfo or ExecutorInfo present"

    total = resources_of(task.resources)
    executor = task.executor
    if executor is not None:
        if problem := _validate_executor(executor, framework, agent):
            return problem
        if executor.type not in (None, ExecutorInfo.Type.CUSTOM):
            return "'ExecutorInfo.type' must be 'CUSTOM'"
        if executor.command is None:
            return "'ExecutorInfo.command' must be set"
        if resources_of(executor.resources).select_shared():
            return f"Executor resources {resources_of(executor.resources)} should not contain any shared resources"
        total += compute_executor_resources(executor, framework, agent)
    if not offered.contains(total):
        return f"Total resources {total} required by task and its executor is more than available {offered}"

    linux = task.container.linux_info if task.container else None
    if linux and not linux.share_cgroups:
        return "Only tasks in a task group may have 'share_cgroups' set to 'false'"
    # A custom executor decides for itself which fields of a task it supports. For the built-in executor, the supported
    # fields depend on where the task runs, which `place_of` tells: directly on the host, or in Docker.
    return None if executor else describe_unsupported_field(task, place_of(task.container), "TaskInfo")


def validate_task_group(
    tasks: Sequence[TaskInfo], executor: ExecutorInfo, framework: Framework, agent: RegisteredAgent, offered: Resources
) -> str | None:
    """Return what is wrong with the tasks or the executor of a LAUNCH_GROUP operation, or None.

    The caller must have filled in the `executor` field of each task. The tasks and the executor together must fit into
    `offered`.
    """
    for task in tasks:
        if problem := _validate_common_fields(task, framework, agent) or _validate_group_member(task):
            return f"Task '{task.task_id.value}' is invalid: {problem}"

    if problem := _validate_executor(executor, framework, agent):
        return problem
    if executor.type is None:
        return "'ExecutorInfo.type' must be set"
    if executor.type is ExecutorInfo.Type.UNKNOWN:
        return "Unknown executor type"
    if executor.container and executor.container.type is ContainerInfo.Type.DOCKER:
        return "Docker ContainerInfo is not supported on the executor"

    for task in tasks:
        if task.executor != executor:
            return (
                f"The `ExecutorInfo` of task '{task.task_id.value}' is different from"
                f" executor '{executor.executor_id.value}'"
            )
        if executor.type is ExecutorInfo.Type.DEFAULT and (
            problem := describe_unsupported_field(task, Place.POD, "TaskInfo")
        ):
            return f"Task '{task.task_id.value}' is invalid: {problem}"

    if problem := _validate_minimum_resources(executor):
        return problem
    executor_resources = compute_executor_resources(executor, framework, agent)
    total = sum((resources_of(task.resources) for task in tasks), executor_resources)
    if not offered.contains(total):
        return f"Total resources {total} required by task group and its executor are more than available {offered}"
    return None


def compute_executor_resources(executor: ExecutorInfo, framework: Framework, agent: RegisteredAgent) -> Resources:
    """Return the resources that a launch needs for its executor. An executor that is already running needs none."""
    if (framework.id, executor.executor_id.value) in agent.executors:
        return NOTHING
    return resources_of(executor.resources)


def _validate_common_fields(task: TaskInfo, framework: Framework, agent: RegisteredAgent) -> str | None:
    """Run the checks that apply both to a single task and to a member of a task group, and return the first problem."""
    return (
        validate_id(task.task_id.value)
        or _validate_unique_id(task, framework)
        or _validate_agent_id(task, agent)
        or _validate_durations(task)
        or _add_prefix("Task uses invalid check: ", validate_check(task.check) if task.check else None)
        or _add_prefix(
            "Task uses invalid health check: ", validate_health_check(task.health_check) if task.health_check else None
        )
        or (_validate_resources(task.resources, "Task") if task.resources else "Task uses no resources")
        or _add_prefix("Task's `CommandInfo` is invalid: ", _validate_command(task.command))
        or _add_prefix("Task's `ContainerInfo` is invalid: ", _validate_container(task.container))
        or _validate_limits(task)
    )


def _add_prefix(prefix: str, problem: str | None) -> str | None:
    return f"{prefix}{problem}" if problem else None


def _validate_unique_id(task: TaskInfo, framework: Framework) -> str | None:
    if task.task_id.value in framework.tasks:
        return f"Task has duplicate ID: {task.task_id.value}"
    if task.task_id.value in framework.unreachable:
        return f"Task reuses the ID of an unreachable task: {task.task_id.value}"
    return None


def _validate_agent_id(task: TaskInfo, agent: RegisteredAgent) -> str | None:
    if task.agent_id.value == agent.id:
        return None
    return f"Task uses invalid agent {task.agent_id.value} while agent {agent.id} is expected"


def _validate_durations(task: TaskInfo) -> str | None:
    grace = task.kill_policy.grace_period if task.kill_policy else None
    if grace and grace.nanoseconds < 0:
        return "Task's 'kill_policy.grace_period' must be non-negative"
    if task.max_completion_time and task.max_completion_time.nanoseconds < 0:
        return "Task's `max_completion_time` must be non-negative"
    return None


def _validate_resources(resources: tuple[Resource, ...], owner: str) -> str | None:
    """Require valid resources that are all allocated to one role.

    No resource name, such as `cpus`, may appear both as revocable and as non-revocable. `owner` is "Task" or "Executor"
    for the messages.
    """
    try:
        resources_of(resources)
    except ResourcesError as error:
        return f"{owner} uses invalid resources: Invalid resources: {error}"

    roles = {resource.allocation_info.role if resource.allocation_info else None for resource in resources}
    if len(roles) > 1:
        first, second, *_ = sorted(str(role) for role in roles)
        return (
            f"Invalid {owner.lower()} resources: The resources have multiple allocation roles"
            f" ('{second}' and '{first}') but only one allocation role is allowed"
        )

    revocable = {resource.name for resource in resources if resource.revocable is not None}
    non_revocable = {resource.name for resource in resources if resource.revocable is None}
    if mixed := revocable & non_revocable:
        name = min(mixed)
        return (
            f"{owner} mixes revocable and non-revocable resources:"
            f" Cannot use both revocable and non-revocable '{name}' at the same time"
        )
    return None


def _validate_command(command: CommandInfo | None) -> str | None:
    """Validate the environment variables of a command.

    A variable of the type SECRET must have a secret and no value. Any other variable must have a value and no secret.
    """
    variables = command.environment.variables if command and command.environment else ()
    for variable in variables:
        if variable.type is Environment.Variable.Type.UNKNOWN:
            return f"Environment variable '{variable.name}' of type 'UNKNOWN' is not allowed"

        required, forbidden = (
            ("secret", "value") if variable.type is Environment.Variable.Type.SECRET else ("value", "secret")
        )
        if getattr(variable, required) is None:
            return f"Environment variable '{variable.name}' of type '{variable.type}' must have a {required} set"
        if getattr(variable, forbidden) is not None:
            return f"Environment variable '{variable.name}' of type '{variable.type}' must not have a {forbidden} set"

        if problem := _validate_variable(variable):
            return f"Environment variable {variable.name[:100]!r} {problem}"
    return None


def _validate_variable(variable: Environment.Variable) -> str | None:
    """Return why Linux could not start a program with this environment variable, or None.

    The result completes a sentence that begins with the variable's name. The result never contains the value, which may
    be a secret.
    """
    if not variable.name or "=" in variable.name or "\0" in variable.name:
        return "has a name that is empty or contains '=' or a NUL character"

    if variable.secret is None:
        value = (variable.value or "").encode()
    elif variable.secret.value is None:
        return _validate_secret(variable.secret)
    else:
        value = variable.secret.value.data
        is_utf8 = value.decode(errors="ignore").encode() == value
        if not is_utf8:
            return "has a secret that is not UTF-8; use a secret volume"

    if b"\0" in value:
        return "contains a NUL character"
    if len(variable.name.encode()) + len(value) > _MAX_VARIABLE_BYTES:
        return f"has {len(value)} bytes, and Linux allows {_MAX_VARIABLE_BYTES} with the name; use a file"
    return None


def _validate_secret(secret: Secret | None) -> str | None:
    return None if secret and (secret.value or secret.reference) else "has a secret without a value"


def _validate_container(container: ContainerInfo | None) -> str | None:
    """Validate a container.

    A Docker container or a Docker image needs its `docker` field. A volume of the type SECRET needs a secret.
    """
    if container and container.type is ContainerInfo.Type.DOCKER and container.docker is None:
        return "DockerInfo 'docker' is not set for DOCKER typed ContainerInfo"

    image = container.mesos.image if container and container.mesos else None
    if image and image.type is Image.Type.DOCKER and image.docker is None:
        return "'mesos.image.docker' is not set for an image of type DOCKER"

    for volume in container.volumes if container else ():
        is_secret = volume.source and volume.source.type is Volume.Source.Type.SECRET
        if volume.source and is_secret and (problem := _validate_secret(volume.source.secret)):
            return f"The volume at '{volume.container_path}' {problem}"
    return None


def _validate_limits(task: TaskInfo) -> str | None:
    """Validate a task's resource limits, which let the task use more CPUs and memory than it has requested."""
    if not task.limits:
        return None
    if task.limits.keys() - {"cpus", "mem"}:
        return "Only cpus and mem may be included in a task's resource limits"

    resources = resources_of(task.resources)
    # The messages are copied from Apache Mesos, which writes "cpu" in one message and "CPU" in the other.
    for name, word_if_low, word_if_missing in (("cpus", "cpu", "CPU"), ("mem", "memory", "memory")):
        limit = task.limits.get(name)
        if limit is None:
            continue
        if not resources.scalar(name):
            return f"When a {word_if_missing} limit is specified, a {word_if_missing} request must also be specified"
        if not limit.value >= resources.scalar(name):  # written this way to reject NaN too
            return f"The {word_if_low} limit must be greater than or equal to the {word_if_low} request"
    return None


def _validate_executor_type(executor: ExecutorInfo) -> str | None:
    """Require a command for a custom executor. Forbid a command, Docker or an image for the default executor."""
    if executor.type is ExecutorInfo.Type.DEFAULT:
        if executor.command is not None:
            return "'ExecutorInfo.command' must not be set for 'DEFAULT' executor"
        if executor.container and executor.container.type is not ContainerInfo.Type.MESOS:
            return "'ExecutorInfo.container.type' must be 'MESOS' for 'DEFAULT' executor"
        if executor.container and executor.container.mesos and executor.container.mesos.image:
            return "'ExecutorInfo.container.mesos.image' must not be set for 'DEFAULT' executor"
    if executor.type is ExecutorInfo.Type.CUSTOM and executor.command is None:
        return "'ExecutorInfo.command' must be set for 'CUSTOM' executor"
    return None


def _validate_executor(executor: ExecutorInfo, framework: Framework, agent: RegisteredAgent) -> str | None:
    """Validate the executor of a task or task group: its type, id, command, container, framework and resources.

    If an executor with this id already runs on the agent, the two definitions must be identical. Fields that this
    implementation of Mesos does not support are rejected.
    """
    if problem := _validate_executor_type(executor):
        return problem
    if problem := validate_id(executor.executor_id.value):
        return problem
    if executor.shutdown_grace_period and executor.shutdown_grace_period.nanoseconds < 0:
        return "ExecutorInfo's 'shutdown_grace_period' must be non-negative"
    if problem := _validate_command(executor.command):
        return f"Executor's `CommandInfo` is invalid: {problem}"
    if problem := _validate_container(executor.container):
        return f"Executor's `ContainerInfo` is invalid: {problem}"

    if executor.framework_id is None:
        return "'ExecutorInfo.framework_id' must be set"
    if executor.framework_id.value != framework.id:
        return (
            f"ExecutorInfo has an invalid FrameworkID (Actual: {executor.framework_id.value}"
            f" vs Expected: {framework.id})"
        )

    if problem := _validate_resources(executor.resources, "Executor"):
        return problem

    running = agent.executors.get((framework.id, executor.executor_id.value))
    if running and running.info != executor:
        return "ExecutorInfo is not compatible with existing ExecutorInfo with same ExecutorID."
    return describe_unsupported_field(executor, place_of(executor.container), "ExecutorInfo")


def _validate_group_member(task: TaskInfo) -> str | None:
    """Apply the additional rules for a task in a task group.

    The task cannot use Docker. The task may have resource limits only if it has its own cgroups, instead of sharing the
    group's.
    """
    if task.container and task.container.type is ContainerInfo.Type.DOCKER:
        return "Docker ContainerInfo is not supported on the task"
    linux = task.container.linux_info if task.container else None
    if task.limits and (linux is None or linux.share_cgroups):
        return (
            "Resource limits may only be set for tasks within a task group when"
            " the 'share_cgroups' field is set to 'false'."
        )
    return None


def _validate_minimum_resources(executor: ExecutorInfo) -> str | None:
    """Require that the executor of a task group has the minimum of CPUs and memory, and some disk."""
    resources = resources_of(executor.resources)
    for name, word, minimum in (("cpus", "CPUs", _MIN_EXECUTOR_CPUS), ("mem", "memory", _MIN_EXECUTOR_MEM_MB)):
        if resources.scalar(name) < minimum:
            amount = f"{resources.scalar(name):g}" if name in resources.names() else "None"
            unit = "MB" if name == "mem" else ""
            return (
                f"Executor '{executor.executor_id.value}' uses less {word} ({amount}{unit})"
                f" than the minimum required ({minimum:g}{unit})"
            )
    if "disk" not in resources.names():
        return f"Executor '{executor.executor_id.value}' uses no disk"
    return None
