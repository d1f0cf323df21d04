"""Refuses a file with definitions that would take too much time or memory to read.

The checks scan the text without building a tree, so they need little memory whatever the text is. Size and depth are
limited as in an inventory. Each limit is well above what Marathon accepts: 1 MiB for a definition, a million values in
a request, and 20,000 apps.
"""

import re
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import yaml

from mesosctl.apps.definitions.yaml_events import read_events
from mesosctl.errors import UsageError
from mesosctl.settings.yaml_parser import MAX_DEPTH, MAX_SIZE

MAX_VALUES = 2_000_000
MAX_ITEMS = 50_000
"""The most items of one list, entries of one mapping, or documents of one file."""
MAX_EXPANDED_LENGTH = 2 * MAX_SIZE
"""The most characters that keys and values may have once every alias is replaced by what it stands for."""

_SPLIT = "split it into several files"
_TOO_DEEP = f"is nested deeper than {MAX_DEPTH} levels"
_TOO_LONG = f"has a list or a mapping with more than {MAX_ITEMS:,} items"
_JSON_START = re.compile(r'\s*[\[{][\s\[{]*+["\]}\d]')
_NEXT_JSON_DELIMITER = re.compile(r'(?:"(?:[^"\\]++|\\.)*+"|[^"\[\]{},]++)*+([\[\]{},])', re.DOTALL)


def check_size(data: bytes, name: str) -> None:
    if len(data) > MAX_SIZE:
        raise UsageError(f"is larger than {MAX_SIZE // 1024 // 1024} MiB", where=name, fix=_SPLIT)


def check_limits(text: str, name: str) -> None:
    """Raise UsageError if a text exceeds a limit, whether it is JSON or YAML."""
    if _JSON_START.match(text):
        check_json_limits(text, name)
    else:
        check_yaml_limits(text, name)


def check_json_limits(text: str, name: str) -> None:
    """Raise UsageError if a JSON text exceeds a limit. Syntax errors are left to the parser."""
    _check_value_count(text, name)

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
            raise UsageError(_TOO_DEEP if len(commas) > MAX_DEPTH else _TOO_LONG, where=f"{name}:{line}")


def check_yaml_limits(text: str, name: str) -> None:
    """Raise UsageError if a YAML text exceeds a limit. Syntax errors are left to the parser."""
    _check_value_count(text, name)
    with suppress(yaml.YAMLError):
        _measure_yaml(text, name)


def _check_value_count(text: str, name: str) -> None:
    # Commas and brackets inside strings count too, as they do for Marathon. That makes this check very fast.
    if sum(map(text.count, "\n,[{")) > MAX_VALUES:
        what = f"has more than {MAX_VALUES:,} values, counted by its lines, commas and brackets"
        raise UsageError(what, where=name, fix=_SPLIT)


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


def _measure_yaml(text: str, name: str) -> None:
    """Add up the nodes of a YAML text as if every alias were written out, and raise UsageError at a limit."""
    values = length = 0
    anchors: dict[str, tuple[int, int, int]] = {}  # the values, the length and the height that an alias stands for
    stack = [_Collection(None, MAX_ITEMS)]

    def make_error(event: Any, what: str, fix: str | None = None) -> UsageError:
        return UsageError(what, where=f"{name}:{event.start_mark.line + 1}:{event.start_mark.column + 1}", fix=fix)

    for event in read_events(text):
        parent = stack[-1]
        if isinstance(event, yaml.ScalarEvent):
            values += 1
            length += len(event.value)
            if event.anchor:
                anchors[event.anchor] = (1, len(event.value), 0)
        elif isinstance(event, yaml.CollectionStartEvent):
            if len(stack) > MAX_DEPTH:
                raise make_error(event, _TOO_DEEP)
            nodes_per_item = 2 if isinstance(event, yaml.MappingStartEvent) else 1
            stack.append(_Collection(event.anchor, nodes_per_item * MAX_ITEMS, values, length))
            values += 1
        elif isinstance(event, yaml.AliasEvent):
            copied_values, copied_length, height = anchors.get(event.anchor or "", (1, 0, 0))
            values += copied_values
            length += copied_length
            parent.height = max(parent.height, height + 1)
            if len(stack) - 1 + height > MAX_DEPTH:
                raise make_error(event, _TOO_DEEP)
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

        parent.free_places -= 1
        if parent.free_places < 0:
            raise make_error(event, f"has more than {MAX_ITEMS:,} documents" if parent is stack[0] else _TOO_LONG)
