"""Versions of definitions, and what a change between two of them means for instances.

A version is a time. Each change of the tree gets a new one, and so do the apps, pods and groups that it changes. A
change of nothing but the number of instances keeps the time of the last change of the configuration, by which instances
are compared.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime
from typing import TypeVar

import msgspec

from mesosctl.shared.marathon_model.app import App, AppVersionInfo
from mesosctl.shared.marathon_model.group import Group, RunSpec
from mesosctl.shared.marathon_model.names import is_shortened, keeps_cut_name
from mesosctl.shared.marathon_model.pod import Pod

_replace = msgspec.structs.replace
_Spec = TypeVar("_Spec", bound=RunSpec)


def version_text(seconds: float) -> str:
    """A time since the epoch as in all of Marathon's JSON: `2026-01-31T12:00:00.000Z`."""
    at = datetime.fromtimestamp(round(seconds, 3), UTC)
    return f"{at:%Y-%m-%dT%H:%M:%S}.{at.microsecond // 1000:03}Z"


def seconds(version: str) -> float:
    """The time of a version, since the epoch."""
    return datetime.fromisoformat(version).timestamp()


def next_version(now: float, last: str) -> str:
    """A version later than the last one, even within the same millisecond or after the clock was set back."""
    version = version_text(now)
    return version if version > last else version_text(seconds(last) + 0.001)


def config_version(spec: RunSpec) -> str:
    """The time of the last change of anything but the number of instances."""
    if spec.versionInfo is not None:
        return spec.versionInfo.lastConfigChangeAt
    return spec.version


def same_config(old: RunSpec, new: RunSpec) -> bool:
    """Whether two definitions differ at most in the number of instances and in their versions."""
    return _config(old) == _config(new)


def needs_restart(old: RunSpec, new: RunSpec) -> bool:
    """Whether instances of the old definition must be replaced: it differs, or a restart was requested."""
    return not same_config(old, new) or config_version(old) != config_version(new)


def only_scales(old: RunSpec, new: RunSpec) -> bool:
    """Whether the number of instances changes, and nothing else."""
    return old.instances != new.instances and not needs_restart(old, new)


def _config(spec: RunSpec) -> RunSpec:
    """The fields that count in a comparison; the order of constraints and health checks does not."""
    if isinstance(spec, Pod):
        return _replace(spec, version="", versionInfo=None, scaling=_replace(spec.scaling, instances=0))
    return _replace(
        spec,
        version="",
        versionInfo=None,
        instances=0,
        constraints=tuple(sorted(spec.constraints, key=repr)),
        healthChecks=tuple(sorted(spec.healthChecks, key=repr)),
    )


def versioned(
    old: Group, new: Group, version: str, *, restart: Collection[str] = (), returned: Collection[str] = ()
) -> Group:
    """The new tree with this version in everything that differs from the old tree, and in the groups above it.

    `restart`: apps that count as changed. `returned`: apps that are back at an earlier definition, whose instances are
    used again.
    """
    if new is old and not restart:
        return old
    apps = {id: _versioned(old.apps.get(id), app, version, restart, returned) for id, app in new.apps.items()}
    pods = {id: _versioned(old.pods.get(id), pod, version, restart, returned) for id, pod in new.pods.items()}
    groups = {
        id: versioned(old.groups.get(id) or Group(id), group, version, restart=restart, returned=returned)
        for id, group in new.groups.items()
    }
    candidate = _replace(new, apps=apps, pods=pods, groups=groups, version=old.version)
    return old if candidate == old and old.version else _replace(candidate, version=version)


def _versioned(
    before: _Spec | None, spec: _Spec, version: str, restart: Collection[str], returned: Collection[str]
) -> _Spec:
    if spec is before and spec.id not in restart:
        return spec
    if spec.id in restart:
        configured = version
    elif spec.id in returned:
        configured = config_version(spec)
    elif before is None or before.versionInfo is None or not same_config(before, spec):
        configured = version
    elif before.instances != spec.instances:
        configured = config_version(before)
    else:
        return before
    has_hashed_name = is_shortened(spec.id) and not keeps_cut_name(before or spec)
    defined = before if before is not None and same_config(before, spec) else spec
    is_never_root = isinstance(defined, App) and defined.is_never_root
    states_strategy = spec.versionInfo is not None and spec.versionInfo.statesStrategy
    info = AppVersionInfo(
        version, configured, hashedName=has_hashed_name, neverRoot=is_never_root, statesStrategy=states_strategy
    )
    return _replace(spec, version=version, versionInfo=info)
