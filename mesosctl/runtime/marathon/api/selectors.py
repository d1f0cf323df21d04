"""Label selectors of `/v2/apps?label=`: `name`, `name==value`, `name!=value`, `name in (a, b)`, `name notin (a, b)`.

If there are several, separated by commas, all of them must match. A backslash escapes the next character.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from mesosctl.runtime.marathon.api.errors import ApiError

Selector = Callable[[Mapping[str, str]], bool]

_WORD = r"(?:[-A-Za-z0-9_./]|\\.)+"
_ONE = re.compile(
    rf"\s*(?P<name>{_WORD})\s*"
    rf"(?:(?P<same>==|!=)\s*(?P<value>{_WORD})|(?P<set>in|notin)\s*\((?P<values>[^)]*)\))?\s*(?:,|$)"
)


def selector(text: str) -> Selector:
    """Whether a selector matches some labels. Raises ApiError."""
    conditions: list[Selector] = []
    at = 0
    while at < len(text):
        match = _ONE.match(text, at)
        if match is None:
            raise ApiError(400, f"Can not parse label selector query: {text}")
        conditions.append(_one(match))
        at = match.end()
    return lambda labels: all(condition(labels) for condition in conditions)


def _one(match: re.Match[str]) -> Selector:
    name = _plain(match["name"])
    if match["same"]:
        value, wanted = _plain(match["value"]), match["same"] == "=="
        return lambda labels: name in labels and (labels[name] == value) is wanted
    if match["set"]:
        values = {_plain(word.strip()) for word in match["values"].split(",")}
        wanted = match["set"] == "in"
        return lambda labels: name in labels and (labels[name] in values) is wanted
    return lambda labels: name in labels


def _plain(text: str) -> str:
    return re.sub(r"\\(.)", r"\1", text)
