"""Decides whether it is safe to let an API user of the kind `deploy` run a command in a task's Docker container.

Such users may manage their own apps, but must not become root on a host. `container_rights.py` explains the rules, and
this module applies them to a running container.
"""

from __future__ import annotations

from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.secret_files import is_secret
from mesosctl.runtime.agent.volumes import is_volume
from mesosctl.runtime.container_rights import is_harmless, is_root_inside, stays_in_sandbox
from mesosctl.runtime.docker.create import get_docker_info
from mesosctl.runtime.process.user import is_root
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Volume


def reaches_host_as_root(executor: ExecutorRecord) -> bool:
    """Check whether a command in an executor's Docker container could act as root on the host.

    That is possible in any of these cases:

    - The container is privileged, or has a Docker option that is not known to be harmless.
    - The container mounts a path outside its sandbox.
    - The command is root inside the container or can become root, and the container shares something with the host. The
      shared thing may be a mount, the host's network, a persistent volume, or a file that the agent has fetched.
    """
    container = executor.info.container
    assert container is not None
    docker = get_docker_info(container)
    parameters = [(parameter.key, parameter.value) for parameter in docker.parameters]

    if docker.privileged or not all(key == "user" or is_harmless(key, value) for key, value in parameters):
        return True

    mounts = [volume for volume in container.volumes if (volume.host_path or volume.source) and not is_secret(volume)]
    if not all(map(_is_within_sandbox, mounts)):
        return True

    if not mounts and not _shares_with_host(executor, docker):
        return False

    users = [value.partition(":")[0] for key, value in parameters if key == "user"]  # the value is USER[:GROUP]
    starts_unprivileged = _has_unprivileged_user(executor, container, users)
    return is_root_inside(starts_unprivileged, parameters)


def _shares_with_host(executor: ExecutorRecord, docker: ContainerInfo.DockerInfo) -> bool:
    """Check whether the container has the host's network, a persistent volume, or files that the agent has fetched."""
    command = executor.info.command
    return (
        docker.network is ContainerInfo.DockerInfo.Network.HOST
        or any(map(is_volume, executor.resources()))
        or bool(command and command.uris)
    )


def _is_within_sandbox(mount: Volume) -> bool:
    if mount.source:
        return mount.source.type is Volume.Source.Type.SANDBOX_PATH
    return stays_in_sandbox(mount.host_path or "")


def _has_unprivileged_user(executor: ExecutorRecord, container: ContainerInfo, parameter_users: list[str]) -> bool:
    """Check whether the container is certain to run as a user other than root.

    `parameter_users` are the values of Docker's option `user`. That option overrides the user of the task.
    """
    if parameter_users:
        return all(map(_is_nonzero_uid, parameter_users))
    if container.type is ContainerInfo.Type.MESOS:
        return not is_root(executor.user)
    user = executor.info.command.user if executor.info.command else None
    # `is_root` looks the user up on the host, and treats an unknown user as root. A numeric id such as 1000 need not
    # exist on the host, so it is checked separately.
    return not is_root(user) or _is_nonzero_uid((user or "").partition(":")[0])


def _is_nonzero_uid(user: str) -> bool:
    """Check whether a user is given as a number other than 0. A name proves nothing: the image may map it to uid 0."""
    return user.isdecimal() and int(user) != 0
