"""Matches the persistent volumes of an app's new definition with the stored volumes, so that updates keep their data.

A persistent volume normally takes two entries in `container.volumes`:

    {containerPath: data, persistent: {size: 512}}
    {containerPath: /var/lib/data, hostPath: data}

The first entry creates the volume. `data` is the volume's name, and also its directory in the sandbox. The second entry
is a "mount", which shows the volume to the program at /var/lib/data. A user may instead write a single entry with both
the path and `persistent`. The volume's name is then derived from the path, as in `var-lib-data`.

The name is part of the volume's id, so it must never change. But a user's file may declare the volume differently than
before: as one entry instead of two, or at another path. The app parser therefore calls `with_volume_names_of`, which
keeps such a volume under its old name and mounts it at the new path.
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

    The path comes from the volume's first mount. Mounts of a subdirectory do not count. If a volume has no mount, its
    path is its name, which is a directory in the sandbox.
    """
    # The list is reversed so that the first mount of a volume overwrites the later ones.
    mounts = {mount.hostPath: mount.containerPath.rstrip("/") for mount in reversed(app.volumes)}
    names = (volume.containerPath for volume in app.volumes if volume.persistent)
    return {name: mounts.get(name, name) for name in names}


def with_volume_names_of(old: App, new: App) -> App:
    """Return the definition `new`, with its volumes renamed to the names of the matching volumes in `old`.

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
    # An added volume must not have the name of a stored volume, because it would take over that volume's data.
    for added in sorted(new_paths.keys() - stored_names.keys()):
        if added in old_paths:
            stored_names[added] = _find_unused_name(added, {*old_paths, *new_paths, *stored_names.values()})
        else:
            stored_names[added] = added

    # Without a mount, the program finds a volume under its name in the sandbox. If such a volume is renamed, add a
    # mount so that the program still finds it at the same path.
    mounts: list[AppVolume] = []
    for name, path in new_paths.items():
        if path == name and stored_names[name] != name:
            mounts.append(AppVolume(name, "RW", hostPath=stored_names[name]))

    volumes = (*(_apply_stored_name(volume, stored_names) for volume in new.volumes), *mounts)
    if sorted(map(repr, volumes)) == sorted(map(repr, old.volumes)):
        volumes = old.volumes  # a different order alone must not cause a restart
    return replace(new, container=replace(new.container, volumes=volumes))


def _match_by_name_or_path(old_paths: dict[str, str], new_paths: dict[str, str]) -> dict[str, str]:
    """Return `{new name: stored name}` for each volume whose name or path is unchanged.

    Both arguments are results of `volume_paths`. Each stored volume is matched at most once.
    """
    stored_name_at = {path: name for name, path in old_paths.items()}
    # Each list has candidate pairs of (new name, stored name). A name is "chosen" if the user wrote it, and so it
    # differs from the name that would be derived from the path.
    by_name = [(name, name) for name in new_paths if name in old_paths]
    by_chosen_name = [(name, name) for name, _ in by_name if name != volume_name_for(new_paths[name])]
    by_path = [(name, stored_name_at[path]) for name, path in new_paths.items() if path in stored_name_at]

    stored_names: dict[str, str] = {}
    unmatched = set(old_paths)
    # Prefer a match by a name that the user chose, and then a match by path. A name that was only derived from a path
    # comes last, because the stored volume with that name may have moved to another path since.
    for name, stored in (*by_chosen_name, *by_path, *by_name):
        if name not in stored_names and stored in unmatched:
            stored_names[name] = stored
            unmatched.remove(stored)
    return stored_names


def _match_moved_volume(old: App, new: App, stored_names: dict[str, str]) -> dict[str, str]:
    """Return `{new name: stored name}` for a volume that has moved to a new path, or an empty dict.

    `stored_names` has the matches found so far. A volume counts as moved if exactly one old volume and one new volume
    are still unmatched. If the app has other volumes too, the two unmatched volumes must also have the same size and
    settings. With different settings, the user may have meant to drop the old volume and add an unrelated volume.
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
    """Return an entry of `container.volumes` with the volume's new name replaced by its stored name.

    A persistent volume has the name in `containerPath`, and a mount has it at the start of `hostPath`.
    """
    if volume.persistent:
        return replace(volume, containerPath=stored_names[volume.containerPath])
    volume_name, slash, subpath = (volume.hostPath or "").partition("/")
    return (
        replace(volume, hostPath=f"{stored_names[volume_name]}{slash}{subpath}")
        if volume_name in stored_names
        else volume
    )
