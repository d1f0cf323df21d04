"""Parses the JSON that clients send to define groups and pods, or to update groups.

In an update of a group, a list such as `apps` replaces the current list, and a list that is left out stays as it is.
Each app in a list is a whole definition, not a partial update. Ids are relative to the group. These rules come from the
original Marathon's RAML (types/group.raml) and its docs/application-groups.md.

JSON of the wrong shape raises InvalidJson, and values that break a rule raise ValidationError.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, TypeVar

import msgspec

from mesosctl.shared.marathon_model.admission import Setup, admit, find_refused_fields
from mesosctl.shared.marathon_model.app import App, Network, UnreachableStrategy, UpgradeStrategy
from mesosctl.shared.marathon_model.app_parser import parse_app
from mesosctl.shared.marathon_model.errors import InvalidJson, ValidationError, Violation
from mesosctl.shared.marathon_model.group import ROOT, Group, find_group, make_absolute, parent, put
from mesosctl.shared.marathon_model.json_reader import read
from mesosctl.shared.marathon_model.pod import Pod, PodContainer, PodEndpoint, Scheduling
from mesosctl.shared.marathon_model.validation import MAX_INT, dependency_violations, id_violations
from mesosctl.shared.marathon_model.versions import same_config

Json = dict[str, Any]
Parsed = TypeVar("Parsed")
_replace = msgspec.structs.replace


class _BackoffForm(msgspec.Struct, frozen=True):
    maxLaunchDelay: float | None = None


class _SchedulingForm(msgspec.Struct, frozen=True):
    backoff: _BackoffForm = _BackoffForm()


class _DelayForm(msgspec.Struct, frozen=True):
    """A form with only a pod's `scheduling.backoff.maxLaunchDelay`. The two forms above are its inner levels.

    `Pod` fills in a default for that field, so only this form shows whether the client has set the field.
    """

    scheduling: _SchedulingForm = _SchedulingForm()


class GroupForm(msgspec.Struct, frozen=True):
    """The JSON of a new group, or of an update to a group."""

    id: str | None = None
    apps: tuple[dict[str, Any], ...] | None = None
    groups: tuple[dict[str, Any], ...] | None = None
    pods: tuple[dict[str, Any], ...] | None = None
    dependencies: tuple[str, ...] | None = None
    enforceRole: bool = False
    scaleBy: float | None = None
    version: str | None = None


def parse_rollback_version(raw: object) -> str | None:
    """Return the version that an update rolls a group back to, or None if the update is not a rollback.

    Raise InvalidJson if the JSON cannot be read. Raise ValidationError if `version` comes with any field but `id`.
    """
    form = read(raw, GroupForm)
    if form.version is not None and form != GroupForm(id=form.id, version=form.version):
        raise ValidationError(Violation("/version", "not allowed in conjunction with other properties."))
    return form.version


def update_group(root: Group, id: str, raw: object, *, setup: Setup | None = None) -> Group:
    """Return the tree after applying the update `raw` to the group `id`. The group is created if it does not exist.

    An update with `scaleBy` multiplies the instances of all apps in the group, and changes nothing else. A rollback
    (the field `version`) needs the stored versions, so the caller must handle it. Raise InvalidJson or ValidationError
    if the update is wrong.
    """
    form = read(raw, GroupForm)
    old = find_group(root, id)
    if form.scaleBy is None:
        return put(root, _apply_form(old or Group(id), form, setup or Setup()))

    has_other_changes = form.apps or form.groups or form.pods or form.dependencies or form.enforceRole
    if has_other_changes:
        raise ValidationError(Violation("/scaleBy", "not allowed in conjunction with other properties."))
    if old is None:
        raise ValidationError(Violation("/scaleBy", f"there is no group {id}"))
    return put(root, scale_group(old, form.scaleBy))


def scale_group(group: Group, factor: float) -> Group:
    """Return the group with the instances of all apps in and below it multiplied by `factor`, and rounded up.

    Raise ValidationError if the factor is negative or NaN, or if a result is too large.
    """
    if not factor >= 0:
        raise ValidationError(Violation("/scaleBy", "must be at least 0"))
    if any(app.instances * factor > MAX_INT for app in group.apps.values()):
        raise ValidationError(Violation("/scaleBy", "error.max"))
    return _replace(
        group,
        apps={id: _replace(app, instances=math.ceil(app.instances * factor)) for id, app in group.apps.items()},
        groups={id: scale_group(subgroup, factor) for id, subgroup in group.groups.items()},
    )


def _apply_form(old: Group, form: GroupForm, setup: Setup) -> Group:
    """Return the group `old` with the apps, subgroups and dependencies that the form sets.

    A form may list the group's pods, but must not change them. All violations are collected and raised in one
    ValidationError.
    """
    violations = [*id_violations(old.id)] if old.id != ROOT else []
    violations += find_refused_fields("group", {"enforceRole": form.enforceRole}, setup)
    _parse_items(form.pods or (), "/pods", lambda raw: _require_unchanged_pod(old, raw, setup), violations)

    fields: dict[str, Any] = {}
    if form.apps is not None:
        new_apps = _parse_items(form.apps, "/apps", lambda raw: _parse_member_app(old, raw, setup), violations)
        fields["apps"] = {app.id: app for app in new_apps}
        if len(fields["apps"]) < len(new_apps):
            violations.append(Violation("/apps", "each id may be used only once"))

    if form.groups is not None:
        groups = _parse_items(form.groups, "/groups", lambda raw: _parse_subgroup(old, raw, setup), violations)
        fields["groups"] = {group.id: group for group in groups}
        if len(fields["groups"]) < len(groups):
            violations.append(Violation("/groups", "each id may be used only once"))

    if form.dependencies is not None:
        fields["dependencies"] = tuple(sorted({make_absolute(id, old.id) for id in form.dependencies}))
        violations.extend(dependency_violations(fields["dependencies"]))

    if violations:
        raise ValidationError(*violations)
    return _replace(old, **fields)


def _parse_member_app(group: Group, raw: Json, setup: Setup) -> App:
    """Parse and check one entry of a group's `apps`. The app must be a direct child of the group."""

    def parse() -> App:
        return parse_app(raw, base=group.id, network_name=setup.network_name, present=group.apps)

    old = group.apps.get(make_absolute(str(raw.get("id")), group.id))
    app = admit("app", raw, parse, setup, old)
    if parent(app.id) != group.id:
        raise ValidationError(_make_not_child_violation(app.id, group))
    return app


