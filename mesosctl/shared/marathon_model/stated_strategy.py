"""Records whether a definition explicitly asks for the default upgrade strategy, or just leaves the strategy out.

The difference matters in a deployment. If the strategy was left out, Marathon may stop an old instance to make room for
its replacement. If the user wrote the strategy, Marathon keeps to it. The two definitions look the same once their
defaults are filled in, so an explicit strategy is marked with the flag `versionInfo.statesStrategy`.
"""

from __future__ import annotations

from typing import TypeVar

from msgspec.structs import replace

from mesosctl.shared.marathon_model.app import App, AppVersionInfo, UpgradeStrategy
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.pod import Pod

_Spec = TypeVar("_Spec", App, Pod)
_FIELDS_SHOWN_WITH_STRATEGY = {"killSelection", "unreachableStrategy"}
"""Marathon's responses always include these fields next to the upgrade strategy."""


def has_explicit_strategy(spec: RunSpec) -> bool:
    """Return whether the definition explicitly sets an upgrade strategy, even if that is the default one."""
    return spec.upgradeStrategy != UpgradeStrategy() or bool(spec.versionInfo and spec.versionInfo.statesStrategy)


def mark_explicit_strategy(spec: _Spec, raw: object, old: RunSpec | None) -> _Spec:
    """Return `spec`, marked with `statesStrategy` if its JSON (`raw`) explicitly asks for the default strategy.

    `old` is the stored definition that `spec` would replace, or None if the app or pod is new.
    """
    fields, name = raw, "upgradeStrategy"
    if isinstance(spec, Pod) and isinstance(raw, dict):
        fields, name = raw.get("scheduling"), "upgrade"
    if not isinstance(fields, dict) or fields.get(name) is None or has_explicit_strategy(spec):
        return spec

    # Edits and rollbacks send back a definition that they fetched from Marathon, with all defaults filled in. The user
    # did not ask for the strategy in such a definition. We recognise it by the other fields that Marathon fills in.
    has_all_defaults = _FIELDS_SHOWN_WITH_STRATEGY.issubset(fields)
    if old and not has_explicit_strategy(old) and has_all_defaults:
        return spec

    info = spec.versionInfo or AppVersionInfo(lastScalingAt=spec.version, lastConfigChangeAt=spec.version)
    return replace(spec, versionInfo=replace(info, statesStrategy=True))
