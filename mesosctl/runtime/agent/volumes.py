"""Finds the directories of persistent volumes, and makes them available to tasks.

As in Apache Mesos (src/slave/paths.cpp), a volume is normally the directory `volumes/roles/ROLE/ID` below the agent's
work directory. An agent can also have two kinds of additional disks. On a PATH disk, a volume is
`volumes/roles/ROLE/ID` below the root of that disk. A MOUNT disk is a file system that one volume occupies as a whole.

A task that runs directly on the host gets a symbolic link to the volume in its sandbox. A Docker container gets a bind
mount.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Collection, Iterable
from pathlib import Path

from mesosctl.runtime.agent.sandbox import create_link_in_sandbox
from mesosctl.runtime.posix_acl import grant_full_access
from mesosctl.runtime.process.user import ROOT, Ids, ids_of
from mesosctl.runtime.protocol.resources import Resource, Volume
from mesosctl.runtime.resources import Resources

_Source = Resource.DiskInfo.Source


def is_volume(resource: Resource) -> bool:
    return resource.disk is not None and resource.disk.persistence is not None


def persistence_id(volume: Resource) -> str:
    assert volume.disk is not None
    assert volume.disk.persistence is not None
    return volume.disk.persistence.id


def role_of(volume: Resource) -> str:
    (role,) = Resources.from_messages([volume]).reservations()
    return role


def volume_key(volume: Resource) -> tuple[str, str]:
    """Return what identifies a volume on its agent."""
    return role_of(volume), persistence_id(volume)


def without_volumes(resources: Iterable[Resource], keys: Collection[tuple[str, str]]) -> tuple[Resource, ...]:
    """Return the agent's checkpointed resources, minus the volumes whose `volume_key` is in `keys`.

    The checkpointed resources are the dynamic reservations and persistent volumes, which the agent stores on disk. If a
    volume is removed, the reservation of its disk space is kept.
    """
    remaining: list[Resource] = []
    for resource in resources:
        if is_volume(resource) and volume_key(resource) in keys:
            # Replace the volume by the disk space that it occupied, but only if that space is dynamically reserved.
            disk_space = Resources.from_messages([resource]).without_volumes()
            remaining += disk_space.select_checkpointed().to_messages()
        else:
            remaining.append(resource)
    return tuple(remaining)


def is_whole_disk(disk: Resource) -> bool:
    """Check whether a resource is a MOUNT disk, or a volume on such a disk."""
    source = disk.disk.source if disk.disk else None
    return bool(source and source.type is _Source.Type.MOUNT and source.mount and source.mount.root)


def disk_root(work_dir: str, disk: Resource) -> Path:
    """Return the root of a MOUNT or PATH disk, or else the work directory."""
    source = disk.disk.source if disk.disk else None
    location = source and (source.mount if is_whole_disk(disk) else source.path)
    # An absolute root replaces `work_dir`. A relative root lies below `work_dir`.
    return Path(work_dir, location.root if location and location.root else "")


def volume_path(work_dir: str, volume: Resource) -> Path:
    """Return the directory of a persistent volume."""
    root = disk_root(work_dir, volume)
    if is_whole_disk(volume):
        return root
    return root / "volumes" / "roles" / role_of(volume).replace("/", " ") / persistence_id(volume)


def volume_paths(work_dir: str, resources: Iterable[Resource]) -> list[Path]:
    return [volume_path(work_dir, volume) for volume in filter(is_volume, resources)]


def link_volumes(work_dir: str, sandbox: str, resources: Iterable[Resource], user: str | None) -> None:
    """Link the volumes among the resources into a sandbox, and grant `user` access to them.

    Raises OSError and LookupError, and ValueError if a volume is missing or its container path leads out of the
    sandbox.
    """
    for resource in resources:
        if resource.disk is None or resource.disk.volume is None or not is_volume(resource):
            continue
        name = resource.disk.volume.container_path
        if os.path.isabs(name) or ".." in Path(name).parts or not Path(name).parts:
            raise ValueError(f"The path '{name}' of a persistent volume must be within the sandbox")

        source = require_volume_path(work_dir, resource)
        if user is not None:
            share_volume(source, ids_of(user))
        create_link_in_sandbox(sandbox, Path(sandbox, name), source)


def make_volume_binds(work_dir: str, sandbox: str, resources: Iterable[Resource]) -> list[str]:
    """Return the volumes among the resources as Docker bind mounts, `source:target:mode`.

    A relative target is placed in `sandbox`. Raises ValueError if a volume does not exist.
    """
    binds = []
    for resource in resources:
        if resource.disk is None or resource.disk.volume is None or not is_volume(resource):
            continue
        volume = resource.disk.volume
        source = require_volume_path(work_dir, resource)
        mode = "ro" if volume.mode is Volume.Mode.RO else "rw"
        binds.append(f"{source}:{os.path.join(sandbox, volume.container_path)}:{mode}")
    return binds


def remove_public_access(volume: Path) -> None:
    """Remove the permissions of "others" from a volume's directory, like `chmod o=`. Raises OSError.

    The owner, the group and the users in the directory's ACL keep their permissions.
    """
    volume.chmod(stat.S_IMODE(volume.stat().st_mode) & ~stat.S_IRWXO)


def share_volume(volume: Path, user: Ids) -> None:
    """Give a user full access to a volume. Raises OSError.

    The first user of a new volume becomes its owner. Later users are added to its POSIX ACL.
    """
    owner = volume.stat().st_uid
    if owner == os.geteuid():  # the agent has created the volume, and nobody has used it yet
        os.chown(volume, *user)
    elif user.uid not in (owner, ROOT.uid):
        grant_full_access(volume, user.uid)


def require_volume_path(work_dir: str, resource: Resource) -> Path:
    """Return the directory of a persistent volume. Raises ValueError if it is missing."""
    volume = volume_path(work_dir, resource)
    if not volume.is_dir():
        raise ValueError(f"The persistent volume {volume} does not exist")
    return volume
