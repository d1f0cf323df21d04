"""Decides for how long Marathon remembers an unreachable instance of an app with the default `unreachableStrategy`.

Marathon replaces such an instance at once. But its task may still be serving clients, because often only the masters
have lost contact with its agent. So Marathon keeps the instance as a *fallback*, in the condition UnreachableInactive.
The load balancer, DNS names and virtual IP addresses can still send clients to a fallback. Placement constraints,
deployments and the capacity limits of a rolling upgrade ignore it.

An instance stops being a fallback in these cases:

- Its agent returns with the task. The app then has one instance too many, and the replacement is cancelled.
- The app has enough ready instances without the fallback. `select_expendable` picks the fallbacks to forget.
- The master reports that the task has ended, or that the agent was removed.
- Its host registers as a new agent. That agent could give the fallback's ports to other tasks.
- A day has passed.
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

    Fallbacks that may still be serving are kept by preference. Among equals, a newer configuration wins, and after that
    the fallback that became unreachable most recently.
    """
    by_worth = sorted(
        fallbacks,
        key=lambda instance: (may_serve(instance), config_version(instance.app), instance.since),
        reverse=True,
    )
    return by_worth[max(0, needed) :]
