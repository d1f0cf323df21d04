"""Reads JSON that clients send into structs.

Only types are checked, and the case of enumerated values does not matter. An error names the place, with the keys that
Marathon's JSON library uses (`error.path.missing`, `error.expected.jsnumber`). As there, null means that a field was
left out, and unknown fields are ignored.
"""

from __future__ import annotations

import re
from functools import cache
from typing import TypeVar

import msgspec
import msgspec.inspect

from mesosctl.shared.marathon_model.errors import InvalidJson, Violation

Read = TypeVar("Read", bound=msgspec.Struct)

_DEEPEST = 200
"""Levels of lists and objects: enough for as many groups as fit into an id."""

_EXPECTED = {
    "int": "error.expected.jsnumber",
    "float": "error.expected.jsnumber",
    "str": "error.expected.jsstring",
    "bool": "error.expected.jsboolean",
    "array": "error.expected.jsarray",
    "object": "error.expected.jsobject",
}
_MESSAGE = re.compile(r"(?P<what>.*?)(?: - at `(?P<where>[^`]*)`)?")


def read(raw: object, form: type[Read]) -> Read:
    """JSON as this form. Raises InvalidJson with the first error in each field."""
    tidy, wrong = _enumerations(form).corrected(_tidy(raw)), dict[str, Violation]()
    while True:
        try:
            made = msgspec.convert(tidy, form)
            break
        except msgspec.ValidationError as error:
            violation = _place(str(error))
        field = re.split(r"[/(]", violation.path)[1]
        wrong.setdefault(field, violation)
        if not isinstance(tidy, dict) or field not in tidy:
            break
        tidy = {name: value for name, value in tidy.items() if name != field}
    if wrong:
        raise InvalidJson(*wrong.values())
    return made


class _Enumerations:
    """The enumerated values that a form has, and where. Forms do not contain themselves."""

    def __init__(self, *kinds: msgspec.inspect.Type) -> None:
        self._words: dict[str, str] = {}
        """By their spelling in small letters."""
        self._fields: dict[str, _Enumerations] = {}
        self._items: _Enumerations | None = None
        for kind in kinds:
            if isinstance(kind, msgspec.inspect.LiteralType):
                self._words |= {str(value).lower(): str(value) for value in kind.values}
            elif isinstance(kind, msgspec.inspect.StructType):
                by_field = ((field.encode_name, _in_type(field.type)) for field in kind.fields)
                self._fields |= {name: enumerations for name, enumerations in by_field if enumerations}
            elif isinstance(kind, msgspec.inspect.VarTupleType):
                self._items = _in_type(kind.item_type) or None

    def __bool__(self) -> bool:
        return bool(self._words or self._fields or self._items)

    def corrected(self, value: object) -> object:
        """The value in the form's spelling. Lists and objects are changed in place."""
        if isinstance(value, str):
            return self._words.get(value.lower(), value)
        if isinstance(value, dict):
            for name in value.keys() & self._fields.keys():
                value[name] = self._fields[name].corrected(value[name])
        elif isinstance(value, list) and self._items:
            value[:] = map(self._items.corrected, value)
        return value


def _in_type(kind: msgspec.inspect.Type) -> _Enumerations:
    return _Enumerations(*(kind.types if isinstance(kind, msgspec.inspect.UnionType) else (kind,)))


@cache
def _enumerations(form: type) -> _Enumerations:
    return _in_type(msgspec.inspect.type_info(form))


def _tidy(value: object, depth: int = 0) -> object:
    """Without nulls in objects, and with 2.0 as 2."""
    if depth > _DEEPEST:
        raise InvalidJson(Violation("/", "is nested too deeply"))
    if isinstance(value, dict):
        return {key: _tidy(item, depth + 1) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        return [_tidy(item, depth + 1) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _place(message: str) -> Violation:
    """msgspec's message in Marathon's words."""
    parsed = _MESSAGE.fullmatch(message)
    assert parsed is not None
    what, where = parsed["what"], parsed["where"] or "$"
    path = re.sub(r"\[(\d+)\]", r"(\1)", where.removeprefix("$").replace("[...]", "")).replace(".", "/")
    if missing := re.fullmatch(r"Object missing required field `(.*)`", what):
        return Violation(f"{path}/{missing[1]}", "error.path.missing")
    if expected := re.match(r"Expected `(\w+)[^`]*`, got", what):
        return Violation(path or "/", _EXPECTED.get(expected[1], what))
    return Violation(path or "/", "error.unknown.enum.literal" if what.startswith("Invalid enum value") else what)
