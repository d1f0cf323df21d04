"""Tells a definition that asks for the default upgrade strategy from one that says nothing. Both look the same once
they are stored, but only the second lets an old instance stop before its successor is ready."""

from __future__ import annotations

from typing import TypeVar

from msgspec.structs import replace

from mesosctl.shared.marathon_model.app import App, AppVersionInfo, UpgradeStrategy
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.pod import Pod

_Spec = TypeVar("_Spec", App, Pod)
_OTHER_DEFAULTS = {"killSelection", "unreachableStrategy"}
"""Marathon shows these next to the strategy."""


def states_strategy(spec: RunSpec) -> bool:
    return spec.upgradeStrategy != UpgradeStrategy() or bool(spec.versionInfo and spec.versionInfo.statesStrategy)


def with_strategy_noted(spec: _Spec, raw: object, old: RunSpec | None) -> _Spec:
    """The definition that was read from `raw`, marked if that asks for the default strategy."""
    fields, name = raw, "upgradeStrategy"
    if isinstance(spec, Pod) and isinstance(raw, dict):
        fields, name = raw.get("scheduling"), "upgrade"
    if not isinstance(fields, dict) or fields.get(name) is None or states_strategy(spec):
        return spec
    # Editors and rollbacks send back what Marathon has shown, with all its defaults. That asks for nothing new.
    if old and not states_strategy(old) and fields.keys() >= _OTHER_DEFAULTS:
        return spec
    info = spec.versionInfo or AppVersionInfo(spec.version, spec.version)
    return replace(spec, versionInfo=replace(info, statesStrategy=True))
