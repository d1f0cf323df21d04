"""Keeps an app's or pod's persistent volumes when it is rolled back to an earlier definition.

Suppose that a release (a deployment of a new definition) grows a volume from 100 MB to 200 MB, and then fails.
Shrinking the volume again would destroy data. So the rollback deploys the earlier definition, but "keeps" the volume at
200 MB. A volume that the release has added is kept too.

The user's own file may still say 100 MB, and Marathon refuses to shrink a volume. The rollback therefore records the
earlier sizes in the label `KEPT_VOLUMES`, with 0 for an added volume. When the user applies the old file again, that
label tells mesosctl to put the kept sizes into the definition.

This module builds such definitions, and the messages about them.
"""

from msgspec.structs import replace

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.shared.marathon_model import App, ModelError, Pod, RunSpec, app_json, parse_app, parse_pod, pod_json
from mesosctl.shared.marathon_model.kept_label import KEPT_VOLUMES, sizes_before
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes, defined_sizes, shown_names, with_kept_volumes
from mesosctl.shared.marathon_model.volume_names import with_volume_names_of
lazy from mesosctl.clients.residents import Residents, ResidentsUnsupported


def add_kept_volumes(marathon: MarathonClient, earlier: Spec, present: Spec) -> Spec:
    """Return the definition `earlier`, plus the volumes that the definition `present` has added or enlarged.

    Marathon would produce the same definition if the deployment of `present` were cancelled.
    """
    old, new = _parse_if_persistent(earlier), _parse_if_persistent(present)
    if old is None or new is None or defined_sizes(old) == defined_sizes(new):
        return earlier
    return _with_volumes(earlier, with_kept_volumes(old, new, _fetch_existing_sizes(marathon, new.id)))


def add_volumes_of_failed_release(earlier: Spec, failed: Spec, present: Spec) -> Spec:
    """Return the definition `earlier`, plus the volumes that the `failed` release has added or enlarged.

    A volume is only kept if the `present` definition still has it, and at most with its present size.
    """
    old, new, now = _parse_if_persistent(earlier), _parse_if_persistent(failed), _parse_if_persistent(present)
    if old is None or new is None or now is None:
        return earlier
    return _with_volumes(earlier, with_kept_volumes(old, new, defined_sizes(now)))


def has_larger_volumes(spec: Spec, earlier: Spec) -> bool:
    """Return whether `spec` has enlarged or added a volume, compared with `earlier`."""
    return bool(describe_kept_volumes(earlier, spec))


def add_kept_volumes_to_file(written: Spec, present: Spec) -> Spec:
    """Return `written`, the definition from a user's file, completed with the volumes that rollbacks have kept.

    As a result, the user can apply the file from before a failed release again.

    The file may make a volume even smaller than it was before that release. That is a real attempt to shrink the
    volume. Such a volume is left as written, so that Marathon refuses the change.

    The result has the label `KEPT_VOLUMES` only if volumes had to be enlarged or added.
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


def describe_kept_volumes(earlier: Spec, restored: Spec) -> list[str]:
    """Return a message for each volume that is larger in `restored` than in `earlier`, or that is new in it."""
    old, new = _parse_if_persistent(earlier), _parse_if_persistent(restored)
    if old is None or new is None:
        return []

    earlier_sizes = defined_sizes(old)
    return [
        _describe_kept_volume(new, name, earlier_sizes.get(name, 0))
        for name, size in defined_sizes(new).items()
        if size > earlier_sizes.get(name, 0)
    ]


def describe_volumes_added_to_file(written: Spec, present: Spec) -> list[str]:
    """Return a message for each volume that `add_kept_volumes_to_file` would enlarge or add in `written`."""
    if KEPT_VOLUMES not in specs.labels_of(present):
        return []
    kept = _parse_if_persistent(add_kept_volumes_to_file(written, present))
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


def describe_volumes_kept_by_rollback(marathon: MarathonClient, earlier: Spec) -> list[str]:
    """Return a message for each volume that Marathon has kept, now that it has rolled an app back to `earlier`."""
    if not specs.has_volumes(earlier):
        return []
    try:
        return describe_kept_volumes(earlier, specs.fetch_definition(marathon, earlier["id"]))
    except NotFound:
        return []


def list_volume_names(spec: Spec) -> list[str]:
    parsed = _parse_if_persistent(spec)
    return list(defined_sizes(parsed)) if parsed else []


def _with_stored_names(new: RunSpec, old: RunSpec, *, added: set[str]) -> RunSpec:
    """Return `new` with its volumes named as they are in the stored definition `old`.

    A volume's name links the volume to its data. The user may have moved a volume to another path, and the volume must
    then keep its old name. `with_volume_names_of` therefore matches the volumes of `new` to those of `old`.

    `added` has the paths of the volumes that a failed release has added. These volumes are left out of the matching.
    Otherwise a brand-new volume could be mistaken for such a volume at a new path, and would not start empty.
    """
    if not (isinstance(old, App) and isinstance(new, App) and old.container):
        return new
    volumes = tuple(volume for volume in old.volumes if not (volume.persistent and volume.containerPath in added))
    return with_volume_names_of(replace(old, container=replace(old.container, volumes=volumes)), new)


def _with_volumes(spec: Spec, kept: RunSpec) -> Spec:
    """Return the JSON definition `spec` with the volumes of `kept`.

    If `kept` has the label `KEPT_VOLUMES`, the result also gets the labels of `kept`.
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
        # Our parser only rejects definitions from the original Marathon, as opposed to mesosctl's implementation. The
        # original Marathon does not let volumes change, so there is nothing to keep.
        return None


def _fetch_existing_sizes(marathon: MarathonClient, id: str) -> VolumeSizes:
    """Return the real size of each of the app's volumes, by name. If the instances differ, the largest size counts."""
    try:
        # A resident's `site` says where the volumes are, and is None until the volumes have been created.
        sites = [resident.site for resident in Residents(marathon).list() if resident.app == id and resident.site]
    except ResidentsUnsupported:
        return {}

    sizes: dict[str, int] = {}
    for volume in (volume for site in sites for volume in site.volumes):
        sizes[volume.path] = max(volume.size, sizes.get(volume.path, 0))
    return sizes
