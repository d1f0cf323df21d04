"""Keeps an app's or pod's persistent volumes when it is rolled back to an earlier definition.

If a release (a deployment of a new definition) has enlarged or added a volume, undoing that would destroy data. So a
rollback deploys the earlier definition with the volumes as they are now, and these are called "kept". The label
`KEPT_VOLUMES` records their earlier sizes, with 0 for an added volume, so that the user's file from before the release
can still be applied. This module builds such definitions, and the messages about them.

A `Spec` is a definition as JSON, and a `RunSpec` is a parsed one.
"""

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


def add_kept_volumes(marathon: MarathonClient, earlier: Spec, present: Spec) -> Spec:
    """Return the definition `earlier`, with the volumes that have been added or enlarged since.

    This is the same definition that cancelling the deployment would leave.
    """
    old, new = _parse_if_persistent(earlier), _parse_if_persistent(present)
    if old is None or new is None or defined_sizes(old) == defined_sizes(new):
        return earlier
    return _with_volumes(earlier, with_kept_volumes(old, new, _fetch_existing_sizes(marathon, new.id)))


def add_volumes_of_failed_release(earlier: Spec, failed: Spec, present: Spec) -> Spec:
    """Return the definition `earlier`, with those volumes of the `failed` release that `present` still has."""
    old, new, now = _parse_if_persistent(earlier), _parse_if_persistent(failed), _parse_if_persistent(present)
    if old is None or new is None or now is None:
        return earlier
    return _with_volumes(earlier, with_kept_volumes(old, new, defined_sizes(now)))


def has_larger_volumes(spec: Spec, earlier: Spec) -> bool:
    """Return whether `spec` has enlarged or added a volume, compared with `earlier`."""
    return bool(describe_kept(earlier, spec))


def with_volumes_of_rollbacks(written: Spec, present: Spec) -> Spec:
    """Return `written`, the definition in a user's file, with any volumes that rollbacks have kept and that it lacks.

    This lets the user apply the file from before a failed release again. If the file gives a volume even less than its
    size before that release, the volume is left as written, so that Marathon refuses to shrink it. The result has the
    label `KEPT_VOLUMES` only if volumes had to be enlarged or added.
    """
    earlier_sizes = sizes_before(specs.labels_of(present))
    if not earlier_sizes:
        return written

    written = specs.without_labels(written, KEPT_VOLUMES)
    stored, from_file = _parse_if_persistent(present), _parse_if_persistent(written)
    if stored is None or from_file is None:
        return written

    added = {name for name, earlier_size in earlier_sizes.items() if not earlier_size}
    requested = _with_stored_names(from_file, stored, added=added)
    requested_sizes = defined_sizes(requested)

    keepable = {name for name, earlier_size in earlier_sizes.items() if requested_sizes.get(name, 0) >= earlier_size}
    sizes_to_keep = {name: size for name, size in defined_sizes(stored).items() if name in keepable}
    kept = with_kept_volumes(requested, stored, sizes_to_keep)
    return written if kept == requested else _with_volumes(written, kept)


def describe_kept(earlier: Spec, restored: Spec) -> list[str]:
    """Return a message for each volume that is larger in `restored` than in `earlier`, or that is new in it."""
    old, new = _parse_if_persistent(earlier), _parse_if_persistent(restored)
    if old is None or new is None:
        return []

    earlier_sizes = defined_sizes(old)
    is_labelled = KEPT_VOLUMES in new.labels
    # A rollback by an older Marathon sets no label, so the user has to keep the volume in the file.
    reminder = "" if is_labelled else ", which has to stay in its file"
    return [
        _describe_kept_volume(new, name, earlier_sizes.get(name, 0)) + reminder
        for name, size in defined_sizes(new).items()
        if size > earlier_sizes.get(name, 0)
    ]


def describe_beyond_file(written: Spec, present: Spec) -> list[str]:
    """Return a message for each volume that `with_volumes_of_rollbacks` enlarges or adds in a file's definition."""
    if KEPT_VOLUMES not in specs.labels_of(present):
        return []
    kept = _parse_if_persistent(with_volumes_of_rollbacks(written, present))
    if kept is None:
        return []
    earlier_sizes = sizes_before(kept.labels)
    return [
        f"{_describe_kept_volume(kept, name, earlier_size)}, from a release that was rolled back"
        for name, earlier_size in earlier_sizes.items()
    ]


def _describe_kept_volume(spec: RunSpec, name: str, size_before: int) -> str:
    if not size_before:
        return f"{spec.id} keeps its new volume {name}"
    return f"{spec.id} keeps its volume {shown_names(spec)[name]} at {defined_sizes(spec)[name]} MB"


def describe_kept_now(marathon: MarathonClient, earlier: Spec) -> list[str]:
    """Return a message for each volume that Marathon has kept, now that it has rolled an app back to `earlier`."""
    if not specs.has_volumes(earlier):
        return []
    try:
        return describe_kept(earlier, specs.fetch_definition(marathon, earlier["id"]))
    except NotFound:
        return []


def list_volume_names(spec: Spec) -> list[str]:
    parsed = _parse_if_persistent(spec)
    return list(defined_sizes(parsed)) if parsed else []


def _with_stored_names(new: RunSpec, old: RunSpec, *, added: set[str]) -> RunSpec:
    """Return `new` with its volumes named as they are in the stored definition `old`.

    That matters for a volume that has moved to another path. The volumes in `added`, which a failed release has added,
    are not matched. Otherwise a new volume could be mistaken for one of them that has moved, and would not start empty.
    """
    if not (isinstance(old, App) and isinstance(new, App) and old.container):
        return new
    volumes = tuple(volume for volume in old.volumes if not (volume.persistent and volume.containerPath in added))
    return with_volume_names_of(replace(old, container=replace(old.container, volumes=volumes)), new)


def _with_volumes(spec: Spec, kept: RunSpec) -> Spec:
    """Return the JSON definition `spec` with the volumes of `kept`.

    If `kept` has the label `KEPT_VOLUMES`, its labels are taken over too.
    """
    labels = {"labels": kept.labels} if KEPT_VOLUMES in kept.labels else {}
    if isinstance(kept, Pod):
        return {**spec, **labels, "volumes": pod_json(kept)["volumes"]}
    return {**spec, **labels, "container": {**spec["container"], "volumes": app_json(kept)["container"]["volumes"]}}


def _parse_if_persistent(spec: Spec) -> RunSpec | None:
    """Return the parsed app or pod, or None if it has no persistent volumes or cannot be parsed."""
    if not specs.has_volumes(spec):
        return None
    parse = parse_pod if specs.is_pod(spec) else parse_app
    try:
        return parse(specs.definition_of(spec))
    except ModelError:
        # Only the original Marathon stores definitions that our parser rejects, and its volumes never change.
        return None


def _fetch_existing_sizes(marathon: MarathonClient, id: str) -> VolumeSizes:
    """Return the size of each volume that the app's instances really have, by name. The largest instance counts."""
    try:
        # A "resident" is an instance with persistent volumes. Its `site` lists them, and is None until they exist.
        sites = [resident.site for resident in Residents(marathon).list() if resident.app == id and resident.site]
    except ResidentsUnsupported:
        return {}

    sizes: dict[str, int] = {}
    for volume in (volume for site in sites for volume in site.volumes):
        sizes[volume.path] = max(volume.size, sizes.get(volume.path, 0))
    return sizes