def _require_unchanged_pod(group: Group, raw: Json, setup: Setup) -> None:
    """Raise ValidationError unless this entry of a group's `pods` matches a pod that the group already has.

    A client may fetch a group's JSON, edit it and send it back, and that JSON includes the pods. So unchanged pods are
    accepted. An entry is either a pod's definition, or a pod's status with the definition under the key `spec`.
    """
    spec = raw.get("spec", raw)
    old = group.pods.get(make_absolute(str(raw.get("id")), group.id))
    if old is not None:
        pod = admit(
            "pod", spec, lambda: parse_pod(spec, base=group.id, network_name=setup.network_name, old=old), setup, old
        )
        if same_config(old, pod) and old.instances == pod.instances:
            return
    raise ValidationError(Violation("/", "a group cannot create or change a pod; use /v2/pods, or mesosctl app run"))


def _parse_subgroup(group: Group, raw: object, setup: Setup) -> Group:
    """Return the subgroup that one entry of a group's `groups` creates or updates. It must be a direct child."""
    form = read(raw, GroupForm)
    if form.id is None:
        raise InvalidJson(Violation("/id", "error.path.missing"))
    if form.scaleBy is not None:
        raise ValidationError(Violation("/scaleBy", "is not allowed in a nested group"))

    id = make_absolute(form.id, group.id)
    if parent(id) != group.id:
        raise ValidationError(_make_not_child_violation(id, group))
    return _apply_form(group.groups.get(id) or Group(id), form, setup)


