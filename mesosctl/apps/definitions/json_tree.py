"""Parses the JSON of a file with definitions into the same nodes as YAML becomes, and explains its syntax errors."""

import json
from functools import partial

from mesosctl.apps.definitions.limits import check_json_limits
from mesosctl.apps.definitions.report import NO_POSITION
from mesosctl.apps.definitions.yaml_tree import TAG_PREFIX
from mesosctl.errors import UsageError
from mesosctl.settings.nodes import Mapping, Node, Scalar, Sequence


def parse_json(text: str, name: str) -> Node:
    """Return the tree of a JSON text. Raises json.JSONDecodeError, or UsageError if the text exceeds a limit."""
    check_json_limits(text, name)
    parse_int, parse_float = partial(_make_scalar, tag="int"), partial(_make_scalar, tag="float")
    value = json.loads(
        text, object_pairs_hook=_make_mapping, parse_int=parse_int, parse_float=parse_float, parse_constant=parse_float
    )
    return _make_node(value)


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


def _make_scalar(text: str, tag: str) -> Scalar:
    return Scalar(NO_POSITION, NO_POSITION, text, plain=False, tag=TAG_PREFIX + tag)


def _make_mapping(pairs: list[tuple[str, object]]) -> Mapping:
    written = [(Scalar(NO_POSITION, NO_POSITION, key, plain=False), _make_node(value)) for key, value in pairs]
    return Mapping(NO_POSITION, {entry[0].text: entry for entry in written}, written=written)


def _make_node(value: object) -> Node:
    """Return the node for a parsed value. The parser's hooks have already turned objects and numbers into nodes."""
    if isinstance(value, Scalar | Mapping):
        return value
    if isinstance(value, str):
        return Scalar(NO_POSITION, NO_POSITION, value, plain=False)
    if isinstance(value, list):
        return Sequence(NO_POSITION, [_make_node(item) for item in value])
    return _make_scalar(json.dumps(value), "null" if value is None else "bool")
