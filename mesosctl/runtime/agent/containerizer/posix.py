"""The isolators that need no cgroups: resource limits, privileges, DNS configuration, volumes and pid namespaces.

A prefix such as "posix/rlimits:" in a class's docstring is the name of the equivalent isolator in Apache Mesos.
"""

from __future__ import annotations

import os
import resource
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.agent.containerizer.base import AllocatedResources, Isolator, Json
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.sandbox import create_link_in_sandbox, directory_within
from mesosctl.runtime.agent.secret_files import SecretFiles, is_secret
from mesosctl.runtime.agent.volumes import is_volume
from mesosctl.runtime.names import published
from mesosctl.runtime.process.spawn import Mount
from mesosctl.runtime.protocol.containers import RLimitInfo
from mesosctl.runtime.protocol.resources import Volume
from mesosctl.runtime.sandbox_files import open_in_sandbox

_RLIMIT_LOCKS = 10
"""RLIMIT_LOCKS, which Python's module `resource` lacks. Linux ignores this limit."""


class RlimitsIsolator(Isolator):
    """posix/rlimits: sets the resource limits that the container asks for."""

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        container = executor.info.container
        limits = container.rlimit_info.rlimits if container and container.rlimit_info else ()
        return {"rlimits": tuple(_convert_rlimit(limit) for limit in limits)}


def _convert_rlimit(limit: RLimitInfo.RLimit) -> tuple[int, int, int]:
    """Return the resource number, soft limit and hard limit for setrlimit(2). Raises ValueError if they are invalid."""
    if limit.type is None or limit.type == RLimitInfo.RLimit.Type.UNKNOWN:
        raise ValueError("A resource limit has no valid type")

    # The module `resource` has a constant for every type except LOCKS. So a missing constant must mean LOCKS.
    resource_number = getattr(resource, limit.type.replace("RLMT_", "RLIMIT_"), _RLIMIT_LOCKS)
    if (limit.soft is None) != (limit.hard is None):
        raise ValueError(f"{limit.type} needs both a soft and a hard limit, or none for no limit")
    if limit.soft is None or limit.hard is None:
        return resource_number, resource.RLIM_INFINITY, resource.RLIM_INFINITY
    if limit.soft > limit.hard:
        raise ValueError(f"The soft limit of {limit.type} is above the hard one")
    return resource_number, limit.soft, limit.hard


class PrivilegesIsolator(Isolator):
    """Keeps the tasks of certain users from gaining privileges, for example through setuid programs.

    The function `confines` returns whether the agent's flag `--confined_users` covers a user. Nested containers do not
    pass through this isolator; `NestedContainers` restricts them in the same way.
    """

    def __init__(self, confines: Callable[[str | None], bool]) -> None:
        self._is_confined_user = confines

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        return {"no_new_privileges": self._is_confined_user(executor.user)}


class NamesIsolator(Isolator):
    """Lets a container resolve the cluster's DNS names, by mounting another file over its /etc/resolv.conf.

    That file is written by mesos-names, the DNS service on each host. The module `published` has the paths of the
    service's files.

    The service's folder is also bind-mounted onto itself. This mount changes nothing for the task, and only marks the
    task's mount namespace. The service looks for the mark to find the namespaces in which it must keep its resolv.conf
    mounted.
    """

    _folder = Path(published.RUN_DIR, published.FOLDER)

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        if os.geteuid() != 0 or not self._folder.exists():
            return {}
        mounts = [Mount(str(self._folder), str(self._folder), read_only=True)]
        # The file `SERVING` does not exist while the service is stopped.
        if (self._folder / published.SERVING).exists() and os.path.exists(published.RESOLV_CONF):
            mounts.append(Mount(str(self._folder / published.HOST_FILE), published.RESOLV_CONF, read_only=True))
        return {"mounts": tuple(mounts)}


class VolumesIsolator(Isolator):
    """filesystem/linux and volume/…: provides the directories, files and secrets in a container's `volumes`."""

    def __init__(self, secrets: SecretFiles) -> None:
        self._secrets = secrets

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        """Provide the container's volumes: create symbolic links where possible, and return bind mounts for the rest.

        A link is enough in two cases. The first is a secret at a path inside the sandbox. The second is a volume that
        merely makes a persistent volume appear at a second path in the sandbox. A mount is possible only if the agent
        runs as root.
        """
        container = executor.info.container
        if container is None:
            return {}

        sandbox = Path(executor.directory)
        secret_files = self._secrets.write(executor.container_id, container, executor.user)

        mounts = []
        for volume in container.volumes:
            path = volume.container_path
            if is_secret(volume) and not os.path.isabs(path):
                create_link_in_sandbox(executor.directory, _join_within_sandbox(sandbox, path), secret_files[path])
            elif source := _find_linked_volume(executor, volume):
                create_link_in_sandbox(executor.directory, _join_within_sandbox(sandbox, path), source)
            elif os.geteuid() != 0:
                raise ValueError("This agent cannot mount volumes, because it does not run as root")
            else:
                mount_source = Path(secret_files[path]) if is_secret(volume) else _prepare_source(volume, sandbox)
                mounts.append(_prepare_mount(volume, mount_source, sandbox))
        return {"mounts": tuple(mounts)}