def _parse_items(
    items: tuple[dict[str, Any], ...], path: str, parse_item: Callable[[Json], Parsed], violations: list[Violation]
) -> list[Parsed]:
    """Call `parse_item` on each entry of the list at `path`, and return the results for the valid entries.

    The violations of invalid entries are appended to `violations`. If any entries cannot be read at all, one
    InvalidJson is raised for all of them. The path of each reported problem includes the entry's position, as in
    `/apps(2)/id`.
    """
    parsed = []
    unreadable: list[Violation] = []
    for i, raw in enumerate(items):
        try:
            parsed.append(parse_item(raw))
        except ValidationError as error:
            violations.extend(_prefix_violation_path(violation, f"{path}({i})") for violation in error.violations)
        except InvalidJson as error:
            unreadable.extend(_prefix_violation_path(detail, f"{path}({i})") for detail in error.violations)
    if unreadable:
        raise InvalidJson(*unreadable)
    return parsed


def _make_not_child_violation(id: str, group: Group) -> Violation:
    return Violation("/id", f"identifier {id} is not child of {group.id}. Hint: use relative paths.")


def _prefix_violation_path(violation: Violation, path: str) -> Violation:
    return _replace(violation, path=path if violation.path == "/" else path + violation.path)


def parse_pod(raw: object, *, base: str = ROOT, network_name: str | None = None, old: Pod | None = None) -> Pod:
    """Return the pod that the JSON defines, with its defaults filled in. Raise InvalidJson if the JSON cannot be read.

    A relative id is resolved against the group `base`. Container networks without a name get `network_name`.

    `old` is the stored pod that is being replaced, if any. If the JSON does not set `maxLaunchDelay`, the pod keeps the
    value that it has in `old`. That field had another default in earlier releases of mesosctl. Applying today's default
    would count as a change, and would restart the pod.
    """
    # Only Marathon sets `versionInfo`, so what the client has sent is dropped.
    pod_fields = {name: value for name, value in raw.items() if name != "versionInfo"} if isinstance(raw, dict) else raw
    pod = read(pod_fields, Pod)
    if old is not None and read(pod_fields, _DelayForm).scheduling.backoff.maxLaunchDelay is None:
        backoff = _replace(pod.scheduling.backoff, maxLaunchDelay=old.scheduling.backoff.maxLaunchDelay)
        pod = _replace(pod, scheduling=_replace(pod.scheduling, backoff=backoff))

    networks: list[Network] = []
    for network in pod.networks or (Network(mode="host"),):
        needs_name = network.mode == "container" and not network.name
        networks.append(_replace(network, name=network_name) if needs_name else network)

    if pod.resident:
        pod = _replace(pod, scheduling=_apply_resident_defaults(pod.scheduling))

    bridged = networks[0].mode == "container/bridge"
    return _replace(
        pod,
        id=make_absolute(pod.id, base),
        version="",
        networks=tuple(networks),
        containers=tuple(_normalize_container(container, bridged) for container in pod.containers),
    )


def _apply_resident_defaults(scheduling: Scheduling) -> Scheduling:
    """Replace the ordinary default strategies in `scheduling` by the defaults for pods with persistent volumes."""
    if scheduling.unreachableStrategy == UnreachableStrategy():
        scheduling = _replace(scheduling, unreachableStrategy="disabled")
    if scheduling.upgrade == UpgradeStrategy():
        scheduling = _replace(scheduling, upgrade=UpgradeStrategy(maximumOverCapacity=0.0, minimumHealthCapacity=0.5))
    return scheduling


def _normalize_container(container: PodContainer, bridged: bool) -> PodContainer:
    endpoints = tuple(_normalize_endpoint(endpoint, bridged) for endpoint in container.endpoints)
    return _replace(container, endpoints=endpoints, resourceLimits=container.resourceLimits or None)


def _normalize_endpoint(endpoint: PodEndpoint, bridged: bool) -> PodEndpoint:
    """If an endpoint on a bridge network has no host port, give it the host port 0, which means any free port."""
    return _replace(endpoint, hostPort=0) if bridged and endpoint.hostPort is None else endpoint
