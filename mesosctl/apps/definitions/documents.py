"""Turns the JSON or YAML text of a file that defines Marathon's apps, pods, groups or jobs into plain values.

Marathon expects only strings in some fields, such as `id`, `env` and `labels`. In those fields, a number or a boolean
becomes a string with the spelling that the user typed: `VERSION: 1.10` becomes "1.10", not "1.1". Dates are always
strings, because JSON has none.

Throughout this module, `name` is the file's name as it appears in messages.
"""

import json
import math
import re
from typing import Any, NamedTuple

import yaml

from mesosctl.apps.definitions import ambiguities
from mesosctl.apps.definitions.report import Doubt, FileReport
from mesosctl.apps.definitions.variables import (
    NO_VARIABLES,
    PLACEHOLDER_START,
    Variables,
    check_key,
    check_unfilled_text,
    fill_in,
    measure_filling,
)
from mesosctl.apps.definitions.yaml_tree import TAG_PREFIX, parse_yaml_documents
from mesosctl.errors import UsageError
from mesosctl.settings.nodes import Mapping, Node, Scalar, Sequence
from mesosctl.support.user_files import MAX_EXPANDED_LENGTH, LimitExceeded
lazy from mesosctl.apps.definitions.field_types import FieldPath, may_be_meant_as_field
lazy from mesosctl.apps.definitions.json_tree import explain_json_error, parse_json

STRING_ONLY_FIELDS = frozenset(("env", "environment", "labels", "args", "argv", "constraints", "parameters"))
"""The fields that contain only strings, at any depth."""
_MAX_NUMBER_LENGTH = 100
_YAML_TYPES = yaml.SafeLoader("")
"""Recognizes and parses numbers, booleans and null by the rules of YAML 1.1."""


class DefinitionText(NamedTuple):
    """The parsed JSON or YAML documents of a file, and the doubts and warnings about its text."""

    documents: list[Any]
    warnings: tuple[str, ...]
    doubts: tuple[Doubt, ...]
    roots: list[Node]
    """The node of each document."""


def parse_text(text: str, name: str, variables: Variables = NO_VARIABLES) -> DefinitionText:
    """Parse a file's text, and return its non-empty documents as plain Python values.

    JSON has one document, and YAML may have several. Raises UsageError with the position of each error.
    """
    report = FileReport(text, name)
    converter = _Converter(report, variables)
    parsed = [(converter.convert(root, (), "", as_text=False), root) for root in _parse_json_or_yaml(report)]
    report.raise_errors()
    documents = [document for document, _ in parsed if document is not None]
    roots = [root for document, root in parsed if document is not None]
    return DefinitionText(documents, report.list_warnings(), tuple(report.doubts), roots)


def _parse_json_or_yaml(report: FileReport) -> list[Node]:
    """Parse the text as JSON if it looks like JSON, and otherwise as YAML. Return the root of each document."""
    text, name = report.text, report.name
    start = text.lstrip()[:1000]
    has_json_suffix = name.lower().endswith(".json")
    # Try the JSON parser first. The YAML parser rejects tabs, which JSON allows, and gives less helpful errors for
    # JSON.
    if start.startswith(("{", "[", "//", "/*")):
        try:
            return [parse_json(report)]
        except json.JSONDecodeError as error:
            # YAML's flow style, such as {id: web}, also begins with a bracket. So report the JSON error only if the
            # text is unlikely to be YAML.
            is_flow_style = not has_json_suffix and re.match(r"[\[{\s]+\w+: ", start)
            if not (is_flow_style or name.lower().endswith((".yaml", ".yml"))):
                raise explain_json_error(error, name) from None

    try:
        return parse_yaml_documents(report)
    except UsageError as error:
        # A .json file that begins with a `#` comment was parsed as YAML. Report the comment as the real mistake.
        if has_json_suffix and start.startswith("#") and error.what.startswith("is not valid YAML"):
            raise explain_json_error(json.JSONDecodeError("", text, text.index("#")), name) from None
        raise


