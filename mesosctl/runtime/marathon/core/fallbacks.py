"""Decides for how long an unreachable instance with the default `unreachableStrategy` is remembered.

Such an instance is replaced at once, but its task may still serve: often only the servers have lost sight of it. So it
stays UnreachableInactive, as a *fallback* for the ingress, DNS names and VIPs. It takes no part in constraints or in
the capacity of a release, and nothing waits for it. It stops being a fallback when

- its agent returns with the task. The app then has one instance too many, and `kill_selection` cancels the replacement;
- the app has enough ready instances without it, which `select_expendable` decides;
- the master reports that the task has ended or that its agent was removed;
- its host registers as a new agent, whose tasks may get its ports;
- a day has passed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from mesosctl.runtime.marathon.core.structs import Condition, Instance
from mesosctl.shared.marathon_model import UnreachableStrategy, config_version

REMEMBER_SECONDS = 86_400.0
"""For how long after the loss of its agent a replaced task is remembered at most."""
DEFAULT_STRATEGY = UnreachableStrategy()


def is_fallback(instance: Instance) -> bool:
    is_replaced = instance.condition is Condition.UNREACHABLE_INACTIVE
    return is_replaced and instance.app.unreachableStrategy == DEFAULT_STRATEGY


def select_expendable(
    fallbacks: Sequence[Instance], needed: int, may_serve: Callable[[Instance], bool]
) -> list[Instance]:
    """Return the fallbacks to forget, so that at most `needed` remain.

    Those that may be serving are kept first, then those of the newest configuration, then those that were lost last.
    """
    by_worth = sorted(
        fallbacks,
        key=lambda instance: (may_serve(instance), config_version(instance.app), instance.since),
        reverse=True,
    )
    return by_worth[max(0, needed) :]
