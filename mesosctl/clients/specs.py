"""Apps and pods alike: their definitions, and the calls in which Marathon's API for the two differs."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.clients.state import AppState, Instance, pod_state, states
from mesosctl.definitions.added_fields import ADDED_FIELDS

if TYPE_CHECKING:
    from mesosctl.definitions.files import Definition

Json = dict[str, Any]

RESTARTED = "MESOSCTL_RESTARTED_AT"
"""A label of pods. Marathon has no call that restarts a pod, but it replaces the instances if a label changes."""
_SELECTOR_TERM = re.compile(r"((?:\\.|[^\s=!,\\])+)\s*(?:(==|!=)((?:\\.|[^,\\])+)|(in|notin)\s*\(([^)]*)\))?")


def is_pod(spec: Json) -> bool:
    return "containers" in spec


def has_volumes(spec: Json) -> bool:
    """Whether it has persistent volumes, which Marathon releases when it is destroyed."""
    volumes = (spec if is_pod(spec) else spec.get("container") or {}).get("volumes")
    return any("persistent" in each for each in volumes or ())


def instances_of(spec: Json, default: int = 1) -> int:
    count = ((spec.get("scaling") or {}) if is_pod(spec) else spec).get("instances")
    return count if isinstance(count, int) else default


def with_instances(spec: Json, count: int) -> Json:
    if is_pod(spec):
        return {**spec, "scaling": {"kind": "fixed", **(spec.get("scaling") or {}), "instances": count}}
    return {**spec, "instances": count}


def definition_of(spec: Json) -> Json:
    """The definition without what Marathon adds when it shows one."""
    return {name: value for name, value in spec.items() if name not in ADDED_FIELDS or name == "id"}


def replacement(present: Json, spec: Json) -> Json:
    """A definition that replaces another one, with what it inherits: the number of instances unless it has one, the
    role that later Marathons assign, and the time of a pod's last restart."""
    spec = definition_of(spec)
    if ((spec.get("scaling") or {}) if is_pod(spec) else spec).get("instances") is None:
        spec = with_instances(spec, instances_of(present))
    if "role" in present:
        spec = {"role": present["role"], **spec}
    if is_pod(spec):
        labels = {name: value for name, value in (spec.get("labels") or {}).items() if name != RESTARTED}
        if restarted := (present.get("labels") or {}).get(RESTARTED):
            labels[RESTARTED] = restarted
        spec = {**spec, "labels": labels}
    return spec


def members(group: Json) -> list[Definition]:
    """A group as Marathon shows it, and all apps, pods and groups in it."""
    from mesosctl.definitions.files import Definition, named

    return named(Definition("Marathon", {"groups": [], **group}), None).members


def has_labels(labels: Mapping[str, str], selector: str) -> bool:
    """Whether labels match a valid selector. Marathon selects apps by their labels, but not pods."""

    def plain(text: str) -> str:
        return re.sub(r"\\(.)", r"\1", text.strip())

    for name, comparison, value, membership, values in _SELECTOR_TERM.findall(selector):
        own = labels.get(plain(name))
        choices = [plain(each) for each in ([value] if comparison else values.split(","))]
        operator = comparison or membership
        if own is None or (operator and (own in choices) != (operator in ("==", "in"))):
            return False
    return True


def shown(marathon: MarathonClient, id: str) -> Json:
    """An app as Marathon shows it, or the status of a pod with its definition as `spec`. Raises NotFound."""
    try:
        return marathon.app(id)
    except NotFound as no_app:
        try:
            return marathon.pod(id)
        except NotFound:
            raise no_app from None


def current(marathon: MarathonClient, id: str) -> Json:
    """An app as Marathon shows it, or the definition of a pod. Raises NotFound."""
    document = shown(marathon, id)
    spec: Json = document.get("spec", document)
    return spec


def state_of(marathon: MarathonClient, document: Json, queue: list[Json]) -> AppState:
    """The state of what `shown` has returned."""
    if "spec" in document:
        return pod_state(document, queue, marathon.deployments())
    return states([document], queue)[str(document["id"])]


def versions(marathon: MarathonClient, spec: Json) -> list[str]:
    """The versions that Marathon has kept, the newest first."""
    return (marathon.pod_versions if is_pod(spec) else marathon.versions)(spec["id"])


def at_version(marathon: MarathonClient, spec: Json, version: str) -> Json:
    """Raises NotFound."""
    return (marathon.pod_at if is_pod(spec) else marathon.app_at)(spec["id"], version)


def update(marathon: MarathonClient, spec: Json, fields: Json, *, force: bool, whole: bool = False) -> Deployment:
    """Set fields. `whole` resets all others to their defaults."""
    if is_pod(spec):
        return marathon.update_pod({**({} if whole else definition_of(spec)), **fields, "id": spec["id"]}, force=force)
    return marathon.update(spec["id"], fields, force=force, whole=whole)


def scale(marathon: MarathonClient, spec: Json, count: int, *, force: bool) -> Deployment:
    fields = with_instances(definition_of(spec) if is_pod(spec) else {}, count)
    return update(marathon, spec, fields, force=force)


def restart(marathon: MarathonClient, spec: Json, *, force: bool) -> Deployment:
    if not is_pod(spec):
        return marathon.restart(spec["id"], force=force)
    labels = {**(spec.get("labels") or {}), RESTARTED: datetime.now(UTC).isoformat(timespec="milliseconds")}
    return update(marathon, spec, {"labels": labels}, force=force)


def destroy(marathon: MarathonClient, spec: Json, *, force: bool) -> Deployment:
    return (marathon.destroy_pod if is_pod(spec) else marathon.destroy)(spec["id"], force=force)


def kill(marathon: MarathonClient, id: str, instance: Instance) -> None:
    """Kill an instance. Marathon replaces it, and its volumes stay."""
    if instance.containers:
        marathon.kill_pod_instance(id, instance.task)
    else:
        marathon.kill([instance.task])
