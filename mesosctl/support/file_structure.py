"""Refuses JSON or YAML whose nesting, counts or aliases exceed the limits in `user_files.py`.

The checks scan the text without building a tree, so they need little memory whatever the text is. They raise
LimitExceeded, and leave syntax errors to the parser. `name` is the file's name in messages.
"""

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

lazy import yaml

from mesosctl.support.user_files import MAX_DEPTH, MAX_EXPANDED_LENGTH, MAX_ITEMS, MAX_VALUES, LimitExceeded

_SPLIT = "split it into several files"
TOO_DEEP = f"it is nested deeper than {MAX_DEPTH} levels"
_TOO_LONG = f"it has a list or a mapping with more than {MAX_ITEMS:,} items"
_NEXT_JSON_DELIMITER = re.compile(r'(?:"(?:[^"\\]++|\\.)*+"|[^"\[\]{},]++)*+([\[\]{},])', re.DOTALL)


def check_json_limits(text: str, name: str) -> None:
    check_value_count(text, name)

    commas = []  # the number of commas in each open list or object
    position = 0
    while match := _NEXT_JSON_DELIMITER.match(text, position):
        position, delimiter = match.end(), match[1]
        if delimiter in "[{":
            commas.append(0)
        elif not commas:
            return
        elif delimiter == ",":
            commas[-1] += 1
        else:
            commas.pop()
            continue

        if len(commas) > MAX_DEPTH or commas[-1] >= MAX_ITEMS:
            line = text.count("\n", 0, position) + 1
            raise LimitExceeded(TOO_DEEP if len(commas) > MAX_DEPTH else _TOO_LONG, name, position=(line,))


def check_yaml_limits(text: str, name: str, events: Iterable[Any]) -> None:
    """Check a YAML text. `events` are those that a parser yields for it."""
    check_value_count(text, name)
    with suppress(yaml.YAMLError):
        _measure_yaml(events, name)


def check_value_count(text: str, name: str) -> None:
    # Commas and brackets inside strings count too, as they do for Marathon. That makes this check very fast.
    if sum(map(text.count, "\n,[{")) > MAX_VALUES:
        what = f"it has more than {MAX_VALUES:,} values, counted by its lines, commas and brackets"
        raise LimitExceeded(what, name, fix=_SPLIT)


@dataclass(slots=True)
class _Collection:
    """A list, a mapping or the whole file, while its content is measured."""

    anchor: str | None
    free_places: int
    """How many more nodes it may contain directly."""
    values_before: int = 0
    length_before: int = 0
    height: int = 1
    """The number of levels, including its own."""


def _measure_yaml(events: Iterable[Any], name: str) -> None:
    """Add up the nodes of a YAML text as if every alias were written out, and raise LimitExceeded at a limit."""
    values = length = 0
    anchors: dict[str, tuple[int, int, int]] = {}  # the values, the length and the height that an alias stands for
    stack = [_Collection(None, MAX_ITEMS)]

    def make_error(event: Any, what: str, fix: str | None = None) -> LimitExceeded:
        return LimitExceeded(what, name, position=(event.start_mark.line + 1, event.start_mark.column + 1), fix=fix)

    for event in events:
        parent = stack[-1]
        if isinstance(event, yaml.ScalarEvent):
            values += 1
            length += len(event.value)
            if event.anchor:
                anchors[event.anchor] = (1, len(event.value), 0)
        elif isinstance(event, yaml.CollectionStartEvent):
            if len(stack) > MAX_DEPTH:
                raise make_error(event, TOO_DEEP)
            nodes_per_item = 2 if isinstance(event, yaml.MappingStartEvent) else 1
            stack.append(_Collection(event.anchor, nodes_per_item * MAX_ITEMS, values, length))
            values += 1
        elif isinstance(event, yaml.AliasEvent):
            copied_values, copied_length, height = anchors.get(event.anchor or "", (1, 0, 0))
            values += copied_values
            length += copied_length
            parent.height = max(parent.height, height + 1)
            if len(stack) - 1 + height > MAX_DEPTH:
                raise make_error(event, TOO_DEEP)
            if values > MAX_VALUES or length > MAX_EXPANDED_LENGTH:
                limit = f"{MAX_VALUES:,} values" if values > MAX_VALUES else f"{MAX_EXPANDED_LENGTH:,} characters"
                raise make_error(event, f"its aliases expand to more than {limit}", "use fewer aliases, or " + _SPLIT)
        else:
            if isinstance(event, yaml.CollectionEndEvent):
                ended = stack.pop()
                stack[-1].height = max(stack[-1].height, ended.height + 1)
                if ended.anchor:
                    anchors[ended.anchor] = (values - ended.values_before, length - ended.length_before, ended.height)
            continue

        if values > MAX_VALUES:
            raise make_error(event, f"it has more than {MAX_VALUES:,} values", _SPLIT)
        parent.free_places -= 1
        if parent.free_places < 0:
            raise make_error(event, f"it has more than {MAX_ITEMS:,} documents" if parent is stack[0] else _TOO_LONG)