class _Converter:
    """Converts nodes to plain values, and reports their problems.

    Each method gets the node's `path`, and its `place` for messages, such as `.apps[0].mem`.
    """

    def __init__(self, report: FileReport, variables: Variables) -> None:
        self._report = report
        self._variables = variables
        self._filled_length = 0

    def convert(self, node: Node, path: FieldPath, place: str, *, as_text: bool) -> Any:
        """Return a node's value. `as_text` is set inside the `STRING_ONLY_FIELDS`."""
        if isinstance(node, Scalar):
            return self._convert_scalar(node, path, place, as_text=as_text)

        as_text = as_text or (bool(path) and path[-1] in STRING_ONLY_FIELDS)
        if isinstance(node, Sequence):
            if as_text:
                ambiguities.check_text_list(node, path, self._report)
            return [self.convert(item, path, f"{place}[{i}]", as_text=as_text) for i, item in enumerate(node.items)]
        return self._convert_mapping(node, path, place, as_text=as_text)

    def _convert_mapping(self, mapping: Mapping, path: FieldPath, place: str, *, as_text: bool) -> dict[str, Any]:
        ambiguities.check_mapping(mapping, path, self._report)
        fields = {}
        for name, (key, value) in mapping.entries.items():
            if PLACEHOLDER_START in name:
                check_key(key, self._report)
            # Such a key only gives its anchors a place, as `x-defaults: &defaults` does.
            if not as_text and self._holds_only_anchors(value, key) and not may_be_meant_as_field(name, path):
                continue
            fields[name] = self.convert(value, (*path, name), f"{place}.{name}", as_text=as_text)
        return fields

    def _holds_only_anchors(self, node: Node, key: Scalar) -> bool:
        """Return whether a key's value has an anchor, or consists of values that have one."""
        # An alias has the position of its anchor, which is above the key.
        if node.mark <= key.mark:
            return False
        if self._report.text.startswith("&", self._report.find_offset(node.mark)):
            return True
        if isinstance(node, Scalar):
            return False
        children = node.items if isinstance(node, Sequence) else [value for _, value in node.written]
        return bool(children) and all(self._holds_only_anchors(child, key) for child in children)

    def _convert_scalar(self, scalar: Scalar, path: FieldPath, place: str, *, as_text: bool) -> Any:
        if not scalar.text:
            ambiguities.check_empty_value(scalar, path, self._report, is_text=as_text)
        if PLACEHOLDER_START in scalar.text:
            self._count_filling(scalar)
            return fill_in(scalar, path, self._variables, self._report)
        check_unfilled_text(scalar, path, self._report)

        kind = _resolve_type(scalar)
        if kind == "null":
            # In a string-only field such as `env`, `NAME: null` stays None, which means that the variable is not set.
            # This matches null in a JSON file. But `NAME:` without a value becomes "".
            return "" if as_text and not scalar.text else None
        if as_text or kind not in ("int", "float", "bool") or path[-1:] == ("id",):
            return scalar.text
        return self._parse_number_or_boolean(scalar, kind, path, place.lstrip(".") or "the document")

    def _count_filling(self, scalar: Scalar) -> None:
        self._filled_length += measure_filling(scalar.text, self._variables)
        if self._filled_length > MAX_EXPANDED_LENGTH:
            reason = f"its variables expand to more than {MAX_EXPANDED_LENGTH:,} characters"
            position = (scalar.mark.line, scalar.mark.column)
            raise LimitExceeded(reason, self._report.name, position=position, fix="pass shorter values with --var")

    def _parse_number_or_boolean(self, scalar: Scalar, kind: str, path: FieldPath, place: str) -> float | bool | None:
        if len(scalar.text) > _MAX_NUMBER_LENGTH:
            what = f"{place} is a number of more than {_MAX_NUMBER_LENGTH} digits"
            self._report.add_error(scalar.mark, what, "shorten it, or put it in quotes if it is text")
            return None

        tag = TAG_PREFIX + kind
        try:
            value: float = _YAML_TYPES.yaml_constructors[tag](_YAML_TYPES, yaml.ScalarNode(tag, scalar.text))
        except ValueError, LookupError:
            self._report.add_error(scalar.mark, f"{place} is {scalar.text!r}, which is not a valid {kind}")
            return None

        if not math.isfinite(value):
            self._report.add_error(scalar.mark, f"{place} is {scalar.text}, but must be a finite number")
        elif kind != "bool":
            ambiguities.check_number(scalar, value, path, self._report)
        return value


def _resolve_type(scalar: Scalar) -> str:
    """Return the name of a scalar's YAML type, such as `int` or `str`."""
    if scalar.plain or scalar.tag == "!":
        tag: str = _YAML_TYPES.resolve(yaml.ScalarNode, scalar.text, (True, False))
        return tag.removeprefix(TAG_PREFIX)
    return (scalar.tag or "str").removeprefix(TAG_PREFIX)
