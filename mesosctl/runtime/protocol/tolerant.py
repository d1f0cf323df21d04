"""Parses JSON into Mesos messages as leniently as Apache Mesos does, with the same error messages.

`codec.py` falls back on this parser when its strict decoder refuses a body. Mesos accepts null for an unset field,
numbers and booleans inside strings, and a single value instead of a list. Mesos also drops unknown values of optional
enums.

Parsing has three steps, so that errors are found in the same order as in Mesos. First the fields are converted, in the
order of their names, into a "draft" of nested dicts. Then all missing required fields are reported together. Finally
the message objects are built from the draft.
"""

from __future__ import annotations

import base64
import json
import math
import re
from collections.abc import Iterator
from functools import cache
from itertools import islice
from typing import Any, NoReturn, TypeVar

from mesosctl.runtime.protocol.errors import DecodeError
from mesosctl.runtime.protocol.wire import Field, WireMessage, fields

M = TypeVar("M", bound=WireMessage)

_INTEGER_RANGES = {
    "int32": (-(2**31), 2**31 - 1),
    "uint32": (0, 2**32 - 1),
    "int64": (-(2**63), 2**63 - 1),
    "uint64": (0, 2**64 - 1),
}
_SURROGATE = re.compile(r"\\u[dD][89a-fA-F]")
"""Matches an escaped UTF-16 surrogate, which is only valid in JSON as half of a pair."""
_MAX_MISSING_FIELDS = 100
"""How many missing fields an error lists."""
_BASE64 = frozenset("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/")


def from_json(message: type[M], body: bytes) -> M:
    """Parse a JSON body into a message of the given class. Raise DecodeError if that fails."""
    try:
        value = parse(body)
    except DecodeError as error:
        raise DecodeError(f"Failed to parse body into JSON: {error}") from None
    try:
        return from_value(message, value)
    except DecodeError as error:
        raise DecodeError(f"Failed to convert JSON into {message.__name__} protobuf: {error}") from None


def parse(body: bytes) -> Any:
    """Parse JSON into plain Python values. Raise DecodeError if it is malformed."""
    return _parse_text(body.decode("utf-8", "replace"))


def from_value(message: type[M], value: object) -> M:
    """Convert JSON that is already parsed into a message of the given class. Raise DecodeError if it does not fit."""
    if not isinstance(value, dict):
        raise DecodeError("Expecting a JSON object")
    draft = _make_draft(message, value)
    if missing := list(islice(_find_missing_fields(message, draft, ""), _MAX_MISSING_FIELDS)):
        raise DecodeError(f"Missing required fields: {', '.join(missing)}")
    return _build_message(message, draft)


def _parse_text(text: str) -> Any:
    """Parse JSON, and raise DecodeError with Mesos' wording if it is malformed."""
    try:
        value = json.loads(text, parse_constant=_refuse_constant)
        if _SURROGATE.search(text):
            # Encoding fails if a surrogate has no partner.
            json.dumps(value, ensure_ascii=False).encode()
        return value
    except json.JSONDecodeError as error:
        if error.msg == "Extra data":
            raise DecodeError(f"Parsed JSON included non-whitespace trailing characters: {text[error.pos :]}") from None
        near = text[error.pos :].lstrip().split("\n", 1)[0]
        raise DecodeError(f"syntax error at line {error.lineno} near: {near}") from None
    except (ValueError, RecursionError):  # a huge number, NaN, a lone surrogate, or nesting that is too deep
        raise DecodeError("syntax error at line 1 near: ") from None


def _refuse_constant(constant: str) -> NoReturn:
    """Refuse `NaN` and `Infinity`, which Python's parser would accept although they are not JSON."""
    raise ValueError(constant)


def _make_draft(message_class: type[WireMessage], values: dict[str, Any]) -> dict[str, Any]:
    """Return the draft of a message: a dict with the converted value of each field, by the field's name.

    Unknown fields are ignored. A nested message becomes a nested draft.
    """
    fields_by_name = _index_fields(message_class)
    draft: dict[str, Any] = {}
    for name in sorted(values.keys() & fields_by_name.keys()):
        field = fields_by_name[name]
        if field.label == "map":
            draft[name] = _convert_map(field, values[name])
            continue

        converted = list(_convert_values(field, values[name]))
        if field.label == "repeated":
            draft[name] = converted
        elif converted:
            draft[name] = converted[0]
    return draft


@cache
def _index_fields(message_class: type[WireMessage]) -> dict[str, Field]:
    """Return a message's fields by name, in the order of their numbers."""
    return {field.name: field for field in sorted(fields(message_class), key=lambda field: field.number)}


def _convert_map(field: Field, value: Any) -> dict[str, Any]:
    """Convert the JSON object of a map field. Entries whose value is null are dropped."""
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise DecodeError(f"Not expecting a JSON {_get_json_type_name(value)} for field '{field.name}'")
    # Protobuf treats a map as a list of entries with a key (field 1) and a value (field 2). Convert each value as if it
    # were that second field.
    value_field = Field(name="value", number=2, label="optional", kind=field.kind, type=field.type)
    return {key: converted for key in sorted(value) for converted in _convert_values(value_field, value[key])}


