"""Parses the label selectors with which `/v2/apps?label=` filters Marathon's apps.

A selector is a comma-separated list of conditions, and an app must match them all. A condition has one of the forms
`name`, `name==value`, `name!=value`, `name in (a, b)` and `name notin (a, b)`. An app without the label `name` matches
none of these forms, not even the negative ones. A backslash escapes the next character.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from mesosctl.runtime.marathon.api.errors import ApiError

Selector = Callable[[Mapping[str, str]], bool]
"""A function that takes an app's labels, and returns whether they match."""

_WORD = r"(?:[-A-Za-z0-9_./]|\\.)+"
_CONDITION = re.compile(
    rf"\s*(?P<name>{_WORD})\s*"
    rf"(?:(?P<same>==|!=)\s*(?P<value>{_WORD})|(?P<set>in|notin)\s*\((?P<values>[^)]*)\))?\s*(?:,|$)"
)
"""Matches one condition. The group `same` is the operator `==` or `!=`, and `set` is `in` or `notin`."""


def parse_selector(text: str) -> Selector:
    """Return a function that tells whether labels match the selector. Raise a 400 error if it is malformed."""
    conditions: list[Selector] = []
    position = 0
    while position < len(text):
        match = _CONDITION.match(text, position)
        if match is None:
            raise ApiError(400, f"Can not parse label selector query: {text}")
        conditions.append(_make_condition(match))
        position = match.end()
    return lambda labels: all(condition(labels) for condition in conditions)


def _make_condition(match: re.Match[str]) -> Selector:
    """Return the test for one condition that `_CONDITION` has matched."""
    name, operator = _unescape(match["name"]), match["same"] or match["set"]
    if not operator:
        return lambda labels: name in labels

    words = [match["value"]] if match["same"] else [word.strip() for word in match["values"].split(",")]
    values, must_match = set(map(_unescape, words)), operator in ("==", "in")
    return lambda labels: name in labels and (labels[name] in values) is must_match


def _unescape(text: str) -> str:
    return re.sub(r"\\(.)", r"\1", text)
