"""Parses a description of Mesos resources, such as the value of the agent's flag `--resources`.

The text is either a JSON array of `Resource` messages, or a list such as
`cpus:4;mem:8192;ports:[31000-32000];disk(web):100`. In this list, `disk(web)` is disk space that is reserved for the
role `web`. The error messages match Apache Mesos.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

import msgspec

from mesosctl.runtime.protocol.codec import decode
from mesosctl.runtime.protocol.errors import DecodeError
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.resources import validation
from mesosctl.runtime.resources.amounts import Ranges, ResourcesError

_NUMBER = re.compile(r"[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?")
_DIGITS = re.compile(r"[0-9]+")


def parse(text: str, default_role: str) -> list[Resource]:
    """Parse and validate the resources in a flag's value. Raise ResourcesError if the value is invalid.

    A resource that names no role gets `default_role`.
    """
    resources = list(_parse_json_array(text, default_role) or _parse_resource_list(text, default_role))
    types: dict[str, Value.Type] = {}
    for resource in resources:
        validation.check_resource(resource)
        _check_allowed_in_flag(resource)
        if types.setdefault(resource.name, resource.type) is not resource.type:
            raise ResourcesError(
                f"Resources with the same name ('{resource.name}') but different types are not allowed"
            )
    return resources


def _check_allowed_in_flag(resource: Resource) -> None:
    """Raise ResourcesError for a persistent volume, a revocable resource or a dynamic reservation.

    A flag cannot declare these, because they are only created while the cluster runs.
    """
    if resource.disk is not None and resource.disk.persistence is not None:
        raise ResourcesError("Persistent volumes cannot be specified at the command line")
    if resource.revocable is not None:
        raise ResourcesError(
            "Revocable resources cannot be specified at the command line; do not include a 'revocable' key in the"
            " resources JSON"
        )
    dynamic = Resource.ReservationInfo.Type.DYNAMIC
    if resource.reservation is not None or (resource.reservations and resource.reservations[-1].type is dynamic):
        raise ResourcesError(
            "Dynamic reservations cannot be specified at the command line; do not include a reservation with DYNAMIC"
            " type in the resources JSON"
        )


def _parse_json_array(text: str, default_role: str) -> Iterator[Resource] | None:
    """Return the resources in a JSON array, or None if the text is not a JSON array."""
    try:
        entries = json.loads(text)
    except ValueError:
        return None
    return (_parse_json_entry(entry, default_role) for entry in entries) if isinstance(entries, list) else None


def _parse_json_entry(entry: object, default_role: str) -> Resource:
    try:
        resource = decode(Resource, json.dumps(entry).encode())
    except DecodeError as error:
        raise ResourcesError(f"Some JSON resources were not formatted properly: {error}") from None
    if resource.role is None and not resource.reservations:
        return msgspec.structs.replace(resource, role=default_role)
    return resource


def _parse_resource_list(text: str, default_role: str) -> Iterator[Resource]:
    """Yield the resources in a list of `name:value` or `name(role):value`, separated by semicolons."""
    for token in filter(None, text.split(";")):
        parts = [part for part in token.split(":") if part]
        if len(parts) != 2:
            raise ResourcesError(f"Bad value for resources, missing or extra ':' in {token}")

        name, role = parts[0].strip(), default_role
        if "(" in name:
            name, _, rest = name.partition("(")
            role, closing_parenthesis, _ = rest.partition(")")
            if not closing_parenthesis or ")" in name:
                raise ResourcesError(f"Bad value for resources, mismatched parentheses in {token}")
            name, role = name.strip(), role.strip()

        yield _make_resource(name, parts[1], role)


def _make_resource(name: str, value: str, role: str) -> Resource:
    try:
        parsed = _parse_value(value.replace(" ", ""))
    except ResourcesError as error:
        raise ResourcesError(f"Failed to parse resource {name} value {value} error {error}") from None
    if parsed.type is Value.Type.TEXT:
        raise ResourcesError(f"Bad type for resource {name} value {value} type TEXT")
    return Resource(name=name, type=parsed.type, scalar=parsed.scalar, ranges=parsed.ranges, set=parsed.set, role=role)


def _parse_value(text: str) -> Value:
    """Parse a value without spaces: ranges in `[…]`, a set in `{…}`, a number, or else plain text."""
    if not text:
        raise ResourcesError("Expecting non-empty string")
    if any(not _is_balanced(text, *brackets) for brackets in ("{}", "[]", "()")):
        raise ResourcesError("Mismatched brackets")

    if text.startswith("["):
        return Value(
            Value.Type.RANGES, ranges=_parse_ranges([token for token in re.split(r"[\[\]\-,\n]", text) if token])
        )
    if "[" in text:
        raise ResourcesError("Unexpected '[' found")

    if text.startswith("{"):
        return Value(Value.Type.SET, set=Value.Set(tuple(token for token in re.split(r"[{},\n]", text) if token)))
    if "{" in text:
        raise ResourcesError("Unexpected '{' found")

    if _NUMBER.fullmatch(text):
        return Value(Value.Type.SCALAR, scalar=Value.Scalar(float(text)))
    return Value(Value.Type.TEXT, text=Value.Text(text))


def _parse_ranges(tokens: list[str]) -> Value.Ranges:
    """Return the ranges for tokens such as `["1", "5", "8", "9"]`, which mean 1-5 and 8-9.

    Ranges that overlap or touch are joined.
    """
    if len(tokens) % 2:
        raise ResourcesError('Expecting one or more "ranges"')
    for begin, end in zip(tokens[::2], tokens[1::2], strict=True):
        if not (_DIGITS.fullmatch(begin) and _DIGITS.fullmatch(end)):
            raise ResourcesError(f"Expecting non-negative integers in '{end}'")

    joined = Ranges.from_bounds((int(first), int(last)) for first, last in zip(tokens[::2], tokens[1::2], strict=True))
    return Value.Ranges(tuple(Value.Range(*bounds) for bounds in joined.bounds))


def _is_balanced(text: str, opening: str, closing: str) -> bool:
    depth = 0
    for character in text:
        if character == opening:
            depth += 1
        elif character == closing:
            depth -= 1
        if depth < 0:
            return False
    return depth == 0
