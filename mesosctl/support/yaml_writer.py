"""Writes JSON values as YAML, in such a way that reading the YAML gives the same values again.

`yaml.dump` spends most of its time on building a tree of nodes, even with libyaml. This module hands libyaml the events
directly, and works out the event of a repeated text only once.
"""

import functools
import json
import re
from collections.abc import Iterable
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
    events: list[yaml.Event] = [yaml.StreamStartEvent(), yaml.DocumentStartEvent()]
    _add_events(events, plain, is_compact)
    events += [yaml.DocumentEndEvent(), yaml.StreamEndEvent()]

    try:
        text: str = yaml.emit(events, Dumper=yaml.CSafeDumper, allow_unicode=True, width=width)
    except UnicodeEncodeError:
        # Only PyYAML's own emitter accepts a lone surrogate, which stands for a byte of a name that is not UTF-8.
        text = yaml.emit(events, Dumper=yaml.SafeDumper, allow_unicode=True, width=width)
    return text


def _add_events(events: list[yaml.Event], value: Any, is_compact: bool) -> None:
    if isinstance(value, str):
        events.append(_make_text_event(value))
    elif isinstance(value, dict):
        events.append(yaml.MappingStartEvent(None, None, True, flow_style=is_compact and _are_plain(value.values())))
        for key, item in value.items():
            events.append(_make_text_event(key))
            _add_events(events, item, is_compact)
        events.append(yaml.MappingEndEvent())
    elif isinstance(value, list):
        events.append(yaml.SequenceStartEvent(None, None, True, flow_style=is_compact and _are_plain(value)))
        for item in value:
            _add_events(events, item, is_compact)
        events.append(yaml.SequenceEndEvent())
    else:
        events.append(yaml.ScalarEvent(None, None, (True, False), _REPRESENTER.represent_data(value).value))


def _are_plain(values: Iterable[object]) -> bool:
    return {dict, list}.isdisjoint(map(type, values))


@functools.lru_cache(maxsize=1024)
def _make_text_event(value: str) -> yaml.ScalarEvent:
    # A text such as `no` or `1.10` needs quotes, or it would be read as another type.
    may_be_plain = _RESOLVER.resolve(yaml.ScalarNode, value, (True, False)) == _TEXT_TAG
    style = '"' if _UNUSUAL_LINE_BREAK.search(value) else None
    return yaml.ScalarEvent(None, None, (may_be_plain, True), value, style=style)
