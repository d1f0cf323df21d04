"""Kill selection: which of an app's instances to kill when it has too many."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Sequence

from mesosctl.runtime.marathon.core.offer_matching import field_value
from mesosctl.runtime.marathon.core.structs import Condition, Instance
from mesosctl.shared.marathon_model import RunSpec, config_version

_ORDER = (
    Condition.SCHEDULED,
    Condition.UNREACHABLE_INACTIVE,
    Condition.UNREACHABLE,
    Condition.KILLING,
    Condition.PROVISIONED,
    Condition.STAGING,
    Condition.STARTING,
)
_BY_HEALTH = (False, None, True)
"""An instance that has returned with its agent gets no requests until it is checked, so its replacement must stay."""


def select(
    app: RunSpec,
    instances: Sequence[Instance],
    count: int,
    preferred: Collection[str] = (),
    healthy: Callable[[Instance], bool | None] = lambda _: None,
) -> tuple[Instance, ...]:
    """The `count` instances to kill.

    In this order: those that were asked for (`preferred`); those that do not run; unhealthy ones; those whose health
    is unknown; those of another configuration; those in the largest groups of the app's GROUP_BY constraints; and then
    by age, as `killSelection` says.
    """
    present = config_version(app)
    left = sorted(instances, key=lambda i: i.created, reverse=app.killSelection == "YOUNGEST_FIRST")
    fields = [constraint.fieldName for constraint in app.constraints if constraint.operator == "GROUP_BY"]
    groups = {field: Counter(field_value(i.agent, field) for i in left if i.agent) for field in fields}

    def rank(instance: Instance) -> tuple[bool, int, int, bool, list[int]]:
        crowds = [-groups[field][field_value(instance.agent, field)] if instance.agent else 0 for field in fields]
        is_present = config_version(instance.app) == present
        return (instance.id not in preferred, _rank(instance), _BY_HEALTH.index(healthy(instance)), is_present, crowds)

    if not fields:
        return tuple(sorted(left, key=rank)[:count])
    chosen = []
    for _ in range(min(count, len(left))):
        victim = min(left, key=rank)
        left.remove(victim)
        chosen.append(victim)
        for field in fields:
            if victim.agent:
                groups[field][field_value(victim.agent, field)] -= 1
    return tuple(chosen)


def _rank(instance: Instance) -> int:
    return _ORDER.index(instance.condition) if instance.condition in _ORDER else len(_ORDER)
