"""The names of an app's persistent volumes, which are written as one entry or as two (the volume, and its mount)."""

from __future__ import annotations

import re

from msgspec.structs import replace

from mesosctl.marathon_model.app import App, AppVolume


def volume_name_for(path: str) -> str:
    """The name of a volume that is written as one entry: `var-lib-data` for `/var/lib/data`."""
    return "-".join(re.findall(r"[\w.-]+", path))


def with_volume_names_of(old: App, new: App) -> App:
    """The new definition with the stored names of the volumes that only change between one entry and two.

    A volume's name is part of its reservation, so it cannot change.
    """
    if new.container is None or not old.resident:
        return new
    before, after = _mounted(old), _mounted(new)
    names = {
        after[path]: before[path]
        for path in before.keys() & after.keys()
        if volume_name_for(path) in (before[path], after[path]) and before[path] not in _names(new)
    }
    volumes = tuple(_renamed(volume, names) for volume in new.volumes)
    if set(map(repr, volumes)) == set(map(repr, old.volumes)):
        volumes = old.volumes  # their order alone is no reason to restart
    return replace(new, container=replace(new.container, volumes=volumes))


def _names(app: App) -> set[str]:
    return {volume.containerPath for volume in app.volumes if volume.persistent}


def _mounted(app: App) -> dict[str, str]:
    """The persistent volumes that are mounted whole, by their path in the container."""
    names = _names(app)
    return {mount.containerPath.rstrip("/"): mount.hostPath for mount in app.volumes if mount.hostPath in names}


def _renamed(volume: AppVolume, names: dict[str, str]) -> AppVolume:
    if volume.persistent:
        return replace(volume, containerPath=names.get(volume.containerPath, volume.containerPath))
    top, slash, rest = (volume.hostPath or "").partition("/")
    return replace(volume, hostPath=f"{names[top]}{slash}{rest}") if top in names else volume
