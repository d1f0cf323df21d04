"""Encodes Mesos messages as protobuf and decodes them, using Google's protobuf library.

Our messages are msgspec structs (see `wire.py`), and there are no `.proto` files. Instead, a proto2 descriptor is
generated from the structs at run time, so each message is defined only once.

Each class that is encoded or decoded gets its own file descriptor. The descriptor declares that class and, side by side
with it, every message class that can occur inside it. These types have made-up names such as `M3`. That is harmless,
because type names never appear in the encoded bytes.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any, TypeVar, cast

import msgspec
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError as ParseError

from mesosctl.runtime.protocol.errors import DecodeError
from mesosctl.runtime.protocol.wire import Field, WireEnum, WireMessage, fields

M = TypeVar("M", bound=WireMessage)

_FieldProto = descriptor_pb2.FieldDescriptorProto
_LABELS = {
    "required": _FieldProto.LABEL_REQUIRED,
    "optional": _FieldProto.LABEL_OPTIONAL,
    "repeated": _FieldProto.LABEL_REPEATED,
    "map": _FieldProto.LABEL_REPEATED,
}


def to_protobuf(message: WireMessage) -> bytes:
    """Return the message encoded as protobuf.

    Raise ValueError if a number does not fit its field, or if a string is not valid Unicode.
    """
    values = msgspec.to_builtins(message, builtin_types=(bytes,))
    if _has_map(type(message)):
        values = _convert_maps_to_entries(type(message), values)
    encoded: bytes = _build_protobuf_class(type(message))(**values).SerializeToString()
    return encoded


def from_protobuf(message: type[M], data: bytes) -> M:
    """Decode `data` as a message of the given class. Raise DecodeError if that fails.

    Unknown fields and unknown enum numbers are dropped. Strings that are not UTF-8 are refused, although Apache Mesos
    accepts them.
    """
    try:
        parsed = _build_protobuf_class(message).FromString(data)
        return cast(M, _make_reader(message)(parsed))
    except (ParseError, TypeError):  # TypeError: a required field is missing, or a text is not Unicode
        raise DecodeError(f"Failed to parse body into {message.__name__} protobuf") from None


def prepare(message: type[WireMessage]) -> None:
    """Generate and cache everything that is needed to convert a message class, so that its first use is not slow."""
    _build_protobuf_class(message)
    _make_reader(message)
    _find_fields_with_maps(message)


@cache
def _build_protobuf_class(root: type[WireMessage]) -> Any:
    """Return the protobuf library's class for the message `root`. Generating it takes some milliseconds, once."""
    message_classes = _list_reachable_messages(root)
    type_names = {message_class: f"M{index}" for index, message_class in enumerate(message_classes)}
    file = descriptor_pb2.FileDescriptorProto(name="mesosctl.proto", package="mesosctl", syntax="proto2")
    for message_class in message_classes:
        _fill_descriptor(file.message_type.add(name=type_names[message_class]), message_class, type_names)

    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(f"mesosctl.{type_names[root]}"))


def _fill_descriptor(
    proto: descriptor_pb2.DescriptorProto, message_class: type[WireMessage], type_names: dict[type[WireMessage], str]
) -> None:
    """Add the fields of a message class to its protobuf descriptor `proto`.

    `type_names` has the made-up name of each message class that a field may refer to.
    """
    scope = f".mesosctl.{proto.name}"
    for field in fields(message_class):
        field_proto = proto.field.add(name=field.name, number=field.number, label=_LABELS[field.label])
        if field.label == "map":
            # A map is encoded as a repeated message with the fields `key` and `value`. From here on, `field_proto`
            # refers to the field `value`, so that the code below sets the type of the map's values.
            entry = proto.nested_type.add(name=f"Entry{field.number}")
            entry.field.add(name="key", number=1, label=_FieldProto.LABEL_OPTIONAL, type=_FieldProto.TYPE_STRING)
            value = entry.field.add(name="value", number=2, label=_FieldProto.LABEL_OPTIONAL)
            field_proto.type, field_proto.type_name = _FieldProto.TYPE_MESSAGE, f"{scope}.{entry.name}"
            field_proto = value

        if field.kind == "message":
            field_proto.type, field_proto.type_name = _FieldProto.TYPE_MESSAGE, f".mesosctl.{type_names[field.type]}"
        elif field.kind == "enum":
            # In protobuf, all enums within one message share a namespace, so two of them could not both have a value
            # UNKNOWN. Each enum is therefore wrapped in a message of its own.
            wrapper = proto.nested_type.add(name=f"Enum{field.number}")
            enum = wrapper.enum_type.add(name="Values")
            for member in field.type:
                enum.value.add(name=member.value, number=member.number)
            field_proto.type, field_proto.type_name = _FieldProto.TYPE_ENUM, f"{scope}.{wrapper.name}.Values"
        else:
            field_proto.type = _FieldProto.Type.Value(f"TYPE_{field.kind.upper()}")


