"""Keeps an app with the label MARATHON_SINGLE_INSTANCE_APP from running twice when its host is lost.

The task on a lost host may still be running, so starting a replacement could create a second copy. An app that gets the
label therefore also gets `unreachableStrategy: disabled`, unless it has a strategy of its own. If that strategy allows
a replacement, the user gets a warning.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from msgspec.structs import replace

from mesosctl.shared.marathon_model.answers.verdict import Code, Finding
from mesosctl.shared.marathon_model.app import App, UnreachableStrategy
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.validation import SINGLE_INSTANCE

MAY_RUN_TWICE = (
    f"despite {SINGLE_INSTANCE}, it is replaced when its host is lost, although the old task may still be running"
)
NEVER_TWICE = "to prevent a second copy, set unreachableStrategy: disabled"


def is_single_instance(spec: RunSpec) -> bool:
    return isinstance(spec, App) and spec.labels.get(SINGLE_INSTANCE) == "true"


def with_implied_strategy(app: App, old: App | None) -> App:
    """Return the app with the `unreachableStrategy` that its single-instance label implies.

    Call this only if the submitted definition sets no strategy. `old` is the stored app, or None if the app is new. A
    stored app keeps its strategy if that is not the default, or if it already has the label. An app with persistent
    volumes (`resident`) is returned unchanged, because its strategy is always `disabled`.
    """
    if not is_single_instance(app) or app.resident:
        return app
    if old and (is_single_instance(old) or old.unreachableStrategy != UnreachableStrategy()):
        return replace(app, unreachableStrategy=old.unreachableStrategy)
    return replace(app, unreachableStrategy="disabled")


def warn_of_lost_host(before: RunSpec | None, after: RunSpec) -> Iterator[Finding]:
    """Yield a warning about what happens to a single-instance app if its host is lost.

    If the app's strategy allows a replacement, warn that the app may run twice. Otherwise, if the app is new, warn that
    it will not be replaced.

    `before` and `after` are the app's definitions before and after a change. `before` is None for a new app.
    """
    if not is_single_instance(after):
        return
    if after.unreachableStrategy != "disabled":
        yield Finding(Code.MAY_RUN_TWICE, after.id, "/", MAY_RUN_TWICE, fix=NEVER_TWICE)
    elif before is None:
        message = "as a single instance, it will not be replaced while its host is lost"
        fix = "it waits until that host returns or is removed"
        yield Finding(Code.NOT_REPLACED, after.id, "/", message, fix)


def describe_second_copy(app_id: str, hosts: Collection[str]) -> Finding:
    """Return the mistake of replacing tasks on unreachable `hosts`, despite `unreachableStrategy: disabled`."""
    names = ", ".join(sorted(hosts))
    are = "is" if len(hosts) == 1 else "are"
    message = f"{names} {are} unreachable, and its task there may still be running, so this may start a second copy"
    fix = f"wait until {names} {are} back. If a host is lost, switch it off, and run `mesosctl remove HOST --force`"
    return Finding(Code.MAY_RUN_TWICE, app_id, "/", message, fix)
