"""Converts the JSON that clients send to Marathon into msgspec structs, which are called "forms" here.

Only the types of values are checked. Enumerated values may be written in upper or lower case. The behaviour follows the
JSON library of the original Marathon: null means that a field was left out, and unknown fields are ignored. An error
consists of the field's path and one of that library's error codes, such as `error.path.missing` or
`error.expected.jsnumber`.
"""

from __future__ import annotations

import re
from functools import cache
from typing import TypeVar

import msgspec
import msgspec.inspect

from mesosctl.shared.marathon_model.errors import InvalidJson, Violation

Form = TypeVar("Form", bound=msgspec.Struct)

_MAX_DEPTH = 200
"""How deeply lists and objects may be nested. Nested groups are the deepest JSON that Marathon needs to read."""

_EXPECTED = {
    "int": "error.expected.jsnumber",
    "float": "error.expected.jsnumber",
    "str": "error.expected.jsstring",
    "bool": "error.expected.jsboolean",
    "array": "error.expected.jsarray",
    "object": "error.expected.jsobject",
}
"""Marathon's error code for a value of the wrong type, by the name that msgspec's error gives the expected type."""
_MESSAGE = re.compile(r"(?P<what>.*?)(?: - at `(?P<where>[^`]*)`)?")


def read(raw: object, form: type[Form]) -> Form:
    """Convert decoded JSON into a struct of the type `form`.

    If the JSON does not fit, raise an InvalidJson that lists the first error of each faulty top-level field.
    """
    normalized = _get_form_enumerations(form).correct_case(_normalize_json(raw))
    errors_by_field: dict[str, Violation] = {}

    # msgspec stops at the first error. To find the others, remove the faulty top-level field and try again.
    while True:
        try:
            struct = msgspec.convert(normalized, form)
            break
        except msgspec.ValidationError as error:
            violation = _translate_error(str(error))

        # The top-level field is the first name in the path, such as `ports` in `/ports(0)/name`.
        field = re.split(r"[/(]", violation.path)[1]
        errors_by_field.setdefault(field, violation)
        if not isinstance(normalized, dict) or field not in normalized:
            break
        normalized = {name: value for name, value in normalized.items() if name != field}

    if errors_by_field:
        raise InvalidJson(*errors_by_field.values())
    return struct


class _Enumerations:
    """The enumerated (`Literal`) values that a type accepts, used to correct their case: `docker` becomes `DOCKER`.

    An instance is a tree with the same shape as the type, so it also covers the type's fields and list items. An
    instance is falsy if the type has no enumerated values anywhere. The tree is built recursively, which is safe
    because no form contains itself.
    """

    def __init__(self, *value_types: msgspec.inspect.Type) -> None:
        self._words: dict[str, str] = {}
        """The values that are accepted at this level, by their lower-case spelling."""
        self._fields: dict[str, _Enumerations] = {}
        self._items: _Enumerations | None = None
        for value_type in value_types:
            if isinstance(value_type, msgspec.inspect.LiteralType):
                self._words |= {str(value).lower(): str(value) for value in value_type.values}
            elif isinstance(value_type, msgspec.inspect.StructType):
                by_field = ((field.encode_name, _collect_enumerations(field.type)) for field in value_type.fields)
                self._fields |= {name: enumerations for name, enumerations in by_field if enumerations}
            elif isinstance(value_type, msgspec.inspect.VarTupleType):
                self._items = _collect_enumerations(value_type.item_type) or None

    def __bool__(self) -> bool:
        return bool(self._words or self._fields or self._items)

    def correct_case(self, value: object) -> object:
        """Return the JSON value with each enumerated value spelled as the form spells it.

        Lists and objects are changed in place.
        """
        if isinstance(value, str):
            return self._words.get(value.lower(), value)
        if isinstance(value, dict):
            for name in value.keys() & self._fields.keys():
                value[name] = self._fields[name].correct_case(value[name])
        elif isinstance(value, list) and self._items:
            value[:] = map(self._items.correct_case, value)
        return value


def _collect_enumerations(value_type: msgspec.inspect.Type) -> _Enumerations:
    """Return the enumerated values of a type, or of all its members if it is a union."""
    return _Enumerations(*(value_type.types if isinstance(value_type, msgspec.inspect.UnionType) else (value_type,)))


@cache
def _get_form_enumerations(form: type) -> _Enumerations:
    return _collect_enumerations(msgspec.inspect.type_info(form))


def _normalize_json(value: object, depth: int = 0) -> object:
    """Return a copy of the JSON without null fields, and with whole floats such as 2.0 as integers."""
    if depth > _MAX_DEPTH:
        raise InvalidJson(Violation("/", "is nested too deeply"))
    if isinstance(value, dict):
        return {key: _normalize_json(item, depth + 1) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        return [_normalize_json(item, depth + 1) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _translate_error(message: str) -> Violation:
    """Turn an error message of msgspec into a violation with a path and an error code in Marathon's style.

    For example, the location `$.ports[0].name` becomes `/ports(0)/name`.
    """
    parsed = _MESSAGE.fullmatch(message)
    assert parsed is not None
    what, where = parsed["what"], parsed["where"] or "$"
    # msgspec does not report the key of a dict, and writes `[...]` instead. Drop that placeholder.
    location = where.removeprefix("$").replace("[...]", "")
    path = re.sub(r"\[(\d+)\]", r"(\1)", location).replace(".", "/")

    if missing := re.fullmatch(r"Object missing required field `(.*)`", what):
        return Violation(f"{path}/{missing[1]}", "error.path.missing")
    if expected := re.match(r"Expected `(\w+)[^`]*`, got", what):
        return Violation(path or "/", _EXPECTED.get(expected[1], what))
    return Violation(path or "/", "error.unknown.enum.literal" if what.startswith("Invalid enum value") else what)
