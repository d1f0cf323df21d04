"""Lets mesosctl's commands treat Marathon's apps and pods alike.

Apps and pods keep the same information in different fields, and Marathon has separate API calls for them. The first
half of this module reads and changes definitions of either kind. The functions in the second half take a
`MarathonClient`, and make the right call for the kind.
"""

import posixpath
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime

from mesosctl.clients.added_fields import ADDED_FIELDS
from mesosctl.clients.answers import AppOrPod, QueueAnswer, Spec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.clients.state import AppState, Instance, build_states
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.kept_label import KEPT_VOLUMES
from mesosctl.shared.marathon_model.own_labels import BY_ROLLBACK, RESTARTED, SUSPENDED

MAX_SINGLE_LOOKUPS = 10
"""The most apps or pods that are fetched with a request each. More than these are picked from one listing."""
OWN_LABELS = (RESTARTED, SUSPENDED, KEPT_VOLUMES)
"""The labels in which mesosctl keeps state of its own.

- `RESTARTED` has the time of a pod's last restart.
- `SUSPENDED` marks an app that a rollback or a restore has scaled to zero.
- `KEPT_VOLUMES` is set by the rollback of a failed deployment. If that deployment had added or enlarged volumes, the
  rollback keeps those volumes, and lists them in this label.
"""
_SELECTOR_TERM = re.compile(r"((?:\\.|[^\s=!,\\])+)\s*(?:(==|!=)((?:\\.|[^,\\])+)|(in|notin)\s*\(([^)]*)\))?")
"""Matches one term of a label selector: `NAME`, `NAME==VALUE`, `NAME!=VALUE`, `NAME in (A,B)` or `NAME notin (A,B)`.

Its groups are the name, `==` or `!=`, the value, `in` or `notin`, and the list of values. A backslash escapes the next
character.
"""


def is_pod(spec: Spec) -> bool:
    return "containers" in spec


def has_volumes(spec: Spec) -> bool:
    """Check whether an app or a pod has persistent volumes. Destroying the app or pod would release those volumes."""
    section = spec if is_pod(spec) else spec.get("container") or {}
    volumes = section.get("volumes")
    return any("persistent" in volume for volume in volumes or ())


def instances_of(spec: Spec, default: int = 1) -> int:
    """Return the number of instances that a definition asks for, or `default` if it does not say."""
    count = stated_instances(spec)
    return count if isinstance(count, int) else default


def with_instances(spec: Spec, count: int) -> Spec:
    if is_pod(spec):
        return {**spec, "scaling": {"kind": "fixed", **(spec.get("scaling") or {}), "instances": count}}
    return {**spec, "instances": count}


def definition_of(spec: Spec) -> Spec:
    """Return the definition without the status fields that Marathon adds in its responses, such as `tasks`."""
    return {name: value for name, value in spec.items() if name not in ADDED_FIELDS or name == "id"}


def stated_instances(spec: Spec) -> int | None:
    """Return the number of instances that a definition asks for, or None if it does not say."""
    section = (spec.get("scaling") or {}) if is_pod(spec) else spec
    count: int | None = section.get("instances")
    return count


def labels_of(spec: Spec) -> dict[str, str]:
    labels = spec.get("labels")
    return labels if isinstance(labels, dict) else {}


def without_labels(spec: Spec, *names: str) -> Spec:
    if labels_of(spec).keys().isdisjoint(names):
        return spec
    return {**spec, "labels": {name: value for name, value in labels_of(spec).items() if name not in names}}


def suspend_for_rollback(spec: Spec) -> Spec:
    """Return the definition scaled to zero, with a label that marks it as suspended by a rollback.

    When the user next deploys the app, `build_replacement` sees the label and starts the app again.
    """
    return {**with_instances(spec, 0), "labels": {**labels_of(spec), SUSPENDED: BY_ROLLBACK}}


def is_suspended_by_rollback(spec: Spec) -> bool:
    return SUSPENDED in labels_of(spec) and instances_of(spec) == 0


