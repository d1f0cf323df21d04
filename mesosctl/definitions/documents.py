"""Parses the JSON or YAML text of a file that defines Marathon's apps, pods, groups or jobs.

Marathon expects only strings in some fields, such as `env` and `labels`. In those fields, a number or a boolean becomes
a string with the spelling that the user typed: `VERSION: 1.10` becomes "1.10", not "1.1".

A syntax error is reported with its line and column. For common mistakes, the error also suggests a fix. Throughout this
module, `name` is the file's name as it appears in messages.
"""

from __future__ import annotations

import json
import math
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import yaml

from mesosctl.errors import UsageError

STRING_ONLY_FIELDS = frozenset(("env", "environment", "labels", "args", "argv", "constraints", "parameters"))
"""The fields that contain only strings, at any depth."""
_REPEATABLE_KEY_PREFIXES = ("_", "//", "#", "<<")
"""Prefixes of keys that may occur twice without a warning: keys that serve as comments, and YAML's merge key."""
_YAML_TAG_PREFIX = "tag:yaml.org,2002:"
_YAML_FIXES = {
    "\t": "use spaces instead of tabs",
    "```": "remove the lines with ```, which are Markdown",
    "@": "put a value that begins with @ in quotes",
    "*": "put a value that begins with * in quotes",
}
"""Advice for common YAML mistakes. The advice is given if the file has the key's text at the position of the error."""


@dataclass(frozen=True, slots=True)
class _Scalar:
    """A number, a boolean or YAML's null, together with the text that the user typed for it."""

    value: float | bool | None
    text: str


def parse_documents(text: str, name: str) -> list[Any]:
    """Parse a file's text, and return its non-empty documents as plain Python values.

    JSON has one document, and YAML may have several. Raises UsageError with the position of a syntax error.
    """
    try:
        plain = [_to_plain_value(document, "", name) for document in _parse_json_or_yaml(text, name)]
    except RecursionError:
        raise UsageError("is nested too deeply, or contains itself", where=name) from None
    return [document for document in plain if document is not None]


def warn_about_repeated_keys(text: str, name: str) -> list[str]:
    """Return a warning for each key that occurs twice in the same mapping.

    Call this only after `parse_documents` has accepted the text.
    """
    repeated: list[tuple[str, str]] = []  # pairs of a position for the message, and a key

    def record_repeats(pairs: list[tuple[str, object]]) -> None:
        counts = Counter(key for key, _ in pairs)
        repeated.extend((name, key) for key, count in counts.items() if count > 1)

    try:
        json.loads(text, object_pairs_hook=record_repeats)
    except json.JSONDecodeError:
        # The text is YAML, whose parser also tells the line and column of each key.
        keys = (key for root in yaml.compose_all(text, _Loader) for key in _find_repeated_keys(root, visited=set()))
        repeated = [(f"{name}:{key.start_mark.line + 1}:{key.start_mark.column + 1}", key.value) for key in keys]

    return [
        f"{place}: {key} is given twice, and only the last one counts"
        for place, key in repeated
        if not key.startswith(_REPEATABLE_KEY_PREFIXES)
    ]


def _find_repeated_keys(node: yaml.Node, visited: set[yaml.Node]) -> Iterator[yaml.ScalarNode]:
    """Yield each repeated key in a YAML node or its descendants. The first occurrence of a key is not yielded."""
    # An alias can lead to the same node again, or form a cycle.
    if node in visited:
        return
    visited.add(node)

    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _find_repeated_keys(item, visited)
    elif isinstance(node, yaml.MappingNode):
        names = set()
        for key, value in node.value:
            if key.value in names:
                yield key
            names.add(key.value)
            yield from _find_repeated_keys(value, visited)


def _parse_json_or_yaml(text: str, name: str) -> list[Any]:
    """Parse the text as JSON if it looks like JSON, and otherwise as YAML. Return its documents.

    The documents still contain `_Scalar`s. Raises UsageError for a syntax error.
    """
    start = text.lstrip()
    # Try the JSON parser first. The YAML parser rejects tabs, which JSON allows, and gives less helpful errors for
    # JSON.
    if start.startswith(("{", "[", "//", "/*")):
        try:
            return [json.loads(text, parse_float=_parse_float, parse_constant=_parse_float)]
        except json.JSONDecodeError as error:
            # YAML's flow style, such as {id: web}, also begins with a bracket. So report the JSON error only if the
            # text is unlikely to be YAML.
            is_flow_style = not name.endswith(".json") and re.match(r"[\[{\s]+\w+: ", start)
            if not (is_flow_style or name.endswith((".yaml", ".yml"))):
                raise _explain_json_error(error, name) from None

    try:
        return list(yaml.load_all(text, _Loader))
    except yaml.MarkedYAMLError as error:
        # A .json file that begins with a `#` comment was parsed as YAML. Report the comment as the real mistake.
        if name.endswith(".json") and start.startswith("#"):
            raise _explain_json_error(json.JSONDecodeError("", text, text.index("#")), name) from None
        raise _explain_yaml_error(error, text, name) from None
    except (yaml.YAMLError, ValueError) as error:
        raise UsageError(f"is not valid YAML: {error}", where=name) from None


