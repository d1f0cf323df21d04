"""Gives versions to changed apps, pods and groups, and decides whether a change restarts their instances.

A version is a timestamp. Each change to the tree of groups gets a new version, which is set on the apps, pods and
groups that changed. An app or a pod also has a "config version", which is the time of its last change other than
scaling. An instance is up to date if it has the current config version, so scaling does not restart instances.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime
from typing import TypeVar

import msgspec

from mesosctl.shared.marathon_model.app import App, AppVersionInfo
from mesosctl.shared.marathon_model.group import Group, RunSpec
from mesosctl.shared.marathon_model.names import is_shortened, keeps_truncated_name
from mesosctl.shared.marathon_model.pod import Pod

_replace = msgspec.structs.replace
_Spec = TypeVar("_Spec", bound=RunSpec)


def format_version(seconds: float) -> str:
    """Return seconds since the epoch in the format of all times in Marathon's JSON: `2026-01-31T12:00:00.000Z`."""
    moment = datetime.fromtimestamp(round(seconds, 3), UTC)
    return f"{moment:%Y-%m-%dT%H:%M:%S}.{moment.microsecond // 1000:03}Z"


def parse_version(version: str) -> float:
    """Return the time of a version in seconds since the epoch."""
    return datetime.fromisoformat(version).timestamp()


def next_version(now: float, last: str) -> str:
    """Return the version for the time `now`.

    The result is always later than the version `last`, even within the same millisecond or after the clock was set
    back.
    """
    version = format_version(now)
    return version if version > last else format_version(parse_version(last) + 0.001)


def config_version(spec: RunSpec) -> str:
    """Return the time of the last change to anything but the number of instances."""
    if spec.versionInfo is not None:
        return spec.versionInfo.lastConfigChangeAt
    return spec.version


def same_config(old: RunSpec, new: RunSpec) -> bool:
    """Return whether two definitions differ at most in the number of instances and in their versions."""
    return _normalize_config(old) == _normalize_config(new)


def _normalize_config(spec: RunSpec) -> RunSpec:
    """Return a copy for comparisons: without versions or instance count, and with its unordered lists sorted."""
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


def stamp_versions(
    old: Group, new: Group, version: str, *, restart: Collection[str] = (), rolled_back: Collection[str] = ()
) -> Group:
    """Return the new tree with `version` set on each changed app, pod and group, and on the groups that contain them.

    `restart` has the ids of apps that must be restarted. These apps get a new config version even if they are
    unchanged.

    `rolled_back` has the ids of apps that are being rolled back to an earlier definition. Such an app keeps the config
    version of the earlier definition, so instances that still run that definition are not restarted.
    """
    if new is old and not restart:
        return old

    apps = {id: _stamp_spec(old.apps.get(id), app, version, restart, rolled_back) for id, app in new.apps.items()}
    pods = {id: _stamp_spec(old.pods.get(id), pod, version, restart, rolled_back) for id, pod in new.pods.items()}
    groups = {
        id: stamp_versions(old.groups.get(id) or Group(id), group, version, restart=restart, rolled_back=rolled_back)
        for id, group in new.groups.items()
    }

    candidate = _replace(new, apps=apps, pods=pods, groups=groups, version=old.version)
    is_stored_and_unchanged = candidate == old and old.version
    return old if is_stored_and_unchanged else _replace(candidate, version=version)


def _stamp_spec(
    before: _Spec | None, spec: _Spec, version: str, restart: Collection[str], rolled_back: Collection[str]
) -> _Spec:
    """Return an app or a pod with its new `version` and `versionInfo`.

    `before` is the stored definition, and is returned if nothing has changed. `restart` and `rolled_back` are as for
    `stamp_versions`.
    """
    if spec is before and spec.id not in restart:
        return spec

    # Choose the config version. A new config version restarts the instances.
    if spec.id in restart:
        config_changed_at = version
    elif spec.id in rolled_back:
        config_changed_at = config_version(spec)
    elif before is None or before.versionInfo is None or not same_config(before, spec):
        config_changed_at = version
    elif before.instances != spec.instances:
        config_changed_at = config_version(before)
    else:
        return before

    # If an id is too long for a DNS name, the name is shortened and gets a hash. Before mesosctl 0.4 the name was only
    # truncated. An app from that time has both names, and is marked by a false `hashedName`.
    has_hashed_name = is_shortened(spec.id) and not keeps_truncated_name(before or spec)
    # The flag `neverRoot` keeps an app's tasks from running as root. It may change only together with the
    # configuration, so otherwise it is copied from the stored definition.
    flag_source = before if before is not None and same_config(before, spec) else spec
    is_never_root = isinstance(flag_source, App) and flag_source.is_never_root
    is_strategy_explicit = spec.versionInfo is not None and spec.versionInfo.statesStrategy

    info = AppVersionInfo(
        lastScalingAt=version,
        lastConfigChangeAt=config_changed_at,
        hashedName=has_hashed_name,
        neverRoot=is_never_root,
        statesStrategy=is_strategy_explicit,
    )
    return _replace(spec, version=version, versionInfo=info)