def _list_reachable_messages(root: type[WireMessage]) -> list[type[WireMessage]]:
    """Return `root` and all message classes that its fields refer to, directly or indirectly."""
    reached = [root]
    # The list grows during the loop.
    for message_class in reached:
        for field in fields(message_class):
            if field.kind == "message" and field.type not in reached:
                reached.append(field.type)
    return reached


@cache
def _has_map(message: type[WireMessage]) -> bool:
    """Return whether the message, or any message inside it, has a map field."""
    return any(field.label == "map" for reached in _list_reachable_messages(message) for field in fields(reached))


@cache
def _find_fields_with_maps(message: type[WireMessage]) -> dict[str, Field]:
    """Return, by name, the fields of `message` that are maps or have a map somewhere inside."""
    return {
        field.name: field
        for field in fields(message)
        if field.label == "map" or (field.kind == "message" and _has_map(field.type))
    }


def _convert_maps_to_entries(message: type[WireMessage], values: dict[str, Any]) -> dict[str, Any]:
    """Return a message's values with each map, at any depth, turned into a list of entries with `key` and `value`.

    That is the form in which protobuf encodes a map. If there are no maps, `values` itself is returned.
    """
    changed: dict[str, Any] = {}
    for name, field in _find_fields_with_maps(message).items():
        value = values.get(name)
        if not value:
            continue

        if field.label == "map":
            values_have_maps = field.kind == "message" and _has_map(field.type)
            changed[name] = [
                {"key": key, "value": _convert_maps_to_entries(field.type, item) if values_have_maps else item}
                for key, item in value.items()
            ]
        elif field.label == "repeated":
            changed[name] = [_convert_maps_to_entries(field.type, item) for item in value]
        else:
            changed[name] = _convert_maps_to_entries(field.type, value)

    return {**values, **changed} if changed else values


@cache
def _make_reader(message: type[WireMessage]) -> Callable[[Any], WireMessage]:
    """Return a function that converts a message parsed by the protobuf library into our struct."""
    converters = {field.number: (field.name, _make_field_converter(field)) for field in fields(message)}

    def read(parsed: Any) -> WireMessage:
        values = {}
        for descriptor, value in parsed.ListFields():
            name, convert = converters[descriptor.number]
            values[name] = convert(value) if convert else value
        return message(**values)

    return read


def _make_field_converter(field: Field) -> Callable[[Any], Any] | None:
    """Return a function that converts a parsed field's whole value, which may be a list or a map, for our struct.

    Return None if the value needs no conversion.
    """
    convert_item = _make_item_converter(field)
    if field.label == "repeated":
        if convert_item is None:
            return tuple
        return lambda values: tuple(map(convert_item, values))
    if field.label == "map":
        return lambda entries: {
            _require_unicode(entry.key): convert_item(entry.value) if convert_item else entry.value for entry in entries
        }
    return convert_item


def _make_item_converter(field: Field) -> Callable[[Any], Any] | None:
    """Return a function that converts a single item, such as one element of a list, for our struct.

    Return None if items of the field's type need no conversion.
    """
    if field.kind == "enum":
        members: dict[int, WireEnum] = {member.number: member for member in field.type}
        return members.__getitem__
    if field.kind == "message":
        inner = field.type

        def read_inner(parsed: Any) -> WireMessage:
            # Look up the reader only now. A message may contain itself, so building the reader earlier would recurse
            # forever.
            return _make_reader(inner)(parsed)

        return read_inner
    return _require_unicode if field.kind == "string" else None


def _require_unicode(value: str | bytes) -> str:
    # For invalid UTF-8 the protobuf library returns bytes, which could not be written as JSON later.
    if isinstance(value, bytes):
        raise TypeError("not Unicode")
    return value
