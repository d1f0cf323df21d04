"""The volumes that a way back keeps: those that a release has enlarged or added."""

from __future__ import annotations

from msgspec.structs import replace

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.residents import Residents, ResidentsUnsupported
from mesosctl.shared.marathon_model import App, ModelError, Pod, RunSpec, app_json, parse_app, parse_pod, pod_json
from mesosctl.shared.marathon_model.kept_label import KEPT_VOLUMES, sizes_before
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes, defined_sizes, shown_names, with_kept_volumes
from mesosctl.shared.marathon_model.volume_names import with_volume_names_of


def keeping_volumes(marathon: MarathonClient, earlier: Spec, present: Spec) -> Spec:
    """An earlier definition with the volumes that the instances have got since, as a cancellation would leave it."""
    old, new = _resident(earlier), _resident(present)
    if old is None or new is None or defined_sizes(old) == defined_sizes(new):
        return earlier
    return _with_volumes(earlier, with_kept_volumes(old, new, _existing(marathon, new.id)))


def as_rolled_back(earlier: Spec, failed: Spec, present: Spec) -> Spec:
    """An earlier definition with those volumes of a failed release that the present definition still has."""
    old, new, now = _resident(earlier), _resident(failed), _resident(present)
    if old is None or new is None or now is None:
        return earlier
    return _with_volumes(earlier, with_kept_volumes(old, new, defined_sizes(now)))


def has_larger_volumes(spec: Spec, earlier: Spec) -> bool:
    """Whether a definition has enlarged or added a volume."""
    return bool(describe_kept(earlier, spec))


def with_volumes_of_rollbacks(written: Spec, present: Spec) -> Spec:
    """A file's definition, with the volumes that rollbacks have kept and that it lacks.

    So the file from before a failed release applies again. One that asks for less than that is left to be refused.
    The result has the label of kept volumes only if it needs some.
    """
    floors = sizes_before(specs.labels_of(present))
    if not floors:
        return written
    written = specs.without_labels(written, KEPT_VOLUMES)
    old, new = _resident(present), _resident(written)
    if old is None or new is None:
        return written

    named = _with_stored_names(new, old, added={name for name, floor in floors.items() if not floor})
    asked = defined_sizes(named)
    allowed = {name for name, floor in floors.items() if asked.get(name, 0) >= floor}
    kept = with_kept_volumes(named, old, {name: size for name, size in defined_sizes(old).items() if name in allowed})
    return written if kept == named else _with_volumes(written, kept)


def describe_kept(earlier: Spec, restored: Spec) -> list[str]:
    """A line for each volume that the restored definition has beyond the earlier one."""
    old, new = _resident(earlier), _resident(restored)
    if old is None or new is None:
        return []
    sizes, is_labelled = defined_sizes(old), KEPT_VOLUMES in new.labels
    duty = "" if is_labelled else ", which has to stay in its file"  # an earlier release of Marathon has rolled back
    return [
        _keeps(new, name, sizes.get(name, 0)) + duty
        for name, size in defined_sizes(new).items()
        if size > sizes.get(name, 0)
    ]


def describe_beyond_file(written: Spec, present: Spec) -> list[str]:
    """A line for each volume that `with_volumes_of_rollbacks` adds to a file's definition."""
    if KEPT_VOLUMES not in specs.labels_of(present):
        return []
    kept = _resident(with_volumes_of_rollbacks(written, present))
    if kept is None:
        return []
    floors = sizes_before(kept.labels)
    return [f"{_keeps(kept, name, floor)}, from a release that was rolled back" for name, floor in floors.items()]


def _keeps(spec: RunSpec, name: str, size_before: int) -> str:
    if not size_before:
        return f"{spec.id} keeps its new volume {name}"
    return f"{spec.id} keeps its volume {shown_names(spec)[name]} at {defined_sizes(spec)[name]} MB"


def describe_kept_now(marathon: MarathonClient, earlier: Spec) -> list[str]:
    """The same for the definition that Marathon has after a rollback."""
    try:
        return describe_kept(earlier, specs.current(marathon, earlier["id"])) if specs.has_volumes(earlier) else []
    except NotFound:
        return []


def volume_names(spec: Spec) -> list[str]:
    resident = _resident(spec)
    return list(defined_sizes(resident)) if resident else []


def _with_stored_names(new: RunSpec, old: RunSpec, *, added: set[str]) -> RunSpec:
    """A new volume at another path must not pass for an `added` one that has moved: it would not be empty."""
    if not (isinstance(old, App) and isinstance(new, App) and old.container):
        return new
    volumes = tuple(volume for volume in old.volumes if not (volume.persistent and volume.containerPath in added))
    return with_volume_names_of(replace(old, container=replace(old.container, volumes=volumes)), new)


def _with_volumes(spec: Spec, kept: RunSpec) -> Spec:
    labels = {"labels": kept.labels} if KEPT_VOLUMES in kept.labels else {}
    if isinstance(kept, Pod):
        return {**spec, **labels, "volumes": pod_json(kept)["volumes"]}
    return {**spec, **labels, "container": {**spec["container"], "volumes": app_json(kept)["container"]["volumes"]}}


def _resident(spec: Spec) -> RunSpec | None:
    if not specs.has_volumes(spec):
        return None
    parse = parse_pod if specs.is_pod(spec) else parse_app
    try:
        return parse(specs.definition_of(spec))
    except ModelError:  # a definition of Apache's Marathon, whose volumes never change
        return None


def _existing(marathon: MarathonClient, id: str) -> VolumeSizes:
    try:
        sites = [resident.site for resident in Residents(marathon).list() if resident.app == id and resident.site]
    except ResidentsUnsupported:
        return {}
    sizes: dict[str, int] = {}
    for volume in (volume for site in sites for volume in site.volumes):
        sizes[volume.path] = max(volume.size, sizes.get(volume.path, 0))
    return sizes
