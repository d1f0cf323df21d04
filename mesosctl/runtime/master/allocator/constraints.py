"""Evaluates offer constraints, with which a framework asks the Mesos master for offers from certain agents only.

A constraint tests an agent's attribute, host name, region or zone. For each of its roles, a framework may give groups
of constraints. An agent is offered in a role if the agent meets all the constraints of at least one group, or if the
role has no groups. The constraints are compiled into functions once, and the allocator then calls `excludes`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.resources import Attribute
from mesosctl.runtime.protocol.scheduler import AttributeConstraint, OfferConstraints
from mesosctl.shared.patterns import MatchOutcome, PatternError, check_pattern, match_whole, measure_pattern

_Pseudo = AttributeConstraint.Selector.PseudoattributeType
_Value = str | Attribute | None
"""The value that a constraint tests: a host name, region, zone or attribute. None if the agent has no such value."""
_Test = Callable[[AgentInfo], bool]
_Groups = list[list[_Test]]

Constraints = Mapping[str, _Groups]
"""The compiled groups of constraints, by role."""


def compile_constraints(constraints: OfferConstraints | None, regex_size: int) -> Constraints:
    """Compile a framework's offer constraints into groups of test functions for each role.

    `regex_size` limits the size of regular expressions. Raises ValueError, with the messages of Apache Mesos, if the
    constraints are invalid.
    """
    by_role: dict[str, _Groups] = {}
    constraints_by_role = constraints.role_constraints if constraints else {}
    for role, role_constraints in constraints_by_role.items():
        if not role_constraints.groups:
            raise ValueError(
                f"'OfferConstraints::role_constraints' has an empty 'RoleConstraints::groups' for role {role}"
            )

        groups: _Groups = []
        for group in role_constraints.groups:
            if not group.attribute_constraints:
                raise ValueError(
                    f"'OfferConstraints::RoleConstraints::groups' for role {role}"
                    "contains an empty RoleConstraints::Group"
                )
            try:
                groups.append(
                    [_compile_constraint(constraint, regex_size) for constraint in group.attribute_constraints]
                )
            except ValueError as error:
                raise ValueError(f"A role {role} has an invalid 'AttributeConstraint': {error}") from None
        by_role[role] = groups

    return by_role


def excludes(constraints: Constraints, role: str, info: AgentInfo) -> bool:
    """Check whether the role's constraints exclude the agent: the role has groups, and the agent meets no group."""
    groups = constraints.get(role)
    return groups is not None and not any(all(test(info) for test in group) for group in groups)


def _compile_constraint(constraint: AttributeConstraint, regex_size: int) -> _Test:
    select = _compile_selector(constraint.selector)
    holds = _compile_predicate(constraint.predicate, regex_size)
    return lambda info: holds(select(info))


def _compile_selector(selector: AttributeConstraint.Selector) -> Callable[[AgentInfo], _Value]:
    """Return a function that takes an agent's info and returns the value to test, such as its zone."""
    if (name := selector.attribute_name) is not None:
        return lambda info: next((attribute for attribute in info.attributes if attribute.name == name), None)
    match selector.pseudoattribute_type:
        case None:
            raise ValueError(
                "Exactly one of 'AttributeConstraint::Selector::name' or"
                " 'AttributeConstraint::Selector::pseudoattribute_type' must be set"
            )
        case _Pseudo.HOSTNAME:
            return lambda info: info.hostname
        case _Pseudo.REGION:
            return _get_region
        case _Pseudo.ZONE:
            return _get_zone
        case _:
            raise ValueError("Unknown pseudoattribute type")


def _get_region(info: AgentInfo) -> str | None:
    domain = info.domain.fault_domain if info.domain else None
    return domain.region.name if domain else None


def _get_zone(info: AgentInfo) -> str | None:
    domain = info.domain.fault_domain if info.domain else None
    return domain.zone.name if domain else None


def _compile_predicate(predicate: AttributeConstraint.Predicate, regex_size: int) -> Callable[[_Value], bool]:
    """Return a function that tests the selected value.

    An attribute that is not text, such as a number, passes every comparison with a text or a regular expression.
    """
    if predicate.exists:
        return lambda value: value is not None
    if predicate.not_exists:
        return lambda value: value is None
    if equals := predicate.text_equals:
        return _make_text_test(lambda text: text == equals.value, if_missing=False)
    if differs := predicate.text_not_equals:
        return _make_text_test(lambda text: text != differs.value, if_missing=True)
    if matches := predicate.text_matches:
        return _make_text_test(_compile_regex_test(matches.regex, MatchOutcome.MATCH, regex_size), if_missing=False)
    if differs_from := predicate.text_not_matches:
        mismatches = _compile_regex_test(differs_from.regex, MatchOutcome.MISMATCH, regex_size)
        return _make_text_test(mismatches, if_missing=True)
    raise ValueError("Unknown predicate type")


def _compile_regex_test(pattern: str, expected_outcome: MatchOutcome, regex_size: int) -> Callable[[str], bool]:
    """Return a function that checks whether matching a whole text against `pattern` has the expected outcome.

    Raises ValueError if the pattern is invalid or too large.
    """
    try:
        if measure_pattern(pattern).atoms > regex_size:
            raise ValueError(
                f"Regex '{pattern}' is too complex: program size is larger than maximum of {regex_size} allowed"
            )
        check_pattern(pattern)
    except PatternError as error:
        raise ValueError(f"Failed to construct regex from pattern '{pattern}': {error}") from None
    return lambda text: match_whole(pattern, text) is expected_outcome


def _make_text_test(holds: Callable[[str], bool], *, if_missing: bool) -> Callable[[_Value], bool]:
    """Return a test that applies the function `holds` to the text of a value.

    The test returns `if_missing` if the agent has no such value. It returns True for an attribute that is not text.
    """

    def test(value: _Value) -> bool:
        if value is None:
            return if_missing
        if isinstance(value, str):
            return holds(value)
        return value.text is None or holds(value.text.value)

    return test
