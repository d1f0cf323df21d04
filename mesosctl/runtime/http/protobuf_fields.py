"""Counts the fields of a protobuf message without decoding it, which the protobuf library cannot do."""

from __future__ import annotations

from functools import cache

from mesosctl.runtime.protocol.errors import DecodeError
from mesosctl.runtime.protocol.wire import WireMessage, fields

_VARINT, _FIXED_64, _WITH_LENGTH, _FIXED_32 = 0, 1, 2, 5
"""Protobuf's wire types, which are the lowest three bits of a field's tag."""
_FOLLOWED_BY_VARINT = (_WITH_LENGTH, _VARINT)
_MAX_VARINT_BITS = 70
_MAX_DEPTH = 100
"""The protobuf library refuses a message that is nested more deeply."""
_Layout = dict[int, "_Layout | None"]
"""The fields of a message that have parts, by their tags: an embedded message's layout, or None for packed numbers."""


def has_more_fields(message: type[WireMessage], data: bytes, limit: int) -> bool:
    """Return whether `data` has more than `limit` fields, including those of its embedded messages.

    Counting stops where the data is malformed, because a decoder stops there too. Raises DecodeError for a wire type
    that no message of Mesos uses.
    """
    if len(data) <= limit:
        return False

    layout, end = _describe_layout(message), len(data)
    enclosing: list[tuple[_Layout, int]] = []
    position = count = 0
    try:
        while count <= limit and len(enclosing) <= _MAX_DEPTH:
            while position >= end:
                layout, end = enclosing.pop()
            count += 1

            # Nearly all tags and lengths have one byte, and a call for each would double the time.
            tag, position = data[position], position + 1
            if tag > 0x7F:
                tag, position = _read_varint(data, position - 1)
            wire_type = tag & 7
            if wire_type in _FOLLOWED_BY_VARINT:
                number, position = data[position], position + 1
                if number > 0x7F:
                    number, position = _read_varint(data, position - 1)
                if wire_type == _VARINT or not number:
                    continue
                if tag not in layout:
                    position += number
                elif (inner := layout[tag]) is None:
                    position, count = position + number, count + number
                else:
                    enclosing.append((layout, end))
                    layout, end = inner, position + number
            elif wire_type == _FIXED_64:
                position += 8
            elif wire_type == _FIXED_32:
                position += 4
            else:
                raise DecodeError(f"Failed to parse body into {message.__name__} protobuf")
    except IndexError:  # the end of the data
        pass
    return count > limit


def _read_varint(data: bytes, position: int) -> tuple[int, int]:
    """Return the number at `position`, and the position after it. Raises IndexError if the number does not end."""
    number = 0
    for shift in range(0, _MAX_VARINT_BITS, 7):
        byte, position = data[position], position + 1
        number |= (byte & 0x7F) << shift
        if byte <= 0x7F:
            return number, position
    raise IndexError(position)


@cache
def _describe_layout(root: type[WireMessage]) -> _Layout:
    layouts: dict[type[WireMessage], _Layout] = {}

    def describe(message: type[WireMessage]) -> _Layout:
        if message not in layouts:  # a message may contain itself
            layout = layouts[message] = {}
            for field in fields(message):
                tag = field.number << 3 | _WITH_LENGTH
                if field.label == "map":
                    # An entry is a message, whose field 2 is the value.
                    layout[tag] = {2 << 3 | _WITH_LENGTH: describe(field.type)} if field.kind == "message" else {}
                elif field.kind == "message":
                    layout[tag] = describe(field.type)
                elif field.label == "repeated" and field.kind not in ("string", "bytes"):
                    layout[tag] = None
        return layouts[message]

    return describe(root)
