"""Decides for how long Marathon remembers an unreachable instance of an app with the default `unreachableStrategy`.

Marathon replaces such an instance at once, but its task may still be serving clients: often only the masters have lost
contact with its agent. So the instance is kept, in the condition UnreachableInactive, as a *fallback*. The load
balancer, DNS names and virtual IP addresses can still send clients to it. A fallback is ignored by placement
constraints and by the capacity limits of a rolling upgrade, and nothing waits for it. An instance stops being a
fallback when

- its agent returns with the task. The app then has one instance too many, and `kill_selection` cancels the replacement;
- the app has enough ready instances without it, which `select_expendable` decides;
- the master reports that the task has ended or that its agent was removed;
- its host registers as a new agent, whose tasks may be given the fallback's ports;
- a day has passed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from mesosctl.runtime.marathon.core.structs import Condition, Instance
from mesosctl.shared.marathon_model import UnreachableStrategy, config_version

REMEMBER_SECONDS = 86_400.0
"""The longest time for which a replaced task is remembered after the loss of its agent."""
DEFAULT_STRATEGY = UnreachableStrategy()


def is_fallback(instance: Instance) -> bool:
    is_replaced = instance.condition is Condition.UNREACHABLE_INACTIVE
    return is_replaced and instance.app.unreachableStrategy == DEFAULT_STRATEGY


def select_expendable(
    fallbacks: Sequence[Instance], needed: int, may_serve: Callable[[Instance], bool]
) -> list[Instance]:
    """Return the fallbacks to forget, so that at most `needed` remain.

    Fallbacks that may be serving are kept first, then those of the newest configuration, and then those that became
    unreachable most recently.
    """
    by_worth = sorted(
        fallbacks,
        key=lambda instance: (may_serve(instance), config_version(instance.app), instance.since),
        reverse=True,
    )
    return by_worth[max(0, needed) :]
