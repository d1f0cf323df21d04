"""Matches the persistent volumes of an app's new definition with the stored ones, so that an update keeps their data.

In `container.volumes`, a persistent volume is an entry with `persistent`. Its `containerPath` is the volume's name, and
a directory in the sandbox. A "mount" is a second entry, whose `hostPath` is that name and whose `containerPath` is
where the program finds the data. A user may also write both as a single entry, and the name is then derived from its
path.

The name is part of the volume's id, so it must never change. But a user's file may declare the volume differently than
before: as one entry instead of two, or at another path. The app parser calls `with_volume_names_of`, which keeps such a
volume under its old name and mounts it at the new path.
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
    # The list is reversed so that the first mount of a volume overwrites the later ones.
    mounts = {mount.hostPath: mount.containerPath.rstrip("/") for mount in reversed(app.volumes)}
    names = (volume.containerPath for volume in app.volumes if volume.persistent)
    return {name: mounts.get(name, name) for name in names}


def with_volume_names_of(old: App, new: App) -> App:
    """Return the definition `new`, in which each volume that `old` already has carries its stored name.

    Mounts are adjusted or added, so that the program still finds every volume at the path that `new` asks for.
    """
    old_paths, new_paths = volume_paths(old), volume_paths(new)
    # An invalid name is left as it is, so that validation can refuse it.
    has_invalid_name = any("/" in name or name in ("", ".", "..") for name in new_paths)
    if new.container is None or not old_paths or has_invalid_name:
        return new

    # Map each name in the new definition to the name under which the volume is stored.
    stored_names = _match_by_name_or_path(old_paths, new_paths)
    stored_names |= _match_moved_volume(old, new, stored_names)
    # An added volume must not take the name, and with it the data, of a stored one.
    for added in sorted(new_paths.keys() - stored_names.keys()):
        if added in old_paths:
            stored_names[added] = _find_unused_name(added, {*old_paths, *new_paths, *stored_names.values()})
        else:
            stored_names[added] = added

    # A renamed volume that was only a directory in the sandbox needs a mount to stay at its path.
    mounts: list[AppVolume] = []
    for name, path in new_paths.items():
        if path == name and stored_names[name] != name:
            mounts.append(AppVolume(name, "RW", hostPath=stored_names[name]))

    volumes = (*(_apply_stored_name(volume, stored_names) for volume in new.volumes), *mounts)
    if sorted(map(repr, volumes)) == sorted(map(repr, old.volumes)):
        volumes = old.volumes  # a different order alone must not cause a restart
    return replace(new, container=replace(new.container, volumes=volumes))


def _match_by_name_or_path(old_paths: dict[str, str], new_paths: dict[str, str]) -> dict[str, str]:
    """Map the new name of each volume that keeps its name or its path to its stored name.

    Both arguments are results of `volume_paths`. Each stored volume is matched at most once.
    """
    stored_name_at = {path: name for name, path in old_paths.items()}
    # Each list has candidate pairs of (new name, stored name).
    by_name = [(name, name) for name in new_paths if name in old_paths]
    by_chosen_name = [(name, name) for name, _ in by_name if name != volume_name_for(new_paths[name])]
    by_path = [(name, stored_name_at[path]) for name, path in new_paths.items() if path in stored_name_at]

    stored_names: dict[str, str] = {}
    unmatched = set(old_paths)
    # A name that the user chose counts most, then the path. A name that was only derived from a path counts least,
    # because the stored volume with that name may have moved to another path since.
    for name, stored in (*by_chosen_name, *by_path, *by_name):
        if name not in stored_names and stored in unmatched:
            stored_names[name] = stored
            unmatched.remove(stored)
    return stored_names


def _match_moved_volume(old: App, new: App, stored_names: dict[str, str]) -> dict[str, str]:
    """Return `{new name: stored name}` for a volume that has moved to a new path, or an empty dict.

    A volume counts as moved if `stored_names` leaves exactly one old and one new volume unmatched. If the app has other
    volumes too, the two must also have the same size and settings. Otherwise the new one might be meant to replace the
    old one.
    """
    matched = set(stored_names.values())
    unmatched_old = [volume for volume in old.volumes if volume.persistent and volume.containerPath not in matched]
    unmatched_new = [volume for volume in new.volumes if volume.persistent and volume.containerPath not in stored_names]
    if len(unmatched_old) != 1 or len(unmatched_new) != 1:
        return {}

    old_volume, new_volume = unmatched_old[0], unmatched_new[0]
    has_other_volumes = bool(stored_names)
    if has_other_volumes and old_volume.persistent != new_volume.persistent:
        return {}
    return {new_volume.containerPath: old_volume.containerPath}


def _find_unused_name(name: str, taken: Collection[str]) -> str:
    return next(f"{name}-{number}" for number in count(2) if f"{name}-{number}" not in taken)


def _apply_stored_name(volume: AppVolume, stored_names: dict[str, str]) -> AppVolume:
    """Return a persistent volume under its stored name, or a mount whose `hostPath` begins with that name."""
    if volume.persistent:
        return replace(volume, containerPath=stored_names[volume.containerPath])
    volume_name, slash, subpath = (volume.hostPath or "").partition("/")
    return (
        replace(volume, hostPath=f"{stored_names[volume_name]}{slash}{subpath}")
        if volume_name in stored_names
        else volume
    )
