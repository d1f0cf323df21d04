"""The volumes that a way back keeps: those that a release has enlarged or added."""

from __future__ import annotations

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.residents import Residents, ResidentsUnsupported
from mesosctl.shared.marathon_model import ModelError, Pod, RunSpec, app_json, parse_app, parse_pod, pod_json
from mesosctl.shared.marathon_model.volume_changes import VolumeSizes, defined_sizes, shown_names, with_kept_volumes


def keeping_volumes(marathon: MarathonClient, earlier: Spec, present: Spec) -> Spec:
    """An earlier definition with the volumes that the instances have got since, as a cancellation would leave it."""
    old, new = _resident(earlier), _resident(present)
    if old is None or new is None or defined_sizes(old) == defined_sizes(new):
        return earlier
    kept = with_kept_volumes(old, new, _existing(marathon, new.id))
    if isinstance(kept, Pod):
        return {**earlier, "volumes": pod_json(kept)["volumes"]}
    return {**earlier, "container": app_json(kept)["container"]}


def describe_kept(earlier: Spec, restored: Spec) -> list[str]:
    """A line for each volume that the restored definition has beyond the earlier one."""
    old, new = _resident(earlier), _resident(restored)
    if old is None or new is None:
        return []
    sizes, paths, lines = defined_sizes(old), shown_names(new), []
    for name, size in defined_sizes(new).items():
        if name not in sizes:
            lines.append(f"{new.id} keeps its new volume {name}, which has to stay in its file")
        elif size > sizes[name]:
            lines.append(f"{new.id} keeps its volume {paths[name]} at {size} MB, which has to stay in its file")
    return lines


def describe_kept_now(marathon: MarathonClient, earlier: Spec) -> list[str]:
    """The same for the definition that Marathon has after a rollback."""
    try:
        return describe_kept(earlier, specs.current(marathon, earlier["id"])) if specs.has_volumes(earlier) else []
    except NotFound:
        return []


def volume_names(spec: Spec) -> list[str]:
    resident = _resident(spec)
    return list(defined_sizes(resident)) if resident else []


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