def _parse_float(text: str) -> _Scalar:
    return _Scalar(float(text), text)


def _explain_yaml_error(error: yaml.MarkedYAMLError, text: str, name: str) -> UsageError:
    """Convert PyYAML's error into a UsageError with the position, and with a fix if the mistake is a common one."""
    what = f"is not valid YAML: {error.problem or error.context}"
    mark = error.problem_mark
    if mark is None:
        return UsageError(what, where=name)

    # PyYAML reports two positions: where it failed, and often also where the current construct began. Look for a known
    # mistake at both positions.
    indexes = [position.index for position in (mark, error.context_mark) if position]
    fixes = (fix for mistake, fix in _YAML_FIXES.items() if any(text.startswith(mistake, index) for index in indexes))
    return UsageError(what, where=f"{name}:{mark.line + 1}:{mark.column + 1}", fix=next(fixes, None))


def _explain_json_error(error: json.JSONDecodeError, name: str) -> UsageError:
    """Convert a JSON syntax error into a UsageError, with a fix for comments and trailing commas."""
    place = f"{name}:{error.lineno}:{error.colno}"
    if error.doc.startswith(("//", "/*", "#"), error.pos):
        fix = 'remove it, write it as a field ("_comment": "…"), or use YAML'
        return UsageError("is not valid JSON: JSON has no comments", where=place, fix=fix)

    # Look for a trailing comma. In Python 3.13, `error.pos` points to the comma. In earlier versions, it points to the
    # closing bracket.
    before, comma, _ = error.doc[: error.pos + 1].rpartition(",")
    after_comma = error.doc[len(before) + 1 :]
    if comma and after_comma.lstrip().startswith(("}", "]")):
        return UsageError("is not valid JSON: JSON has no comma after the last item", where=place, fix="remove it")

    return UsageError(f"is not valid JSON: {error.msg}", where=place)


def _to_plain_value(value: object, path: str, name: str, *, as_text: bool = False) -> Any:
    """Return a copy of a parsed value in which every `_Scalar` is a plain value, and every key is a string.

    With `as_text`, numbers and booleans become strings. The recursion sets `as_text` when it enters any of the
    `STRING_ONLY_FIELDS`. `path` is the value's place in the document, such as `.env.PORT`, for messages. Raises
    UsageError for infinity or NaN, which JSON cannot express.
    """
    if isinstance(value, dict):
        fields = {key.text if isinstance(key, _Scalar) else str(key): item for key, item in value.items()}
        return {
            key: _to_plain_value(
                item,
                f"{path}.{key}",
                name,
                as_text=as_text or (key in STRING_ONLY_FIELDS and isinstance(item, dict | list)),
            )
            for key, item in fields.items()
        }

    if isinstance(value, list):
        return [_to_plain_value(item, f"{path}[{index}]", name, as_text=as_text) for index, item in enumerate(value)]

    if isinstance(value, _Scalar):
        # In a string-only field such as `env`, `NAME: null` stays None, which means that the variable is not set. This
        # matches null in a JSON file. But `NAME:` without a value becomes "".
        is_explicit_null = value.value is None and value.text != ""
        if as_text and not is_explicit_null:
            return value.text
        if isinstance(value.value, float) and not math.isfinite(value.value):
            raise UsageError(f"{path.lstrip('.')} is {value.text}, but must be a finite number", where=name)
        return value.value

    # The JSON parser returns integers and booleans without a `_Scalar` around them.
    return json.dumps(value) if as_text and isinstance(value, int) else value


class _Loader(yaml.SafeLoader):
    """A YAML loader that returns numbers, booleans and null as `_Scalar`s.

    It reads dates as strings, because JSON has no dates.
    """

    def construct_spelled(self, node: yaml.ScalarNode) -> _Scalar:
        """Parse a scalar as SafeLoader would, and keep its original spelling beside the value."""
        return _Scalar(yaml.SafeLoader.yaml_constructors[node.tag](self, node), node.value)


for _tag in ("int", "float", "bool", "null"):
    _Loader.add_constructor(_YAML_TAG_PREFIX + _tag, _Loader.construct_spelled)
_Loader.add_constructor(_YAML_TAG_PREFIX + "timestamp", lambda _, node: node.value)
