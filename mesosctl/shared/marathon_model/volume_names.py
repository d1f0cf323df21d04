"""Matches the persistent volumes of an app's new definition with the stored ones, so that an update keeps their data.

A volume's name (the `containerPath` of its `persistent` entry) is part of its id, so the name must never change. But a
user's file may declare the volume differently than before: as one entry or as two (the volume and its mount), or at
another path. The app parser calls `with_volume_names_of`, which keeps such a volume under its old name and mounts it at
the new path.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from itertools import count

from msgspec.structs import replace

from mesosctl.shared.marathon_model.app import App, AppVolume


def volume_name_for(path: str) -> str:
    """Return the name for a volume that is declared as a single entry, such as `var-lib-data` for `/var/lib/data`."""
    return "-".join(re.findall(r"[\w.-]+", path))


def volume_paths(app: App) -> dict[str, str]:
    """Return the path at which the program finds each persistent volume, by the volume's name.

    That is the path of the first mount of the whole volume. Without such a mount, it is the volume's name, which is a
    directory in the sandbox.
    """
    mounts = {mount.hostPath: mount.containerPath.rstrip("/") for mount in reversed(app.volumes)}
    names = (volume.containerPath for volume in app.volumes if volume.persistent)
    return {name: mounts.get(name, name) for name in names}


def with_volume_names_of(old: App, new: App) -> App:
    """Return the definition `new`, in which each volume that `old` already has carries its stored name.

    Mounts are adjusted or added, so that the program still finds every volume at the path that `new` asks for.
    """
    before, after = volume_paths(old), volume_paths(new)
    # An invalid name is left as it is, so that validation can refuse it.
    has_invalid_name = any("/" in name or name in ("", ".", "..") for name in after)
    if new.container is None or not before or has_invalid_name:
        return new

    # Map each name in the new definition to the name under which the volume is stored.
    names = _stored_names(before, after)
    names |= _moved(old, new, names)
    # An added volume must not take the name, and with it the data, of a stored one.
    for added in sorted(after.keys() - names.keys()):
        names[added] = _unused_name(added, {*before, *after, *names.values()}) if added in before else added

    mounts = (AppVolume(name, "RW", hostPath=names[name]) for name in after if after[name] == name != names[name])
    volumes = (*(_renamed(volume, names) for volume in new.volumes), *mounts)
    if sorted(map(repr, volumes)) == sorted(map(repr, old.volumes)):
        volumes = old.volumes  # a different order alone must not cause a restart
    return replace(new, container=replace(new.container, volumes=volumes))


def _stored_names(before: dict[str, str], after: dict[str, str]) -> dict[str, str]:
    """Map the new name of each volume that keeps its name or its path to its stored name.

    Both arguments are results of `volume_paths`. Each stored volume is matched at most once.
    """
    at_path = {path: name for name, path in before.items()}
    by_name = [(name, name) for name in after if name in before]
    by_chosen_name = [(name, name) for name, _ in by_name if name != volume_name_for(after[name])]
    by_path = [(name, at_path[path]) for name, path in after.items() if path in at_path]

    names: dict[str, str] = {}
    unmatched = set(before)
    # A name that the user chose counts most, then the path. A name that was only derived from a path counts least,
    # because the stored volume with that name may have moved to another path since.
    for name, stored in (*by_chosen_name, *by_path, *by_name):
        if name not in names and stored in unmatched:
            names[name] = stored
            unmatched.remove(stored)
    return names


def _moved(old: App, new: App, names: dict[str, str]) -> dict[str, str]:
    """Return `{new name: stored name}` for a volume that has moved to a new path, or an empty dict.

    A volume counts as moved if `stored_names` leaves exactly one old and one new volume unmatched. If the app has other
    volumes too, the two must also have the same size and settings. Otherwise the new one might be meant to replace the
    old one.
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
    """Return a persistent volume under its stored name, or a mount whose `hostPath` begins with that name."""
    if volume.persistent:
        return replace(volume, containerPath=names[volume.containerPath])
    top, slash, rest = (volume.hostPath or "").partition("/")
    return replace(volume, hostPath=f"{names[top]}{slash}{rest}") if top in names else volume
