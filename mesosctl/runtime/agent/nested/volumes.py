"""Sets up the volumes of a nested container as symbolic links in its sandbox.

A volume can be a directory of the host, or a file with a secret. It can also be a directory in the sandbox of the
container or of its parent (the type SANDBOX_PATH).

A nested container has no mount namespace of its own, so links are used instead of mounts. A volume's `container_path`
must therefore be relative to the sandbox. The posix launcher of Apache Mesos works the same way.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

from mesosctl.runtime.agent.sandbox import create_link_in_sandbox, directory_within
from mesosctl.runtime.agent.secret_files import is_secret
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Volume
from mesosctl.runtime.task_fields import Place, describe_unsupported_field

SandboxPath = Volume.Source.SandboxPath


def make_volumes(
    info: ContainerInfo,
    trusted_root: str,
    sandbox: Path,
    parent: Path | None,
    owner: str | None,
    secrets: Mapping[str, str],
) -> None:
    """Create a link in `sandbox` for each volume in `info`.

    `trusted_root` is a directory above the sandbox that no task can replace. `parent` is the parent container's
    sandbox. `owner` is the user who will own any directories that are created. `secrets` maps the `container_path` of
    each secret volume to the file that holds the secret.

    Raises ValueError, LookupError and OSError.
    """
    if info.type is ContainerInfo.Type.DOCKER:
        raise ValueError("A nested container cannot be of type DOCKER")
    # Refuse the fields that are not implemented for nested containers. `Place.POD` selects those fields, because the
    # tasks of a pod are nested containers too.
    if problem := describe_unsupported_field(info, Place.POD, "container"):
        raise ValueError(problem)

    for volume in info.volumes:
        target = Path(secrets[volume.container_path]) if is_secret(volume) else _find_source(volume, sandbox, parent)
        _link_volume(volume, target, trusted_root, sandbox, owner)


def _link_volume(volume: Volume, target: Path, trusted_root: str, sandbox: Path, owner: str | None) -> None:
    """Create a link at the volume's `container_path` that points to `target`.

    If `target` does not exist, it is created as a directory.
    """
    link = sandbox / _require_within_sandbox(volume.container_path)
    if not target.exists():
        # `directory_within` creates the directory, and makes `owner` its owner.
        with directory_within(trusted_root, target, owner):
            pass
    if link != target:
        # The target may itself be a link, for example from the parent's sandbox to a persistent volume. In that case,
        # point directly to the volume. The container's user may not be allowed to pass through the parent's sandbox.
        create_link_in_sandbox(trusted_root, link, target.resolve() if target.is_symlink() else target)


def _find_source(volume: Volume, sandbox: Path, parent: Path | None) -> Path:
    """Return the path on the host that a volume refers to. Raises ValueError if it is invalid or unsupported."""
    source = volume.source
    sandbox_path = source.sandbox_path if source else None
    if source and source.type is Volume.Source.Type.SANDBOX_PATH and sandbox_path:
        if sandbox_path.type is SandboxPath.Type.SELF:
            return sandbox / _require_within_sandbox(sandbox_path.path)
        if sandbox_path.type is SandboxPath.Type.PARENT and parent:
            return parent / _require_within_sandbox(sandbox_path.path)
        raise ValueError("A SANDBOX_PATH volume must be of type SELF or, in a nested container, PARENT")

    host_path = source.host_path.path if source and source.host_path else volume.host_path
    if host_path is None or not os.path.isabs(host_path):
        raise ValueError(f"Volume '{volume.container_path}' has no source that this agent can mount")
    if not os.path.exists(host_path):
        raise ValueError(f"Path '{host_path}' of volume '{volume.container_path}' does not exist")
    return Path(host_path)


def _require_within_sandbox(path: str) -> str:
    """Check that a path stays within the sandbox, and return it. Raises ValueError."""
    if os.path.isabs(path) or ".." in Path(path).parts or path in ("", "."):
        raise ValueError(f"'{path}' must be a path within the sandbox")
    return path