def build_replacement(present: Spec, spec: Spec) -> Spec:
    """Return the definition to send to Marathon when the user's new `spec` replaces the `present` definition.

    The result is `spec`, with three values taken over from `present`:

    - The number of instances, unless `spec` states a number.
    - The `role`, because newer Marathons assign a role by themselves.
    - The `OWN_LABELS`, because removing a label would restart the app.

    There is one exception. If a rollback has suspended the app, the replacement resumes it. No labels are taken over in
    that case, and the default number of instances is 1.
    """
    spec = without_labels(definition_of(spec), *OWN_LABELS)
    resumes = is_suspended_by_rollback(present)
    if stated_instances(spec) is None:
        spec = with_instances(spec, 1 if resumes else instances_of(present))

    if "role" in present:
        spec = {"role": present["role"], **spec}
    inherited = {name: value for name, value in labels_of(present).items() if name in OWN_LABELS and not resumes}
    return {**spec, "labels": {**labels_of(spec), **inherited}} if inherited else spec


def has_labels(labels: Mapping[str, str], selector: str) -> bool:
    """Check whether labels match a selector such as `tier==web,env in (a,b)`. The selector is not validated.

    Marathon can filter apps with such a selector, but it cannot filter pods. So pods are filtered with this function.
    """

    def unescape(text: str) -> str:
        return re.sub(r"\\(.)", r"\1", text.strip())

    for name, comparison, value, membership, values in _SELECTOR_TERM.findall(selector):
        label_value = labels.get(unescape(name))
        choices = [unescape(choice) for choice in ([value] if comparison else values.split(","))]
        operator = comparison or membership
        if label_value is None:
            return False

        # A term without an operator only requires that the label exists.
        must_be_among_choices = operator in ("==", "in")
        is_among_choices = label_value in choices
        if operator and is_among_choices != must_be_among_choices:
            return False
    return True


def fetch_app_or_pod(marathon: MarathonClient, id: str) -> AppOrPod:
    """Return the app with this id, or the pod if there is no such app. Raises NotFound if neither exists."""
    try:
        return marathon.app(id)
    except NotFound as no_app:
        try:
            return marathon.pod(id)
        except NotFound:
            raise no_app from None


def fetch_definition(marathon: MarathonClient, id: str) -> Spec:
    """Return the current definition of an app or a pod. Raises NotFound."""
    return fetch_app_or_pod(marathon, id).spec


def fetch_definitions(marathon: MarathonClient, ids: Collection[str]) -> dict[str, Spec]:
    """Return the definitions of these apps and pods by id, with each app's tasks. Unknown ids are left out."""
    definitions = {}
    if len(ids) <= MAX_SINGLE_LOOKUPS:
        for id in ids:
            with suppress(NotFound):
                definitions[id] = fetch_definition(marathon, id)
        return definitions

    definitions = {app.id: app.spec for app in fetch_apps(marathon, ids, embed=("tasks",))}
    definitions |= {pod.id: pod.spec for pod in fetch_pods(marathon, set(ids) - definitions.keys())}
    return {id: definitions[id] for id in ids if id in definitions}


def fetch_apps(marathon: MarathonClient, ids: Collection[str], *, embed: Sequence[str]) -> list[AppOrPod]:
    """Return those of these apps that exist, with the parts of their state that `embed` lists."""
    wanted = set(ids)
    # Marathon lists the apps whose id contains a text. The common path of only two ids may match a whole cluster.
    texts = sorted(wanted) if len(wanted) <= MAX_SINGLE_LOOKUPS else [posixpath.commonpath(wanted)]
    apps = {app.id: app for text in texts for app in marathon.apps(id=text, embed=embed) if app.id in wanted}
    return list(apps.values())


def fetch_pods(marathon: MarathonClient, ids: Collection[str]) -> list[AppOrPod]:
    """Return those of these pods that exist, with their state."""
    if len(ids) > MAX_SINGLE_LOOKUPS:
        return [pod for pod in marathon.pods() if pod.id in ids]

    pods = []
    for id in ids:
        with suppress(NotFound):
            pods.append(marathon.pod(id))
    return pods


def state_of(marathon: MarathonClient, spec: AppOrPod, queue: Sequence[QueueAnswer] = ()) -> AppState:
    """Return the state of an app or a pod.

    `queue` is Marathon's launch queue. For a pod, the deployments are fetched separately, because Marathon's report on
    a pod does not list them.
    """
    return build_states([spec], queue, marathon.deployments() if spec.kind == "pod" else ())[spec.id]


