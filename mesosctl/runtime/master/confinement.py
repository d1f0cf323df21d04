"""Keeps the tasks of the frameworks in the flag `confined_frameworks` to the users that the ACLs allow them.

The action `run_tasks` covers only the user that a task names. A task could still become somebody else through its
executor, its image, Docker's options, or a mount of the host. For other frameworks Mesos leaves these ways open,
because they check their own clients, as Marathon does.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeVar

from msgspec.structs import replace

from mesosctl.runtime.container_info import docker_image, limit_of
from mesosctl.runtime.container_rights import STAY_UNPRIVILEGED, find_preferred_user, is_harmless
from mesosctl.runtime.protocol.basics import Parameter
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Volume
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo

_Runnable = TypeVar("_Runnable", bound=TaskInfo | ExecutorInfo)


def confine_task(task: TaskInfo, framework: FrameworkInfo) -> TaskInfo:
    """Return the task with Docker containers that run as their Mesos user and stay so, whatever their image says."""
    executor = _confine(task.executor, framework) if task.executor else None
    return replace(_confine(task, framework), executor=executor)


def _confine(runnable: _Runnable, framework: FrameworkInfo) -> _Runnable:
    container, command = runnable.container, runnable.command
    if not (container and container.docker and command):
        return runnable

    parameters = (*container.docker.parameters, Parameter(*STAY_UNPRIVILEGED))
    docker = replace(container.docker, parameters=tuple(dict.fromkeys(parameters)))
    return replace(
        runnable,
        container=replace(container, docker=docker),
        command=replace(command, user=command.user or framework.user),
    )


def user_of_executor(executor: ExecutorInfo, framework: FrameworkInfo) -> str:
    """Return the user of an executor, which may differ from the users of the tasks in its task group."""
    return (executor.command.user if executor.command else None) or framework.user


def list_root_features(task: TaskInfo) -> Iterator[str]:
    """Yield a description of everything that would give a task or its executor more than its user's rights or quota."""
    resources = (*task.resources, *(task.executor.resources if task.executor else ()))
    own_volumes = {item.disk.volume.container_path for item in resources if item.disk and item.disk.volume}

    # A quota counts only what tasks request. Without a request, Docker sets no limit.
    requested = sum(item.scalar.value for item in resources if item.name == "mem" and item.scalar)
    if not requested or (limit_of(task.limits, "mem") or 0) > requested:
        yield "more memory than the task requests"

    for container in (task.container, task.executor.container if task.executor else None):
        if container:
            yield from _list_image_features(container)
            for volume in container.volumes:
                if not _is_private(volume, own_volumes):
                    yield f"the mount at '{volume.container_path}'"


def _list_image_features(container: ContainerInfo) -> Iterator[str]:
    if docker_image(container):
        yield "an image in a container whose type is not DOCKER"
    if not container.docker:
        return

    if container.docker.privileged:
        yield "a privileged container"
    for parameter in container.docker.parameters:
        pair = (parameter.key, parameter.value)
        if not is_harmless(*pair) or find_preferred_user([pair]) is not None:
            yield f"Docker's parameter '{parameter.key}'"


def _is_private(volume: Volume, own_volumes: set[str]) -> bool:
    """Check that a mount shows nothing of the host, except for one of the task's persistent volumes.

    A mount bypasses the permissions of the directories above its source, which protect other sandboxes and volumes.
    """
    if volume.source:
        return volume.source.type in (Volume.Source.Type.SANDBOX_PATH, Volume.Source.Type.SECRET)
    return not volume.host_path or volume.host_path in own_volumes
