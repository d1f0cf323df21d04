"""Reads the definitions of groups and pods, and changes of groups.

In an update of a group, a list replaces the present one, and a list that is left out keeps it. Apps in a list are whole
definitions, not changes. Ids are relative to the group. Source: Marathon's RAML (types/group.raml) and
docs/application-groups.md.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, TypeVar

import msgspec

from mesosctl.shared.marathon_model.admission import Setup, admit, refusals
from mesosctl.shared.marathon_model.app import App, Network, UnreachableStrategy, UpgradeStrategy
from mesosctl.shared.marathon_model.app_parser import parse_app
from mesosctl.shared.marathon_model.errors import InvalidJson, ValidationError, Violation
from mesosctl.shared.marathon_model.group import ROOT, Group, absolute, find_group, parent, put
from mesosctl.shared.marathon_model.json_reader import read
from mesosctl.shared.marathon_model.pod import Pod, PodContainer, PodEndpoint, Scheduling
from mesosctl.shared.marathon_model.validation import MAX_INT, dependency_violations, id_violations
from mesosctl.shared.marathon_model.versions import same_config

Json = dict[str, Any]
Made = TypeVar("Made")
_replace = msgspec.structs.replace


class _BackoffForm(msgspec.Struct, frozen=True):
    maxLaunchDelay: float | None = None


class _SchedulingForm(msgspec.Struct, frozen=True):
    backoff: _BackoffForm = _BackoffForm()


class _DelayForm(msgspec.Struct, frozen=True):
    """The part of a pod that says whether `maxLaunchDelay` is given."""

    scheduling: _SchedulingForm = _SchedulingForm()


class GroupForm(msgspec.Struct, frozen=True):
    """A group, or a change of one."""

    id: str | None = None
    apps: tuple[dict[str, Any], ...] | None = None
    groups: tuple[dict[str, Any], ...] | None = None
    pods: tuple[dict[str, Any], ...] | None = None
    dependencies: tuple[str, ...] | None = None
    enforceRole: bool = False
    scaleBy: float | None = None
    version: str | None = None


def parse_group(raw: object, *, base: str = ROOT, setup: Setup | None = None) -> Group:
    """A new group. `base` is the group that its id is relative to. Raises InvalidJson, ValidationError."""
    form = read(raw, GroupForm)
    if form.id is None:
        raise InvalidJson(Violation("/id", "error.path.missing"))
    return _updated(Group(absolute(form.id, base)), form, setup or Setup())


def earlier_version(raw: object) -> str | None:
    """The version that a change of a group goes back to, if it does. Raises InvalidJson, ValidationError."""
    form = read(raw, GroupForm)
    if form.version is not None and form != GroupForm(id=form.id, version=form.version):
        raise ValidationError(Violation("/version", "not allowed in conjunction with other properties."))
    return form.version


def update_group(root: Group, id: str, raw: object, *, setup: Setup | None = None) -> Group:
    """The tree after a change of one of its groups, which is created if it does not exist.

    With `scaleBy` the instances of all apps in the group are multiplied, and nothing else changes. `version` is not
    handled here: going back to a version needs the store. Raises InvalidJson, ValidationError.
    """
    form = read(raw, GroupForm)
    old = find_group(root, id)
    if form.scaleBy is None:
        return put(root, _updated(old or Group(id), form, setup or Setup()))
    if form.apps or form.groups or form.pods or form.dependencies or form.enforceRole:
        raise ValidationError(Violation("/scaleBy", "not allowed in conjunction with other properties."))
    if old is None:
        raise ValidationError(Violation("/scaleBy", f"there is no group {id}"))
    return put(root, scaled(old, form.scaleBy))


def scaled(group: Group, factor: float) -> Group:
    """The group with `factor` times the instances, rounded up. Raises ValidationError if a number is too large."""
    if not factor >= 0:
        raise ValidationError(Violation("/scaleBy", "must be at least 0"))
    if any(app.instances * factor > MAX_INT for app in group.apps.values()):
        raise ValidationError(Violation("/scaleBy", "error.max"))
    return _replace(
        group,
        apps={id: _replace(app, instances=math.ceil(app.instances * factor)) for id, app in group.apps.items()},
        groups={id: scaled(below, factor) for id, below in group.groups.items()},
    )


def _updated(old: Group, form: GroupForm, setup: Setup) -> Group:
    wrong = [*id_violations(old.id)] if old.id != ROOT else []
    wrong += refusals("group", {"enforceRole": form.enforceRole}, setup)
    _all(form.pods or (), "/pods", lambda raw: _unchanged_pod(old, raw, setup), wrong)
    fields: dict[str, Any] = {}
    if form.apps is not None:
        made = _all(form.apps, "/apps", lambda raw: _app(old, raw, setup), wrong)
        fields["apps"] = {app.id: app for app in made}
        if len(fields["apps"]) < len(made):
            wrong.append(Violation("/apps", "each id may be used only once"))
    if form.groups is not None:
        groups = _all(form.groups, "/groups", lambda raw: _group(old, raw, setup), wrong)
        fields["groups"] = {group.id: group for group in groups}
        if len(fields["groups"]) < len(groups):
            wrong.append(Violation("/groups", "each id may be used only once"))
    if form.dependencies is not None:
        fields["dependencies"] = tuple(sorted({absolute(id, old.id) for id in form.dependencies}))
        wrong.extend(dependency_violations(fields["dependencies"]))
    if wrong:
        raise ValidationError(*wrong)
    return _replace(old, **fields)


def _app(group: Group, raw: Json, setup: Setup) -> App:
    def parse() -> App:
        return parse_app(raw, base=group.id, network_name=setup.network_name, present=group.apps)

    app = admit("app", raw, parse, setup, group.apps.get(absolute(str(raw.get("id")), group.id)))
    if parent(app.id) != group.id:
        raise ValidationError(_strange(app.id, group))
    return app


def _unchanged_pod(group: Group, raw: Json, setup: Setup) -> None:
    """An export lists a group's pods, or their statuses. They may be sent back, but a group does not change them."""
    spec = raw.get("spec", raw)
    old = group.pods.get(absolute(str(raw.get("id")), group.id))
    if old is not None:
        pod = admit(
            "pod", spec, lambda: parse_pod(spec, base=group.id, network_name=setup.network_name, old=old), setup, old
        )
        if same_config(old, pod) and old.instances == pod.instances:
            return
    raise ValidationError(Violation("/", "a group cannot create or change a pod; use /v2/pods, or mesosctl app run"))


