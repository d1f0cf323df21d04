"""Turns deployments into events for the history of each app and pod (see `history.py`).

When a deployment starts, each affected app gets an event that describes its change. The app gets a second event when
the deployment succeeds or is cancelled. The `make_*_events` functions return pairs of an app id and an event. The
caller passes these pairs to `Histories.add`.

Every user who can log in can read the history, but commands, labels and environment variables may contain secrets. So
an event lists the names of the fields that changed, and shows old and new values only for numbers and image names.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any

import msgspec

from mesosctl.runtime.marathon.core.history import EventKind
from mesosctl.runtime.marathon.core.structs import Deployment, HistoryEvent
from mesosctl.shared.durations import format_duration
from mesosctl.shared.marathon_model import RunSpec, config_version, parse_version, same_config
from mesosctl.shared.marathon_model.own_labels import SUSPENDED

_MAX_FIELDS = 20
_MAX_EXPLAINED_APPS = 100
"""A cancellation's event includes the app's current problem, but only for this many apps of one deployment."""
_MAX_CHARACTERS = 100
_IGNORED_VERSION_FIELDS = ("version", "versionInfo")
_IMAGE_PATH_SUFFIXES = ("container.docker.image", ".image.id")
_FREE_FORM_FIELDS = ("env", "environment", "labels")
"""The fields whose keys are chosen by the user."""


def make_start_events(
    deployment: Deployment,
    before: Mapping[str, RunSpec],
    after: Mapping[str, RunSpec],
    rolled_back_ids: Collection[str],
    now: float,
    by: str | None,
) -> Iterator[tuple[str, HistoryEvent]]:
    """Yield an event for each app that the deployment creates, removes, changes, restarts, scales or rolls back.

    `before` and `after` hold the definitions by app id. `by` is the user who made the change.
    """
    # A rollback begins with the failed app. It comes last here, because only the latest removed apps keep their logs.
    for app_id in reversed(deployment.affected) if deployment.undoes else deployment.affected:
        old, new = before.get(app_id), after.get(app_id)
        fields: dict[str, str] = {}
        if new is None:
            kind, message = EventKind.REMOVED, "removed"
        elif old is None:
            instances = "1 instance" if new.instances == 1 else f"{new.instances} instances"
            kind, message = EventKind.CREATED, "created" if _is_parked(new) else f"created with {instances}"
        elif _is_unparked(old, new):
            # A "parked" app is kept at 0 instances, and has a label that says so (see `_is_parked`). Starting the app
            # removes the label. Report that as scaling, and not as a change of the definition.
            kind, message = EventKind.SCALED, f"scaled from {old.instances} to {new.instances}"
        elif app_id in rolled_back_ids or not same_config(old, new):
            fields = dict(_find_differences("", msgspec.to_builtins(old), msgspec.to_builtins(new)))
            kind = EventKind.ROLLED_BACK if app_id in rolled_back_ids else EventKind.CHANGED
            listed = ", ".join(f"{name}{values}" for name, values in fields.items())
            message = f"{kind.replace('-', ' ')} {listed}"
        # A restart is requested by giving an unchanged configuration a new version.
        elif config_version(old) != config_version(new):
            kind, message = EventKind.RESTARTED, "restarted"
        else:
            kind, message = EventKind.SCALED, f"scaled from {old.instances} to {new.instances}"
        yield app_id, _make_event(deployment, kind, message, now, by=by, fields=tuple(fields)[:_MAX_FIELDS])


def _is_parked(spec: RunSpec) -> bool:
    """Return whether a rollback or a restore keeps the app at 0 instances, and has marked it with a label."""
    return SUSPENDED in spec.labels


def _is_unparked(old: RunSpec, new: RunSpec) -> bool:
    """Return whether the change from `old` to `new` only starts a parked app.

    The labels and the number of instances may differ, but nothing else.
    """
    if not _is_parked(old) or _is_parked(new):
        return False
    return same_config(msgspec.structs.replace(old, labels=new.labels), new)


def make_finish_events(deployment: Deployment, now: float) -> Iterator[tuple[str, HistoryEvent]]:
    """Return an event for each app of a deployment that has succeeded, with the time that the deployment took."""
    message = f"deployment finished after {format_duration(max(now - parse_version(deployment.version), 1))}"
    event = _make_event(deployment, EventKind.DEPLOYED, message, now, by=None)
    return ((app_id, event) for app_id in deployment.affected)


def make_cancel_events(
    deployment: Deployment, message: str, now: float, by: str | None, describe_problem: Callable[[str], str]
) -> Iterator[tuple[str, HistoryEvent]]:
    """Yield an event for each app of a cancelled deployment.

    `describe_problem` returns the current problem of an app. The problem is added to the message, because it is usually
    the reason why the deployment was cancelled.
    """
    for number, app_id in enumerate(deployment.affected):
        reason = describe_problem(app_id) if number < _MAX_EXPLAINED_APPS else ""
        text = f"{message}: {reason}" if reason else message
        yield app_id, _make_event(deployment, EventKind.CANCELLED, text, now, by=by)


def _make_event(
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


def _find_differences(path: str, old: Any, new: Any) -> Iterator[tuple[str, str]]:
    """Compare two JSON values, and yield each field that differs.

    A field is yielded as its dotted path and a text with both values, such as `("cpus", " (1 → 2)")`. The text is empty
    if the values must not be shown. `path` is the path of `old` and `new` within the definition, or "" at the top.
    """
    if old == new or path in _IGNORED_VERSION_FIELDS:
        return
    if path.rpartition(".")[2] in _FREE_FORM_FIELDS:
        yield from _find_changed_keys(path, old or {}, new or {})
    elif isinstance(old, dict) and isinstance(new, dict):
        for key in {**old, **new}:
            yield from _find_differences(f"{path}.{key}" if path else key, old.get(key), new.get(key))
    elif path == "containers" and _list_container_names(old) == _list_container_names(new):
        for before, after in zip(old, new, strict=True):
            yield from _find_differences(f"{path}[{before['name']}]", before, after)
    else:
        yield path, _format_safe_values(path, old, new)


def _find_changed_keys(path: str, old: Mapping[str, Any], new: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the path of each key whose value differs, paired with "" because such values are never shown."""
    for key in {**old, **new}:
        if old.get(key) != new.get(key):
            yield f"{path}.{key[:_MAX_CHARACTERS]}", ""


def _list_container_names(containers: list[dict[str, Any]]) -> list[str]:
    return [container["name"] for container in containers]


def _format_safe_values(path: str, old: Any, new: Any) -> str:
    """Return " (old → new)" for numbers and images, which cannot contain a secret, and "" for anything else."""
    if type(old) in (int, float) and type(new) in (int, float):
        return f" ({old:.10g} → {new:.10g})"
    if path.endswith(_IMAGE_PATH_SUFFIXES) and old and new:
        return f" ({old[:_MAX_CHARACTERS]} → {new[:_MAX_CHARACTERS]})"
    return ""
