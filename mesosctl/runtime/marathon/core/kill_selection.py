"""Chooses which of an app's instances Marathon kills when the app has too many.

`select` is the general rule, used for scaling down and upgrading. It picks the least useful instances first.
`select_surplus` handles a special case: unreachable instances were replaced, and have then returned. Both are pure
functions.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Sequence

from mesosctl.runtime.marathon.core.offer_matching import get_field_value
from mesosctl.runtime.marathon.core.structs import Assessment, Condition, Instance
from mesosctl.shared.marathon_model import RunSpec, config_version
from mesosctl.shared.marathon_model.answers.diagnosis import WaitsFor
from mesosctl.shared.marathon_model.answers.ports import Availability

_CONDITIONS_BY_KILL_ORDER = (
    Condition.SCHEDULED,
    Condition.UNREACHABLE_INACTIVE,
    Condition.UNREACHABLE,
    Condition.KILLING,
    Condition.PROVISIONED,
    Condition.STAGING,
    Condition.STARTING,
)
"""The conditions (states) of instances that are not running, in the order in which such instances are killed."""
_AVAILABILITY_BY_KILL_ORDER = tuple(Availability)
_RECOVERING_RANK = _AVAILABILITY_BY_KILL_ORDER.index(Availability.STARTING) + 0.5
"""An instance with a few failed health checks is worth more than one that has never worked."""
Assess = Callable[[Instance], Assessment]


def select(
    app: RunSpec,
    instances: Sequence[Instance],
    count: int,
    preferred: Collection[str] = (),
    assess: Assess = lambda _: Assessment(Availability.UNKNOWN),
) -> tuple[Instance, ...]:
    """Return the `count` instances to kill.

    Instances are chosen by these criteria, the most important first:

    1. The id is in `preferred`.
    2. The instance is not running.
    3. It is less available, or else still on trial in a release.
    4. It runs another configuration than the one that a release would return to or, next, than `app`.
    5. It is in the largest group of a GROUP_BY constraint, such as the rack with the most instances.
    6. It is the youngest or the oldest, as the app's `killSelection` specifies.
    """
    current_configuration = config_version(app)
    candidates = sorted(instances, key=lambda i: i.created, reverse=app.killSelection == "YOUNGEST_FIRST")
    fields = [constraint.fieldName for constraint in app.constraints if constraint.operator == "GROUP_BY"]
    group_sizes = {field: Counter(get_field_value(i.agent, field) for i in candidates if i.agent) for field in fields}

    def rank(instance: Instance) -> tuple[bool, int, float, bool, bool, bool, float, list[int]]:
        # The lowest rank is killed first, so the sizes of the instance's groups are negated.
        negated_group_sizes = [
            -group_sizes[field][get_field_value(instance.agent, field)] if instance.agent else 0 for field in fields
        ]
        assessment = assess(instance)
        is_current_configuration = config_version(instance.app) == current_configuration
        return (
            instance.id not in preferred,
            _rank_condition(instance),
            _RECOVERING_RANK if assessment.may_recover else _AVAILABILITY_BY_KILL_ORDER.index(assessment.state),
            assessment.waits_for is not WaitsFor.STABLE,
            assessment.is_protected,
            is_current_configuration,
            # Of the instances that a new leader finds in their grace period, the oldest has most likely worked.
            -instance.since if assessment.may_recover and assessment.state is Availability.STARTING else 0.0,
            negated_group_sizes,
        )

    if not fields:
        return tuple(sorted(candidates, key=rank)[:count])

    # Each choice shrinks a group, which changes the ranks. So choose one instance at a time.
    chosen = []
    for _ in range(min(count, len(candidates))):
        victim = min(candidates, key=rank)
        candidates.remove(victim)
        chosen.append(victim)
        for field in fields:
            if victim.agent:
                group_sizes[field][get_field_value(victim.agent, field)] -= 1
    return tuple(chosen)


def select_surplus(app: RunSpec, instances: Sequence[Instance], count: int, assess: Assess) -> tuple[Instance, ...]:
    """Return the `count` instances to kill after unreachable instances have returned.

    A replacement is placed as if the unreachable instance did not exist. Once that instance has returned, the two
    together may violate a placement constraint. Instances whose kill resolves such a conflict are chosen first.
    """
    candidates = list(instances)
    chosen: list[Instance] = []
    while len(chosen) < count and (conflicting := _find_conflict(app, candidates, assess)):
        chosen += _select_preferring_young(app, conflicting, count=1, assess=assess)
        candidates.remove(chosen[-1])
    return (*chosen, *_select_preferring_young(app, candidates, count - len(chosen), assess))


def _select_preferring_young(
    app: RunSpec, instances: Sequence[Instance], count: int, assess: Assess
) -> tuple[Instance, ...]:
    """Choose like `select`, but among running instances of unknown health always take the youngest.

    An older instance that has just returned probably works, and has merely not been checked again. Its younger
    replacement has no health result because the replacement is still starting. So the replacement is killed.
    """
    chosen = select(app, instances, count, assess=assess)

    def is_unproven(instance: Instance) -> bool:
        return assess(instance).state is Availability.STARTING

    # `select` has chosen some number of instances of unknown health. Take the same number, but the youngest.
    others = [instance for instance in chosen if not is_unproven(instance)]
    unknown_count = len(chosen) - len(others)
    youngest = sorted(filter(is_unproven, instances), key=lambda instance: instance.created, reverse=True)
    return (*others, *youngest[:unknown_count])


def _find_conflict(app: RunSpec, instances: Sequence[Instance], assess: Assess) -> list[Instance]:
    """Return a group of instances that together violate a placement constraint, or [] if there is no such group.

    A group is the instances whose agents have the same value in the constraint's field, such as the same rack. The
    caller must kill one instance of the returned group. Only UNIQUE, MAX_PER and CLUSTER are checked. For CLUSTER, the
    result is the group with the fewest working instances.
    """
    for constraint in app.constraints:
        if constraint.operator not in ("UNIQUE", "MAX_PER", "CLUSTER"):
            continue
        by_value: dict[str | None, list[Instance]] = {}
        for instance in instances:
            if instance.agent:
                by_value.setdefault(get_field_value(instance.agent, constraint.fieldName), []).append(instance)
        groups = list(by_value.values())

        if constraint.operator == "CLUSTER":
            # CLUSTER without a value requires all instances to be in one group, but does not say in which group.
            if len(groups) > 1 and not constraint.value:
                return min(groups, key=lambda group: (_count_working(group, assess), len(group)))
            continue
        max_per_group = int(constraint.value or 1) if constraint.operator == "MAX_PER" else 1
        if overfull := next((group for group in groups if len(group) > max_per_group), None):
            return overfull
    return []


def _count_working(instances: Sequence[Instance], assess: Assess) -> int:
    return sum(assess(instance).state.is_working for instance in instances)


def _rank_condition(instance: Instance) -> int:
    return (
        _CONDITIONS_BY_KILL_ORDER.index(instance.condition)
        if instance.condition in _CONDITIONS_BY_KILL_ORDER
        else len(_CONDITIONS_BY_KILL_ORDER)
    )
