"""Declares the one-sentence cautions that a plan prints below a changed setting.

A key has a caution if its change deletes data, opens access, takes an address from clients, silences alerts or lowers
a task's limit. Whether a caution applies depends only on the old and the new value, as JSON. None means unset.
"""

import math
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from mesosctl.settings.flag_values import parse_duration_seconds


class Caution(NamedTuple):
    applies: Callable[[Any, Any], bool]
    """Gets the old and the new value, which differ."""
    text: str
    entry: str = "*"
    """For a mapping such as `flags`, a shell pattern for the names of the entries that the caution is about."""


def is_changed(old: Any, new: Any) -> bool:
    return True


def is_removed(old: Any, new: Any) -> bool:
    """Whether a list loses an item, or any other value is turned off or unset."""
    return any(item not in _list_items(new) for item in _list_items(old))


def is_added(old: Any, new: Any) -> bool:
    """Whether a list gains an item, or any other value is turned on or set."""
    return is_removed(new, old)


def is_lowered(old: Any, new: Any, unset: float = math.inf) -> bool:
    """Whether a number, duration or size falls. Unless `unset` gives the default, both None and 0 mean "no limit"."""
    return _parse_amount(new, unset) < _parse_amount(old, unset)


def is_raised(old: Any, new: Any, unset: float = math.inf) -> bool:
    return is_lowered(new, old, unset)


def _list_items(value: Any) -> list[Any]:
    if isinstance(value, list):
        # Hidden secrets all look alike, so each item also says how many equal ones precede it.
        return [(item, value[:index].count(item)) for index, item in enumerate(value)]
    return [] if value in (None, False, "false", "0") else [True]


def _parse_amount(value: Any, unset: float) -> float:
    """Return a number as it is, a duration in seconds, a size in bytes, and `unset` for anything else."""
    amount = parse_duration_seconds(str(value))
    if match := re.fullmatch(r"(\+?(?:[0-9]*\.)?[0-9]+)([KMGT]?)B?", str(value).upper()):
        amount = float(match[1]) * 1024 ** " KMGT".index(match[2] or " ")
    return unset if amount is None or (amount == 0 and unset == math.inf) else amount
