"""Base classes and integer types for defining the Mesos messages in this package.

Mesos speaks both JSON and protobuf, and one class defines a message for both. A field is written as
`name: Annotated[type, number]`, where `name` is its name in JSON and `number` is its protobuf field number. The type
and the default say what kind of field it is:

- A field without a default is required.
- `X | None = None` is optional, and is None when it is not set.
- `tuple[X, ...] = ()` is repeated.
- `dict[str, X]` is a protobuf map.
- `= written(value)` is a default that appears in the JSON even if the field was never set, as it does in Mesos.

Without `written`, a field that is not set is left out of the encoding. Messages are immutable, so they can be shared,
and `msgspec.structs.replace` makes a changed copy. The encoders and decoders call `fields` to inspect a message class.

Each enum member is declared with two values: its name for JSON, and its number for protobuf.
"""

from __future__ import annotations

import types
from dataclasses import dataclass
from enum import StrEnum
from functools import cache
from typing import (
    Annotated,
    Any,
    Literal,
    Self,
    TypeVar,
    Union,
    dataclass_transform,
    get_args,
    get_origin,
    get_type_hints,
)

import msgspec

T = TypeVar("T")

# The integer types of protobuf. Each ends with a string such as "int32", which `_parse_field` uses as `Field.kind`.
Int32 = Annotated[int, msgspec.Meta(ge=-(2**31), le=2**31 - 1), "int32"]
Int64 = Annotated[int, "int64"]
UInt32 = Annotated[int, msgspec.Meta(ge=0, le=2**32 - 1), "uint32"]
UInt64 = Annotated[int, msgspec.Meta(ge=0), "uint64"]

Kind = Literal["message", "enum", "string", "bytes", "bool", "double", "int32", "int64", "uint32", "uint64"]
Label = Literal["required", "optional", "repeated", "map"]

_KIND_BY_TYPE: dict[Any, Kind] = {str: "string", bytes: "bytes", bool: "bool", float: "double"}


@dataclass_transform(frozen_default=True, field_specifiers=(msgspec.field,))
class WireMessage(msgspec.Struct, frozen=True, omit_defaults=True, gc=False):
    """The base class of all messages.

    A message is a tree and has no reference cycles, so Python's garbage collector need not track it (`gc=False`).
    """


class WireEnum(StrEnum):
    """The base class of all enums. A member's value is its name in JSON, and its `number` is used in protobuf."""

    _value_: str
    number: int

    def __new__(cls, name: str, number: int) -> Self:
        member = str.__new__(cls, name)
        member._value_ = name
        member.number = number
        return member


def written(value: T) -> T:
    """Declare a default for a field, and have the field written to JSON even when it has that default value."""
    # `WireMessage` sets `omit_defaults`, so msgspec leaves out a field that has a plain default value. But msgspec
    # always writes a default that comes from a factory like this one.
    return msgspec.field(default_factory=lambda: value)


@dataclass(frozen=True)
class Field:
    """The description of one field of a message class.

    `label` says how many values the field has, and `kind` is the protobuf type of those values. If the field holds a
    message or an enum, `type` is the class of that message or enum.
    """

    name: str
    number: int
    label: Label
    kind: Kind
    type: Any = None


@cache
def fields(message: type[WireMessage]) -> tuple[Field, ...]:
    """Return the fields of a message in the order of their definition."""
    hints = get_type_hints(message, include_extras=True)
    required = {field.name for field in msgspec.structs.fields(message) if field.required}
    return tuple(_parse_field(name, hints[name], name in required) for name in message.__struct_fields__)


def head(number: int, length: int) -> bytes:
    """Return the header that precedes an embedded message in protobuf: the field's tag, and the message's length.

    The tag is the field's `number`, followed by three bits for the wire type. Type 2 means "length-delimited".
    """
    return _encode_varint(number << 3 | 2) + _encode_varint(length)


def _encode_varint(number: int) -> bytes:
    """Encode a number with seven bits in each byte, the lowest first. The eighth bit means that more bytes follow."""
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes((*encoded, number))


def _parse_field(name: str, annotation: Any, required: bool) -> Field:
    """Return the description of a field, worked out from its annotation `Annotated[type, number]`."""
    value_type, *metadata, number = get_args(annotation)
    label: Label = "required" if required else "optional"

    # Unwrap a tuple, a dict or a union with None to get the type of a single value. A tuple or a dict also determines
    # the label.
    origin = get_origin(value_type)
    if origin is tuple:
        label, value_type = "repeated", get_args(value_type)[0]
    elif origin is dict:
        label, value_type = "map", get_args(value_type)[1]
    elif origin in (Union, types.UnionType):
        value_type = next(option for option in get_args(value_type) if option is not type(None))

    # An integer type such as `UInt32` is itself an `Annotated` that ends with the kind ("uint32"). Python flattens
    # `Annotated[UInt32, 1]` into a single `Annotated`, so in that case `metadata` already has the kind. But if the
    # integer type was inside a tuple, a dict or a union, its `Annotated` still has to be unpacked.
    if get_origin(value_type) is Annotated:
        value_type, *metadata = get_args(value_type)
    if metadata:
        return Field(name, number, label, metadata[-1])
    if value_type in _KIND_BY_TYPE:
        return Field(name, number, label, _KIND_BY_TYPE[value_type])
    return Field(name, number, label, "enum" if issubclass(value_type, WireEnum) else "message", value_type)
