"""Describes deployments for the history: what changes in each app and pod, and how the deployment ended.

Everybody who may log in reads the history. So it names the fields that changed, but has only the values of numbers and
images: commands, labels and environments may contain secrets.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any

import msgspec

from mesosctl.runtime.marathon.core.diagnosis import duration
from mesosctl.runtime.marathon.core.history import EventKind
from mesosctl.runtime.marathon.core.structs import Deployment, HistoryEvent
from mesosctl.shared.marathon_model import RunSpec, config_version, same_config, seconds

_MAX_FIELDS = 20
_MAX_EXPLAINED = 100
_MAX_CHARACTERS = 100
_VERSIONS = ("version", "versionInfo")
_IMAGES = ("container.docker.image", ".image.id")
_FREE_FORM = ("env", "environment", "labels")
"""Fields whose keys the user chooses."""


def begun(
    deployment: Deployment,
    before: Mapping[str, RunSpec],
    after: Mapping[str, RunSpec],
    returned: Collection[str],
    now: float,
    by: str | None,
) -> Iterator[tuple[str, HistoryEvent]]:
    """An event for each app that the deployment changes. `returned`: the apps that it rolls back."""
    for app_id in deployment.affected:
        old, new = before.get(app_id), after.get(app_id)
        fields: dict[str, str] = {}
        if new is None:
            kind, message = EventKind.REMOVED, "removed"
        elif old is None:
            instances = "1 instance" if new.instances == 1 else f"{new.instances} instances"
            kind, message = EventKind.CREATED, "created" if _is_parked(new) else f"created with {instances}"
        elif (
            _is_parked(old)
            and not _is_parked(new)
            and same_config(msgspec.structs.replace(old, labels=new.labels), new)
        ):
            kind, message = EventKind.SCALED, f"scaled from {old.instances} to {new.instances}"
        elif app_id in returned or not same_config(old, new):
            fields = dict(_differences("", msgspec.to_builtins(old), msgspec.to_builtins(new)))
            kind = EventKind.ROLLED_BACK if app_id in returned else EventKind.CHANGED
            listed = ", ".join(f"{name}{values}" for name, values in fields.items())
            message = f"{kind.replace('-', ' ')} {listed}"
        elif config_version(old) != config_version(new):
            kind, message = EventKind.RESTARTED, "restarted"
        else:
            kind, message = EventKind.SCALED, f"scaled from {old.instances} to {new.instances}"
        yield app_id, _event(deployment, kind, message, now, by=by, fields=tuple(fields)[:_MAX_FIELDS])


def _is_parked(spec: RunSpec) -> bool:
    """Whether `app apply` holds it at no instances. It creates every app with volumes that way, to keep them safe."""
    return "MESOSCTL_SUSPENDED_BY" in spec.labels


def finished(deployment: Deployment, now: float) -> Iterator[tuple[str, HistoryEvent]]:
    message = f"deployment finished after {duration(round(now - seconds(deployment.version)))}"
    event = _event(deployment, EventKind.DEPLOYED, message, now, by=None)
    return ((app_id, event) for app_id in deployment.affected)


def cancelled(
    deployment: Deployment, message: str, now: float, by: str | None, trouble: Callable[[str], str]
) -> Iterator[tuple[str, HistoryEvent]]:
    """An event for each app, with its `trouble`: that is usually why the deployment was given up."""
    for number, app_id in enumerate(deployment.affected):
        reason = trouble(app_id) if number < _MAX_EXPLAINED else ""
        text = f"{message}: {reason}" if reason else message
        yield app_id, _event(deployment, EventKind.CANCELLED, text, now, by=by)


def _event(
    deployment: Deployment, kind: EventKind, message: str, now: float, *, by: str | None, fields: tuple[str, ...] = ()
) -> HistoryEvent:
    return HistoryEvent(
        at=now,
        kind=kind.value,
        message=message,
        by=by,
        version=deployment.version,
        deployment=deployment.id,
        fields=fields,
    )


def _differences(path: str, old: Any, new: Any) -> Iterator[tuple[str, str]]:
    """The paths at which two JSON values differ, each with the values that may be shown."""
    if old == new or path in _VERSIONS:
        return
    if path.rpartition(".")[2] in _FREE_FORM:
        yield from _changed_keys(path, old or {}, new or {})
    elif isinstance(old, dict) and isinstance(new, dict):
        for key in {**old, **new}:
            yield from _differences(f"{path}.{key}" if path else key, old.get(key), new.get(key))
    elif path == "containers" and _names(old) == _names(new):
        for before, after in zip(old, new, strict=True):
            yield from _differences(f"{path}[{before['name']}]", before, after)
    else:
        yield path, _shown_values(path, old, new)


def _changed_keys(path: str, old: Mapping[str, Any], new: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for key in {**old, **new}:
        if old.get(key) != new.get(key):
            yield f"{path}.{key[:_MAX_CHARACTERS]}", ""


def _names(containers: list[dict[str, Any]]) -> list[str]:
    return [container["name"] for container in containers]


def _shown_values(path: str, old: Any, new: Any) -> str:
    """Only numbers and images are known to contain no secret."""
    if type(old) in (int, float) and type(new) in (int, float):
        return f" ({old:.10g} → {new:.10g})"
    if path.endswith(_IMAGES) and old and new:
        return f" ({old[:_MAX_CHARACTERS]} → {new[:_MAX_CHARACTERS]})"
    return ""