def versions(marathon: MarathonClient, spec: Spec) -> list[str]:
    """Return the versions of an app or a pod that Marathon has kept, the newest first."""
    return (marathon.pod_versions if is_pod(spec) else marathon.versions)(spec["id"])


def health_checks_of(spec: Spec) -> list[Spec]:
    if is_pod(spec):
        return [container["healthCheck"] for container in spec["containers"] if container.get("healthCheck")]
    return list(spec.get("healthChecks") or ())


def find_longest_grace(*definitions: Spec) -> float:
    """Return the longest grace period that a health check of these apps and pods states, or 0."""
    checks = (check for definition in definitions for check in health_checks_of(definition))
    return max((check.get("gracePeriodSeconds") or 0 for check in checks), default=0)


def fetch_version(marathon: MarathonClient, spec: Spec, version: str) -> Spec:
    """Return the definition that an app or a pod had in a version. Raises NotFound."""
    return (marathon.pod_at if is_pod(spec) else marathon.app_at)(spec["id"], version)


def collect_versions(group: Spec) -> dict[str, str]:
    """Return the version of each app and pod in a group that Marathon has reported, at any depth, by id."""
    pods = (pod.get("spec", pod) for pod in group.get("pods") or ())
    versions = {spec["id"]: spec.get("version", "") for spec in (*(group.get("apps") or ()), *pods)}
    for subgroup in group.get("groups") or ():
        versions |= collect_versions(subgroup)
    return versions


def update(
    marathon: MarathonClient,
    spec: Spec,
    fields: Spec,
    *,
    force: bool,
    replaces_definition: bool = False,
    check: StartupCheck | None = None,
    image_of: str | None = None,
    based_on: str | None = None,
) -> Deployment:
    """Set fields of the app or pod `spec`. With `replaces_definition`, all other fields are reset to their defaults."""
    if is_pod(spec):
        # A pod has no partial update, so the fields that stay must be sent too.
        kept_fields = {} if replaces_definition else definition_of(spec)
        return marathon.update_pod(
            {**kept_fields, **fields, "id": spec["id"]}, force=force, check=check, image_of=image_of, based_on=based_on
        )
    return marathon.update(
        spec["id"],
        fields,
        force=force,
        replaces_definition=replaces_definition,
        check=check,
        image_of=image_of,
        based_on=based_on,
    )


def make_scaling_fields(spec: Spec, count: int) -> Spec:
    """Return the fields to pass to `update` in order to set the number of instances."""
    fields = with_instances(definition_of(spec) if is_pod(spec) else {}, count)
    # Remove the SUSPENDED label only when scaling from or to zero. In any other case, changing a label would restart
    # the running instances.
    if SUSPENDED in labels_of(spec) and 0 in (count, instances_of(spec)):
        fields["labels"] = without_labels(spec, SUSPENDED)["labels"]
    return fields


def stamp_pod_for_restart(spec: Spec) -> Spec:
    """Return a pod's definition with the current time in its `RESTARTED` label, so that storing it restarts the pod."""
    now = datetime.now(UTC).isoformat(timespec="milliseconds")
    return {**definition_of(spec), "labels": {**labels_of(spec), RESTARTED: now}}


def restart(marathon: MarathonClient, spec: Spec, *, force: bool, check: StartupCheck | None = None) -> Deployment:
    if is_pod(spec):
        return marathon.update_pod(stamp_pod_for_restart(spec), force=force, check=check, based_on=spec.get("version"))
    return marathon.restart(spec["id"], force=force, check=check)


def destroy(marathon: MarathonClient, spec: Spec, *, force: bool) -> Deployment:
    return (marathon.destroy_pod if is_pod(spec) else marathon.destroy)(spec["id"], force=force)


def kill(marathon: MarathonClient, id: str, instance: Instance) -> None:
    """Kill an instance. Marathon replaces it, and its volumes stay."""
    # Only an instance of a pod has `containers`. For such an instance, the field `task` holds the instance's id.
    if instance.containers:
        marathon.kill_pod_instance(id, instance.task)
    else:
        marathon.kill([instance.task])
