"""Constraints: whether an agent may run one more instance. The rules are those of Marathon's docs/constraints.md.

Marathon places instances by them, and `mesosctl drain` predicts with them which replacements will find a place.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable

from mesosctl.shared.marathon_model.app import Constraint
from mesosctl.shared.patterns import MatchOutcome, match_whole

_NUMBER = re.compile(r"-?[0-9]{1,15}(\.[0-9]+)?")


def allows(constraint: Constraint, here: str | None, placed: Iterable[str | None]) -> bool:
    """Whether a constraint allows one more instance on an agent.

    `here` is the value of the constraint's field on that agent, and `placed` has its value for each other instance of
    the app. None stands for an agent without that field.
    """
    if here is None:
        return constraint.operator == "UNLIKE"
    value = constraint.value or ""
    match constraint.operator:
        case "LIKE":
            return match_whole(value, here) is MatchOutcome.MATCH
        case "UNLIKE":
            return match_whole(value, here) is MatchOutcome.MISMATCH
        case "IS":
            return here == value or _same_number(here, value)
        case "CLUSTER" if value:
            return here == value
    others = Counter(placed)
    match constraint.operator:
        case "UNIQUE":
            return here not in others
        case "CLUSTER":
            return all(other == here for other in others)
        case "MAX_PER":
            return others[here] < int(value)
    return _evenly(here, others, int(value or 1))


def is_undecided(constraint: Constraint, here: str | None) -> bool:
    """Whether the constraint's regular expression takes too long for this value, which then does not satisfy it."""
    if here is None or constraint.operator not in ("LIKE", "UNLIKE"):
        return False
    return match_whole(constraint.value or "", here) is MatchOutcome.UNDECIDED


def _same_number(one: str, other: str) -> bool:
    """Mesos reads the attribute `version:1.10` as the number 1.1, and keeps three decimals."""
    if not (_NUMBER.fullmatch(one) and _NUMBER.fullmatch(other)):
        return False
    return round(float(one), 3) == round(float(other), 3)


def _evenly(here: str, others: Counter[str | None], groups: int) -> bool:
    """GROUP_BY: a new group always fits; a known one if it is among the smallest and enough groups are known."""
    known = [count for group, count in others.items() if group is not None]
    if not others[here]:
        return True
    return len(known) >= groups and others[here] == min(known)