def _find_linked_volume(executor: ExecutorRecord, mount: Volume) -> Path | None:
    """Return the directory of the persistent volume that `mount` refers to, if a link can replace the mount.

    For example, a task has a persistent volume at `data`, and `mount` has the host path `data` and the container path
    `var/db`. Returns None if `mount` refers to no persistent volume, is read-only, or has an absolute container path.
    """
    if mount.mode is not Volume.Mode.RW or os.path.isabs(mount.container_path):
        return None
    for persistent in filter(is_volume, executor.resources()):
        if persistent.disk and persistent.disk.volume and persistent.disk.volume.container_path == mount.host_path:
            return Path(executor.directory, persistent.disk.volume.container_path).readlink()
    return None


def _prepare_mount(volume: Volume, source: Path, sandbox: Path) -> Mount:
    """Return the bind mount for a volume.

    A relative mount point is created in the sandbox. An absolute mount point must already exist on the host.
    """
    target = Path(volume.container_path)
    if target.is_absolute():
        if not target.exists():
            raise ValueError(f"Mount point '{target}' is an absolute path that does not exist on this agent")
    else:
        target = _join_within_sandbox(sandbox, volume.container_path)
        _create_mount_point(sandbox, target, source)
    return Mount(str(source), str(target), read_only=volume.mode is Volume.Mode.RO)


def _prepare_source(volume: Volume, sandbox: Path) -> Path:
    """Return the path on the host from which a volume is mounted. Raises ValueError if the volume is invalid.

    A relative path is a directory in the sandbox, which is created if necessary. An absolute path must exist.
    """
    path = volume.host_path
    if volume.source:
        match volume.source.type:
            case Volume.Source.Type.HOST_PATH if volume.source.host_path:
                path = volume.source.host_path.path
            case Volume.Source.Type.SANDBOX_PATH if volume.source.sandbox_path:
                if volume.source.sandbox_path.type is Volume.Source.SandboxPath.Type.PARENT:
                    raise ValueError("Only a nested container can have a volume in its parent's sandbox")
                path = volume.source.sandbox_path.path
                if Path(path).is_absolute():
                    raise ValueError(f"Path '{path}' in a sandbox must be relative")
            case other:
                raise ValueError(f"This agent does not support volumes of type {other}")

    if path is None:
        raise ValueError(f"The volume at '{volume.container_path}' has no source")
    if not Path(path).is_absolute():
        source = _join_within_sandbox(sandbox, path)
        _create_owned_directory(sandbox, source)
        return source
    if not Path(path).exists():
        raise ValueError(f"Path '{path}' does not exist on this agent")
    return Path(path)


def _join_within_sandbox(sandbox: Path, path: str) -> Path:
    """Return a relative path joined to the sandbox. Raises ValueError if `..` or a link leads out of the sandbox."""
    full_path = sandbox / path
    if ".." in Path(path).parts or not full_path.resolve().is_relative_to(sandbox.resolve()):
        raise ValueError(f"The path '{path}' of a volume leads out of the sandbox")
    return full_path


def _create_mount_point(sandbox: Path, target: Path, source: Path) -> None:
    """Create `target` in the sandbox: as a directory if `source` is a directory, and otherwise as an empty file."""
    target = _resolve_within_sandbox(sandbox, target)
    with directory_within(str(sandbox), target if source.is_dir() else target.parent) as directory:
        if not source.is_dir():
            os.close(open_in_sandbox(str(directory), target.name, os.O_WRONLY | os.O_CREAT))


def _create_owned_directory(sandbox: Path, path: Path) -> None:
    """Create a directory that belongs to the owner of the sandbox."""
    owner = sandbox.stat()
    with directory_within(str(sandbox), _resolve_within_sandbox(sandbox, path)) as directory, suppress(PermissionError):
        os.chown(directory, owner.st_uid, owner.st_gid)


def _resolve_within_sandbox(sandbox: Path, path: Path) -> Path:
    """Return `path` with its symbolic links resolved, but only in the part below the sandbox.

    The result still begins with `sandbox`, even if the sandbox's own path contains links. Raises ValueError if a link
    leads out of the sandbox.
    """
    return sandbox / path.resolve().relative_to(sandbox.resolve())


class PidNamespaceIsolator(Isolator):
    """namespaces/pid: gives a container its own process ids."""

    def prepare(self, executor: ExecutorRecord, held: AllocatedResources) -> Json:
        container = executor.info.container
        shared = container.linux_info.share_pid_namespace if container and container.linux_info else None
        return {} if shared else {"pid_namespace": True}
