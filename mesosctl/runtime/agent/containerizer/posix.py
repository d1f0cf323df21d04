"""The isolators that need no control groups: resource limits, privileges, names, volumes and pid namespaces."""

from __future__ import annotations

import os
import resource
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.agent.containerizer.base import Holding, Isolator, Json
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.sandbox import directory_within, link_within
from mesosctl.runtime.agent.secret_files import SecretFiles, is_secret
from mesosctl.runtime.agent.volumes import is_volume
from mesosctl.runtime.names import published
from mesosctl.runtime.process.spawn import Mount
from mesosctl.runtime.protocol.containers import RLimitInfo
from mesosctl.runtime.protocol.resources import Volume
from mesosctl.runtime.sandbox_files import open_in_sandbox

_RLIMIT_LOCKS = 10
"""Missing in Python's module `resource`. Linux ignores this limit."""


class RlimitsIsolator(Isolator):
    """posix/rlimits: sets the resource limits that the container asks for."""

    def prepare(self, executor: ExecutorRecord, held: Holding) -> Json:
        container = executor.info.container
        limits = container.rlimit_info.rlimits if container and container.rlimit_info else ()
        return {"rlimits": tuple(_rlimit(limit) for limit in limits)}


def _rlimit(limit: RLimitInfo.RLimit) -> tuple[int, int, int]:
    if limit.type in (None, RLimitInfo.RLimit.Type.UNKNOWN):
        raise ValueError("A resource limit has no valid type")
    assert limit.type is not None
    which = getattr(resource, limit.type.replace("RLMT_", "RLIMIT_"), _RLIMIT_LOCKS)
    if (limit.soft is None) != (limit.hard is None):
        raise ValueError(f"{limit.type} needs both a soft and a hard limit, or none for no limit")
    if limit.soft is None or limit.hard is None:
        return which, resource.RLIM_INFINITY, resource.RLIM_INFINITY
    if limit.soft > limit.hard:
        raise ValueError(f"The soft limit of {limit.type} is above the hard one")
    return which, limit.soft, limit.hard


class PrivilegesIsolator(Isolator):
    """Keeps the tasks of `--confined_users` from gaining rights. `NestedContainers` does so for those of pods."""

    def __init__(self, confines: Callable[[str | None], bool]) -> None:
        self._confines = confines

    def prepare(self, executor: ExecutorRecord, held: Holding) -> Json:
        return {"no_new_privileges": self._confines(executor.user)}


class NamesIsolator(Isolator):
    """Mounts the resolv.conf of the names service, which keeps it mounted in the namespaces that are marked."""

    _folder = Path(published.RUN_DIR, published.FOLDER)

    def prepare(self, executor: ExecutorRecord, held: Holding) -> Json:
        if os.geteuid() != 0 or not self._folder.exists():
            return {}
        mounts = [Mount(str(self._folder), str(self._folder), read_only=True)]
        if (self._folder / published.SERVING).exists() and os.path.exists(published.RESOLV_CONF):
            mounts.append(Mount(str(self._folder / published.HOST_FILE), published.RESOLV_CONF, read_only=True))
        return {"mounts": tuple(mounts)}


class VolumesIsolator(Isolator):
    """filesystem/linux and volume/…: mounts directories and files, and links secrets into the sandbox."""

    def __init__(self, secrets: SecretFiles) -> None:
        self._secrets = secrets

    def prepare(self, executor: ExecutorRecord, held: Holding) -> Json:
        container = executor.info.container
        if container is None:
            return {}
        sandbox = Path(executor.directory)
        secrets = self._secrets.write(executor.container_id, container, executor.user)
        mounts = []
        for volume in container.volumes:
            path = volume.container_path
            if is_secret(volume) and not os.path.isabs(path):
                link_within(executor.directory, _within(sandbox, path), secrets[path])
            elif source := _linked_volume(executor, volume):
                link_within(executor.directory, _within(sandbox, path), source)
            elif os.geteuid() != 0:
                raise ValueError("This agent cannot mount volumes, because it does not run as root")
            else:
                mounts.append(
                    _mount(volume, Path(secrets[path]) if is_secret(volume) else _source(volume, sandbox), sandbox)
                )
        return {"mounts": tuple(mounts)}


def _linked_volume(executor: ExecutorRecord, mount: Volume) -> Path | None:
    """Return the directory of the persistent volume, if the mount only gives one a second path in the sandbox."""
    if mount.mode is not Volume.Mode.RW or os.path.isabs(mount.container_path):
        return None
    for held in filter(is_volume, executor.resources()):
        if held.disk and held.disk.volume and held.disk.volume.container_path == mount.host_path:
            return Path(executor.directory, held.disk.volume.container_path).readlink()
    return None


def _mount(volume: Volume, source: Path, sandbox: Path) -> Mount:
    target = Path(volume.container_path)
    if target.is_absolute():
        if not target.exists():
            raise ValueError(f"Mount point '{target}' is an absolute path that does not exist on this agent")
    else:
        target = _within(sandbox, volume.container_path)
        _make_like(sandbox, target, source)
    return Mount(str(source), str(target), read_only=volume.mode is Volume.Mode.RO)


def _source(volume: Volume, sandbox: Path) -> Path:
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
        source = _within(sandbox, path)
        _make_for_owner(sandbox, source)
        return source
    if not Path(path).exists():
        raise ValueError(f"Path '{path}' does not exist on this agent")
    return Path(path)


def _within(sandbox: Path, path: str) -> Path:
    if ".." in Path(path).parts:
        raise ValueError(f"The path '{path}' of a volume leads out of the sandbox")
    full_path = sandbox / path
    if not full_path.resolve().is_relative_to(sandbox.resolve()):
        raise ValueError(f"The path '{path}' of a volume leads out of the sandbox")
    return full_path


def _make_like(sandbox: Path, target: Path, source: Path) -> None:
    """Create a mount point: a directory or a file, like the source."""
    target = _resolved(sandbox, target)
    with directory_within(str(sandbox), target if source.is_dir() else target.parent) as directory:
        if not source.is_dir():
            os.close(open_in_sandbox(str(directory), target.name, os.O_WRONLY | os.O_CREAT))


def _make_for_owner(sandbox: Path, path: Path) -> None:
    """Create a directory that belongs to the owner of the sandbox."""
    owner = sandbox.stat()
    with directory_within(str(sandbox), _resolved(sandbox, path)) as directory, suppress(PermissionError):
        os.chown(directory, owner.st_uid, owner.st_gid)


def _resolved(sandbox: Path, path: Path) -> Path:
    """Return a path without the links that stay within the sandbox. Raises ValueError for others."""
    return sandbox / path.resolve().relative_to(sandbox.resolve())


class PidNamespaceIsolator(Isolator):
    """namespaces/pid: gives a container its own process ids."""

    def prepare(self, executor: ExecutorRecord, held: Holding) -> Json:
        container = executor.info.container
        shared = container.linux_info.share_pid_namespace if container and container.linux_info else None
        return {} if shared else {"pid_namespace": True}