def _convert_values(field: Field, value: Any) -> Iterator[Any]:
    """Convert a field's JSON value, and yield the results.

    A single value yields one result, an array yields one result for each element, and null yields nothing. An unknown
    enum value also yields nothing, unless the field is required: then it raises DecodeError. A JSON type that does not
    fit the field raises DecodeError too.
    """
    if value is None:
        return

    if isinstance(value, list):
        if field.label != "repeated":
            raise DecodeError(f"Not expecting a JSON array for field '{field.name}'")
        for item in value:
            yield from _convert_values(field, item)
    elif field.kind == "message" and isinstance(value, dict):
        yield _make_draft(field.type, value)
    elif field.kind == "string" and isinstance(value, str):
        yield value
    elif field.kind == "bytes" and isinstance(value, str):
        yield _decode_base64(field, value)
    elif field.kind == "enum" and isinstance(value, str):
        if value in field.type.__members__:
            yield field.type[value]
        elif field.label == "required":
            raise DecodeError(f"Failed to find enum for '{value}'")
    elif field.kind == "bool":
        yield _convert_bool(field, value)
    elif field.kind == "double" or field.kind in _INTEGER_RANGES:
        yield _convert_number(field, value)
    else:
        raise DecodeError(f"Not expecting a JSON {_get_json_type_name(value)} for field '{field.name}'")


def _get_json_type_name(value: Any) -> str:
    if isinstance(value, bool):
        return "boolean"
    names: dict[type, str] = {dict: "object", list: "array", str: "string"}
    return names.get(type(value), "number")


def _decode_base64(field: Field, text: str) -> bytes:
    """Decode base64, ignoring whitespace, missing padding, and everything after the first `=`."""
    digits = "".join(text.split()).split("=", 1)[0]
    if invalid_digit := next((digit for digit in digits if digit not in _BASE64), None):
        raise DecodeError(f"Failed to base64 decode bytes field '{field.name}': Invalid character '{invalid_digit}'")

    # A single leftover digit has only six bits, which do not make a byte.
    if len(digits) % 4 == 1:
        digits = digits[:-1]
    return base64.b64decode(digits + "=" * (-len(digits) % 4))


def _convert_bool(field: Field, value: Any) -> bool:
    parsed = _unquote(field, value, "boolean")
    if not isinstance(parsed, bool):
        raise DecodeError(f"Not expecting a JSON {_get_json_type_name(value)} for field '{field.name}'")
    return parsed


def _convert_number(field: Field, value: Any) -> int | float:
    """Return the value for a numeric field, from a JSON number or from a quoted number such as `"12"`.

    A fraction is truncated for an integer field. Raise DecodeError if the number is out of the field's range.
    """
    if field.kind == "double" and value in ("Infinity", "-Infinity"):
        return math.inf if value == "Infinity" else -math.inf

    number = _unquote(field, value, "number")
    if isinstance(number, bool) or not isinstance(number, int | float):
        raise DecodeError(f"Not expecting a JSON {_get_json_type_name(value)} for field '{field.name}'")

    try:
        if field.kind == "double":
            return float(number)
        low, high = _INTEGER_RANGES[field.kind]
        if low <= int(number) <= high:
            return int(number)
    except OverflowError:
        pass
    raise DecodeError(f"The number for field '{field.name}' is out of range")


def _unquote(field: Field, value: Any, expected: str) -> Any:
    """Parse the content of a string as JSON, so that `"12"` becomes 12. Return any other value unchanged.

    `expected` is "number" or "boolean". Raise DecodeError if the string contains anything else.
    """
    if not isinstance(value, str):
        return value
    try:
        # The limits on requests do not look into strings, so a list or an object in a string must not be parsed.
        parsed = None if value.lstrip().startswith(("[", "{")) else _parse_text(value)
        if parsed is None or _get_json_type_name(parsed) != expected:
            raise DecodeError("Unexpected JSON type parsed")
    except DecodeError as error:
        raise DecodeError(f"Failed to parse '{value}' as a JSON {expected} for field '{field.name}': {error}") from None
    return parsed


def _find_missing_fields(message_class: type[WireMessage], draft: dict[str, Any], prefix: str) -> Iterator[str]:
    """Yield the path of each required field that a draft lacks, such as `tasks[0].name`.

    The message's own fields come first, and then the fields of nested messages. `prefix` is the path of the message.
    """
    for field in fields(message_class):
        if field.label == "required" and field.name not in draft:
            yield f"{prefix}{field.name}"

    for field in _index_fields(message_class).values():
        if field.kind != "message" or field.name not in draft:
            continue
        value = draft[field.name]
        if field.label == "map":
            for index, item in enumerate(value.values()):
                yield from _find_missing_fields(field.type, item, f"{prefix}{field.name}[{index}].value.")
        elif field.label == "repeated":
            for index, item in enumerate(value):
                yield from _find_missing_fields(field.type, item, f"{prefix}{field.name}[{index}].")
        else:
            yield from _find_missing_fields(field.type, value, f"{prefix}{field.name}.")


def _build_message(message_class: type[M], draft: dict[str, Any]) -> M:
    """Create a message object, including its nested messages, from a draft that has all required fields."""
    values: dict[str, Any] = {}
    for name, value in draft.items():
        field = _index_fields(message_class)[name]
        if field.label == "map":
            values[name] = {key: _build_value(field, item) for key, item in value.items()}
        elif field.label == "repeated":
            values[name] = tuple(_build_value(field, item) for item in value)
        else:
            values[name] = _build_value(field, value)
    return message_class(**values)


def _build_value(field: Field, value: Any) -> Any:
    return _build_message(field.type, value) if field.kind == "message" else value
