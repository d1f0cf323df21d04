"""Evaluates Marathon's placement constraints, which decide whether an agent may run one more instance of an app.

A constraint such as `["rack", "LIKE", "r1"]` consists of a field, an operator, and sometimes a value. The field is
`hostname` or an attribute of the agent. The rules follow docs/constraints.md of the original Marathon. Marathon uses
this module to place instances, and `mesosctl drain` uses it to predict which replacement instances will find an agent.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable

from mesosctl.shared.marathon_model.app import Constraint
from mesosctl.shared.patterns import MatchOutcome, match_whole

_NUMBER = re.compile(r"-?[0-9]{1,15}(\.[0-9]+)?")


def allows(constraint: Constraint, agent_value: str | None, instance_values: Iterable[str | None]) -> bool:
    """Return whether a constraint allows one more instance on an agent.

    `agent_value` is the value of the constraint's field on that agent. `instance_values` has the field's value on the
    agent of each other instance of the app. None stands for an agent that does not have the field.
    """
    if agent_value is None:
        return constraint.operator == "UNLIKE"

    # These operators look only at this agent.
    value = constraint.value or ""
    match constraint.operator:
        case "LIKE":
            return match_whole(value, agent_value) is MatchOutcome.MATCH
        case "UNLIKE":
            return match_whole(value, agent_value) is MatchOutcome.MISMATCH
        case "IS":
            return agent_value == value or _is_same_number(agent_value, value)
        case "CLUSTER" if value:
            return agent_value == value

    # The other operators depend on where the app's other instances run.
    instance_counts = Counter(instance_values)
    match constraint.operator:
        case "UNIQUE":
            return agent_value not in instance_counts
        case "CLUSTER":
            return all(other == agent_value for other in instance_counts)
        case "MAX_PER":
            return instance_counts[agent_value] < int(value)
    # Only GROUP_BY is left.
    return _is_spread_evenly(agent_value, instance_counts, int(value or 1))


def is_undecided(constraint: Constraint, agent_value: str | None) -> bool:
    """Return whether the constraint's regular expression cannot be evaluated in time for `agent_value`.

    `allows` returns False in that case.
    """
    if agent_value is None or constraint.operator not in ("LIKE", "UNLIKE"):
        return False
    return match_whole(constraint.value or "", agent_value) is MatchOutcome.UNDECIDED


def _is_same_number(first: str, second: str) -> bool:
    """Return whether both strings are numbers, and are equal when rounded to three decimals.

    Mesos reads an attribute such as `version:1.10` as the number 1.1, and keeps only three decimals. So a constraint
    with the value `1.10` must match the agent's value `1.1`.
    """
    if not (_NUMBER.fullmatch(first) and _NUMBER.fullmatch(second)):
        return False
    return round(float(first), 3) == round(float(second), 3)


def _is_spread_evenly(agent_value: str, instance_counts: Counter[str | None], min_groups: int) -> bool:
    """Return whether GROUP_BY allows another instance on an agent whose field has the value `agent_value`.

    The instances are grouped by the field's value, such as their rack, and `instance_counts` has the size of each
    group. Starting a new group is always allowed. An existing group may grow only if no other group is smaller, and at
    least `min_groups` groups exist.
    """
    group_sizes = [count for group, count in instance_counts.items() if group is not None]
    if not instance_counts[agent_value]:
        return True
    return len(group_sizes) >= min_groups and instance_counts[agent_value] == min(group_sizes)


def format_constraint(words: Iterable[str | None], separator: str = ":") -> str:
    """Return a constraint's field, operator and value for a message, in one line."""
    return separator.join(word if word.isprintable() else repr(word) for word in words if word)
