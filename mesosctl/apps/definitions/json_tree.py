"""Parses the JSON of a file with definitions into the same nodes as YAML becomes, and explains its syntax errors."""

import json
import re
from collections.abc import Iterator
from functools import partial
from itertools import chain

from mesosctl.apps.definitions.report import FileReport
from mesosctl.apps.definitions.yaml_tree import TAG_PREFIX
from mesosctl.errors import UsageError
from mesosctl.settings.nodes import Mapping, Mark, Node, Scalar, Sequence
from mesosctl.support.file_structure import check_json_limits

_UNPLACED = Mark(0, 0)
_SCALAR = re.compile(r'"(?:[^"\\]++|\\.)*+"|[^\s,:\[\]{}"]+')


def parse_json(report: FileReport) -> Node:
    """Return the tree of a JSON text. Raises json.JSONDecodeError, or UsageError if the text exceeds a limit."""
    text = report.text
    check_json_limits(text, report.name)
    parse_int, parse_float = partial(_make_scalar, tag="int"), partial(_make_scalar, tag="float")
    value = json.loads(
        text, object_pairs_hook=_make_mapping, parse_int=parse_int, parse_float=parse_float, parse_constant=parse_float
    )
    root = _make_node(value)

    # Python's parser reports no positions.
    for scalar, match in zip(_list_scalars(root), _SCALAR.finditer(text), strict=True):
        scalar.mark = scalar.end = report.find_mark(match.start())
    return root


def explain_json_error(error: json.JSONDecodeError, name: str) -> UsageError:
    """Convert a JSON syntax error into a UsageError, with a fix for common mistakes."""
    place = f"{name}:{error.lineno}:{error.colno}"
    if error.doc.startswith(("//", "/*", "#"), error.pos):
        fix = 'remove it, write it as a field ("_comment": "…"), or use YAML'
        return UsageError("is not valid JSON: JSON has no comments", where=place, fix=fix)
    if error.doc.startswith("${var.", error.pos):
        fix = 'put it in quotes, even if it stands for a number: "${var.NAME}"'
        return UsageError("is not valid JSON: a variable without quotes", where=place, fix=fix)

    return UsageError(f"is not valid JSON: {error.msg}", where=place)


def _list_scalars(node: Node) -> Iterator[Scalar]:
    """Yield the keys and the simple values in the order of the text."""
    if isinstance(node, Scalar):
        yield node
    else:
        for child in node.items if isinstance(node, Sequence) else chain.from_iterable(node.written):
            yield from _list_scalars(child)


def _make_scalar(text: str, tag: str) -> Scalar:
    return Scalar(_UNPLACED, _UNPLACED, text, plain=False, tag=TAG_PREFIX + tag)


def _make_mapping(pairs: list[tuple[str, object]]) -> Mapping:
    written = [(Scalar(_UNPLACED, _UNPLACED, key, plain=False), _make_node(value)) for key, value in pairs]
    return Mapping(_UNPLACED, {entry[0].text: entry for entry in written}, written=written)


def _make_node(value: object) -> Node:
    """Return the node for a parsed value. The parser's hooks have already turned objects and numbers into nodes."""
    if isinstance(value, Scalar | Mapping):
        return value
    if isinstance(value, str):
        return Scalar(_UNPLACED, _UNPLACED, value, plain=False)
    if isinstance(value, list):
        return Sequence(_UNPLACED, [_make_node(item) for item in value])
    return _make_scalar(json.dumps(value), "null" if value is None else "bool")