def _group(group: Group, raw: object, setup: Setup) -> Group:
    form = read(raw, GroupForm)
    if form.id is None:
        raise InvalidJson(Violation("/id", "error.path.missing"))
    if form.scaleBy is not None:
        raise ValidationError(Violation("/scaleBy", "is not allowed in a nested group"))
    id = absolute(form.id, group.id)
    if parent(id) != group.id:
        raise ValidationError(
            Violation("/id", f"identifier {id} is not child of {group.id}. Hint: use relative paths.")
        )
    return _updated(group.groups.get(id) or Group(id), form, setup)


def _all(
    items: tuple[dict[str, Any], ...], path: str, make: Callable[[Json], Made], wrong: list[Violation]
) -> list[Made]:
    """Make all items. Errors name the place of each item."""
    made, unreadable = [], list[Violation]()
    for i, raw in enumerate(items):
        try:
            made.append(make(raw))
        except ValidationError as error:
            wrong.extend(_inside(violation, f"{path}({i})") for violation in error.violations)
        except InvalidJson as error:
            unreadable.extend(_inside(detail, f"{path}({i})") for detail in error.violations)
    if unreadable:
        raise InvalidJson(*unreadable)
    return made


def _strange(id: str, group: Group) -> Violation:
    return Violation("/id", f"identifier {id} is not child of {group.id}. Hint: use relative paths.")


def _inside(violation: Violation, path: str) -> Violation:
    return _replace(violation, path=path if violation.path == "/" else path + violation.path)


def parse_pod(raw: object, *, base: str = ROOT, network_name: str | None = None, old: Pod | None = None) -> Pod:
    """A pod.

    `base` is the group that its id is relative to, `network_name` the network for container networks without a name.
    Of the pod that it replaces, `old`, it keeps `maxLaunchDelay` unless it has one, as apps do. Raises InvalidJson.
    """
    given = {name: value for name, value in raw.items() if name != "versionInfo"} if isinstance(raw, dict) else raw
    pod = read(given, Pod)
    if old is not None and read(given, _DelayForm).scheduling.backoff.maxLaunchDelay is None:
        kept = _replace(pod.scheduling.backoff, maxLaunchDelay=old.scheduling.backoff.maxLaunchDelay)
        pod = _replace(pod, scheduling=_replace(pod.scheduling, backoff=kept))
    networks = tuple(
        _replace(network, name=network_name) if network.mode == "container" and not network.name else network
        for network in pod.networks or (Network(mode="host"),)
    )
    if pod.resident:
        pod = _replace(pod, scheduling=_resident(pod.scheduling))
    bridged = networks[0].mode == "container/bridge"
    return _replace(
        pod,
        id=absolute(pod.id, base),
        version="",
        networks=networks,
        containers=tuple(_container(container, bridged) for container in pod.containers),
    )


def _resident(scheduling: Scheduling) -> Scheduling:
    """Fill in the defaults for pods with persistent volumes."""
    if scheduling.unreachableStrategy == UnreachableStrategy():
        scheduling = _replace(scheduling, unreachableStrategy="disabled")
    if scheduling.upgrade == UpgradeStrategy():
        scheduling = _replace(scheduling, upgrade=UpgradeStrategy(maximumOverCapacity=0.0, minimumHealthCapacity=0.5))
    return scheduling


def _container(container: PodContainer, bridged: bool) -> PodContainer:
    endpoints = tuple(_endpoint(endpoint, bridged) for endpoint in container.endpoints)
    return _replace(container, endpoints=endpoints, resourceLimits=container.resourceLimits or None)


def _endpoint(endpoint: PodEndpoint, bridged: bool) -> PodEndpoint:
    return _replace(endpoint, hostPort=0) if bridged and endpoint.hostPort is None else endpoint
