"""Volumes of nested containers: directories of the host, of the parent's sandbox, or of their own (SANDBOX_PATH).

A container without a mount namespace finds a volume through a symbolic link in its sandbox, as with Apache Mesos' posix
launcher. So `container_path` must be relative. If the parent's path is a link too, e.g. to a persistent volume, the new
link has the same target: only the parent's user can pass through the parent's sandbox.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

from mesosctl.runtime.agent.sandbox import directory_within, link_within
from mesosctl.runtime.agent.secret_files import is_secret
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Volume
from mesosctl.runtime.task_fields import Place, refused_field

SandboxPath = Volume.Source.SandboxPath


def make_volumes(
    info: ContainerInfo,
    outermost: str,
    sandbox: Path,
    parent: Path | None,
    owner: str | None,
    secrets: Mapping[str, str],
) -> None:
    """Create the volumes of a container, which is below the sandbox `outermost`. `secrets`: see `SecretFiles.write`.

    Raises ValueError, LookupError and OSError.
    """
    if info.type is ContainerInfo.Type.DOCKER:
        raise ValueError("A nested container cannot be of type DOCKER")
    if problem := refused_field(info, Place.POD, "container"):
        raise ValueError(problem)
    for volume in info.volumes:
        target = Path(secrets[volume.container_path]) if is_secret(volume) else _target(volume, sandbox, parent)
        _link(volume, target, outermost, sandbox, owner)


def _link(volume: Volume, target: Path, outermost: str, sandbox: Path, owner: str | None) -> None:
    link = sandbox / _inside(volume.container_path)
    if not target.exists():
        with directory_within(outermost, target, owner):
            pass
    if link != target:
        link_within(outermost, link, target.resolve() if target.is_symlink() else target)


def _target(volume: Volume, sandbox: Path, parent: Path | None) -> Path:
    source = volume.source
    path = source.sandbox_path if source else None
    if source and source.type is Volume.Source.Type.SANDBOX_PATH and path:
        if path.type is SandboxPath.Type.SELF:
            return sandbox / _inside(path.path)
        if path.type is SandboxPath.Type.PARENT and parent:
            return parent / _inside(path.path)
        raise ValueError("A SANDBOX_PATH volume must be of type SELF or, in a nested container, PARENT")
    host = source.host_path.path if source and source.host_path else volume.host_path
    if host is None or not os.path.isabs(host):
        raise ValueError(f"Volume '{volume.container_path}' has no source that this agent can mount")
    if not os.path.exists(host):
        raise ValueError(f"Path '{host}' of volume '{volume.container_path}' does not exist")
    return Path(host)


def _inside(path: str) -> str:
    """Check that a path stays within the sandbox, and return it. Raises ValueError."""
    if os.path.isabs(path) or ".." in Path(path).parts or path in ("", "."):
        raise ValueError(f"'{path}' must be a path within the sandbox")
    return path
