"""Writes JSON values as YAML, in such a way that reading the YAML gives the same values again.

`yaml.dump` spends most of its time on building a tree of nodes, even with libyaml. This module hands libyaml the events
directly, and works out the event of a repeated text only once.
"""

import functools
import json
import re
from collections.abc import Iterator
from typing import Any

import yaml

_UNUSUAL_LINE_BREAK = re.compile("[\x85\u2028\u2029]")
"""Matches the line breaks that must be escaped, because some YAML readers turn them into a space or a newline."""
_TEXT_TAG = "tag:yaml.org,2002:str"
_REPRESENTER, _RESOLVER = yaml.representer.SafeRepresenter(), yaml.resolver.Resolver()


def format_yaml(document: object, *, width: int = 100, sort_keys: bool = False, is_compact: bool = True) -> str:
    """Return a document as YAML. With `is_compact`, a list or mapping of plain values is written in brackets."""
    # A round trip through JSON turns tuples into lists and enum members into strings, as in the JSON output.
    plain = json.loads(json.dumps(document, sort_keys=sort_keys))
    events = [yaml.StreamStartEvent(), yaml.DocumentStartEvent()]
    events += _generate_events(plain, is_compact)
    events += [yaml.DocumentEndEvent(), yaml.StreamEndEvent()]

    try:
        text: str = yaml.emit(events, Dumper=yaml.CSafeDumper, allow_unicode=True, width=width)
    except UnicodeEncodeError:
        # Only PyYAML's own emitter accepts a lone surrogate, which stands for a byte of a name that is not UTF-8.
        text = yaml.emit(events, Dumper=yaml.SafeDumper, allow_unicode=True, width=width)
    return text


def _generate_events(value: Any, is_compact: bool) -> Iterator[yaml.Event]:
    if not isinstance(value, dict | list):
        yield _make_scalar_event(value)
        return

    is_mapping = isinstance(value, dict)
    items = [part for pair in value.items() for part in pair] if isinstance(value, dict) else value
    is_flat = {dict, list}.isdisjoint(map(type, items))

    start = yaml.MappingStartEvent if is_mapping else yaml.SequenceStartEvent
    yield start(anchor=None, tag=None, implicit=True, flow_style=is_compact and is_flat)
    if is_flat:
        yield from map(_make_scalar_event, items)
    else:
        for item in items:
            yield from _generate_events(item, is_compact)
    yield yaml.MappingEndEvent() if is_mapping else yaml.SequenceEndEvent()


def _make_scalar_event(value: str | float | None) -> yaml.ScalarEvent:
    if isinstance(value, str):
        return _make_text_event(value)
    return yaml.ScalarEvent(None, None, (True, False), _REPRESENTER.represent_data(value).value)


@functools.lru_cache(maxsize=1024)
def _make_text_event(value: str) -> yaml.ScalarEvent:
    # A text such as `no` or `1.10` needs quotes, or it would be read as another type.
    may_be_plain = _RESOLVER.resolve(yaml.ScalarNode, value, (True, False)) == _TEXT_TAG
    style = '"' if _UNUSUAL_LINE_BREAK.search(value) else None
    return yaml.ScalarEvent(None, None, (may_be_plain, True), value, style=style)
