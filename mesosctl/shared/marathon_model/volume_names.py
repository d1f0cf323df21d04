"""Decides which volume of a new definition is which stored one.

A volume's name is part of its id, so it never changes. A file may write a volume as one entry or as two (the volume,
and its mount), and at another path than before. It is then stored under its old name, with a mount at the new path.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from itertools import count

from msgspec.structs import replace

from mesosctl.shared.marathon_model.app import App, AppVolume


def volume_name_for(path: str) -> str:
    """The name of a volume that is written as one entry: `var-lib-data` for `/var/lib/data`."""
    return "-".join(re.findall(r"[\w.-]+", path))


def volume_paths(app: App) -> dict[str, str]:
    """Where the program finds each persistent volume, by name: at its first whole mount, or else in the sandbox."""
    mounts = {mount.hostPath: mount.containerPath.rstrip("/") for mount in reversed(app.volumes)}
    names = (volume.containerPath for volume in app.volumes if volume.persistent)
    return {name: mounts.get(name, name) for name in names}


def with_volume_names_of(old: App, new: App) -> App:
    """The new definition with the stored names of its volumes."""
    before, after = volume_paths(old), volume_paths(new)
    has_invalid_name = any("/" in name or name in ("", ".", "..") for name in after)  # validation must see that
    if new.container is None or not before or has_invalid_name:
        return new
    names = _stored_names(before, after)
    names |= _moved(old, new, names)
    for added in sorted(after.keys() - names.keys()):
        names[added] = _unused_name(added, {*before, *after, *names.values()}) if added in before else added
    mounts = (AppVolume(name, "RW", hostPath=names[name]) for name in after if after[name] == name != names[name])
    volumes = (*(_renamed(volume, names) for volume in new.volumes), *mounts)
    if sorted(map(repr, volumes)) == sorted(map(repr, old.volumes)):
        volumes = old.volumes  # a different order alone must not cause a restart
    return replace(new, container=replace(new.container, volumes=volumes))


def _stored_names(before: dict[str, str], after: dict[str, str]) -> dict[str, str]:
    """The stored name of each volume that keeps its name or its path. The arguments are `volume_paths`."""
    at_path = {path: name for name, path in before.items()}
    by_name = [(name, name) for name in after if name in before]
    by_chosen_name = [(name, name) for name, _ in by_name if name != volume_name_for(after[name])]
    by_path = [(name, at_path[path]) for name, path in after.items() if path in at_path]
    names: dict[str, str] = {}
    unmatched = set(before)
    # A name that merely follows from a path counts least: the volume with that name may have moved away since.
    for name, stored in (*by_chosen_name, *by_path, *by_name):
        if name not in names and stored in unmatched:
            names[name] = stored
            unmatched.remove(stored)
    return names


def _moved(old: App, new: App, names: dict[str, str]) -> dict[str, str]:
    """The stored name of the volume that has a new path, if `names` leave only one on each side.

    Among several volumes, one that also has another size may as well be meant to replace the other.
    """
    matched = set(names.values())
    gone = [volume for volume in old.volumes if volume.persistent and volume.containerPath not in matched]
    unknown = [volume for volume in new.volumes if volume.persistent and volume.containerPath not in names]
    if len(gone) == len(unknown) == 1 and (not names or gone[0].persistent == unknown[0].persistent):
        return {unknown[0].containerPath: gone[0].containerPath}
    return {}


def _unused_name(name: str, taken: Collection[str]) -> str:
    return next(f"{name}-{number}" for number in count(2) if f"{name}-{number}" not in taken)


def _renamed(volume: AppVolume, names: dict[str, str]) -> AppVolume:
    if volume.persistent:
        return replace(volume, containerPath=names[volume.containerPath])
    top, slash, rest = (volume.hostPath or "").partition("/")
    return replace(volume, hostPath=f"{names[top]}{slash}{rest}") if top in names else volume
