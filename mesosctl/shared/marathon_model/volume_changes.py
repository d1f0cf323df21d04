"""The rules for changing the persistent volumes of an app or a pod (a `RunSpec`).

A definition must always include every volume that its instances have. So a change may add or enlarge a volume, but
cannot drop it, shrink it or move it to another disk. A rollback follows the same rules: it restores an earlier
definition, but keeps any volume that has been added or enlarged since then.

Throughout this module, `existing` lists the volumes that an app's or a pod's instances really have, which may lag
behind the definition. If a volume's size differs between instances, `existing` has the largest size.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from mesosctl.shared.marathon_model.app import App, AppVolume, PersistentVolume
from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.kept_label import with_sizes_before
from mesosctl.shared.marathon_model.pod import Pod, PodVolume
from mesosctl.shared.marathon_model.volume_names import volume_paths

VolumeSizes = Mapping[str, int]
"""Sizes in MB, by the volume's name."""

_COPY_ADVICE = "copy the data to a new app with `mesosctl volume export` and `mesosctl volume import`"


def persistent_volumes(spec: RunSpec) -> tuple[tuple[str, PersistentVolume], ...]:
    """Return each persistent volume with its name. In an app, the name is the volume's path in the sandbox."""
    if isinstance(spec, Pod):
        return tuple((volume.name, volume.persistent) for volume in spec.volumes if volume.persistent)
    return tuple((volume.containerPath, volume.persistent) for volume in spec.volumes if volume.persistent)


def defined_sizes(spec: RunSpec) -> VolumeSizes:
    return {name: volume.size for name, volume in persistent_volumes(spec)}


def shown_names(spec: RunSpec) -> dict[str, str]:
    """Map each volume's name to the name to use in messages. For an app, messages use the volume's mount path."""
    return volume_paths(spec) if isinstance(spec, App) else {name: name for name in defined_sizes(spec)}


def volume_violations(old: RunSpec, new: RunSpec, existing: VolumeSizes) -> Iterator[Violation]:
    """Yield the reasons why a resident app or pod cannot change from `old` to `new`.

    Only the volumes and sizes in `existing` are protected. So a change may drop a volume that no instance has received
    yet, and may undo an enlargement that has not reached any instance.
    """
    if type(old) is not type(new):
        yield Violation("/", f"{new.id}, which is resident, cannot change between app and pod")
        return
    field = "/volumes" if isinstance(new, Pod) else "/container/volumes"
    for message, fix in _find_forbidden_changes(old, new, existing):
        yield Violation(field, message, fix=fix)


def _find_forbidden_changes(old: RunSpec, new: RunSpec, existing: VolumeSizes) -> Iterator[tuple[str, str]]:
    """Yield (message, fix) for volumes that would be dropped, moved to another disk or shrunk, or that cannot grow."""
    before = dict(persistent_volumes(old))
    after = dict(persistent_volumes(new))
    shown = shown_names(old)

    dropped = ", ".join(shown[name] for name in before if name in existing and name not in after)
    added = ", ".join(path for name, path in shown_names(new).items() if name not in before)
    if dropped and added:
        fix = (
            "keep the names" if isinstance(new, Pod) else "move one volume at a time; add or enlarge in another release"
        )
        yield f"it is unclear which volume of {new.id} is which: it has {dropped}, and would have {added}", fix
    elif dropped:
        yield f"{new.id} cannot drop a volume: {dropped}", f"keep it in the definition, or {_COPY_ADVICE}"

    for name in sorted(before.keys() & after.keys() & existing.keys()):
        old_volume, new_volume = before[name], after[name]
        subject = f"the volume {shown[name]} of {new.id}"
        protected_size = min(old_volume.size, existing[name])
        differs_beyond_size = replace(new_volume, size=old_volume.size) != old_volume
        if differs_beyond_size:
            yield f"{subject} cannot move to another disk", f"keep its type, maxSize and constraints, or {_COPY_ADVICE}"
        elif new_volume.size < protected_size:
            yield (
                f"{subject} cannot shrink from {protected_size} to {new_volume.size} MB",
                f"set its size to {protected_size}, or {_COPY_ADVICE}",
            )
        elif new_volume.size > old_volume.size and new_volume.type == "mount":
            yield (
                f"{subject} is a whole mount disk, and cannot grow",
                f"keep its size at {old_volume.size}, or {_COPY_ADVICE}",
            )


def with_kept_volumes(earlier: RunSpec, present: RunSpec, existing: VolumeSizes) -> RunSpec:
    """Return the definition to roll back to: `earlier`, plus the volumes that `present` has enlarged or added.

    `present` is the current definition. The user's file with the earlier definition no longer matches the result, and
    would be refused for shrinking or dropping a volume. To keep that file usable, the result gets a label with the
    sizes that the kept volumes had in `earlier` (see `kept_label.py`).

    An added volume is kept but not mounted, because its mount may be what broke the current version. If `earlier` has
    no persistent volumes at all, it is returned unchanged.
    """
    earlier_sizes = defined_sizes(earlier)
    kept: dict[str, PersistentVolume] = {}
    for name, persistent in persistent_volumes(present):
        size = min(persistent.size, existing.get(name, 0))
        if size > earlier_sizes.get(name, 0):
            kept[name] = replace(persistent, size=size)
    if not kept or not earlier_sizes:
        return earlier

    sizes_before = {name: earlier_sizes.get(name, 0) for name in kept}
    earlier = replace(earlier, labels=with_sizes_before(earlier.labels, sizes_before))

    added = [name for name in kept if name not in earlier_sizes]
    if isinstance(earlier, Pod):
        pod_volumes = [
            replace(volume, persistent=kept.get(volume.name, volume.persistent)) for volume in earlier.volumes
        ]
        return replace(earlier, volumes=(*pod_volumes, *(PodVolume(name, persistent=kept[name]) for name in added)))

    assert earlier.container
    volumes = [
        replace(volume, persistent=kept.get(volume.containerPath, volume.persistent)) if volume.persistent else volume
        for volume in earlier.volumes
    ]
    volumes += (AppVolume(name, "RW", persistent=kept[name]) for name in added)
    return replace(earlier, container=replace(earlier.container, volumes=tuple(volumes)))
