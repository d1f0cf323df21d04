"""Encodes large responses of Mesos' operator API as JSON or protobuf, without blocking the event loop.

A handler builds its response message with `make_lazy_list` in place of each long list. `encode_message_in_parts` then
computes and encodes the entries of those lists a few at a time, and lets other requests run in between. Its result has
the type `Parts`, a sequence of byte strings. The mechanism is in the module `pieces`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, TypeVar, cast

from mesosctl.runtime.http.long_bodies import Parts, sum_lengths
from mesosctl.runtime.http.pieces import LazyList, json_parts
from mesosctl.runtime.protocol.codec import MediaType, encode, prepare_protobuf
from mesosctl.runtime.protocol.wire import WireMessage, fields, head

T = TypeVar("T")
M = TypeVar("M", bound=WireMessage)
_prepared_types: set[type[WireMessage]] = set()
"""The message types for which the protobuf codec has been prepared."""


async def prepare_codec(message: type[WireMessage], media: MediaType) -> None:
    """Prepare the protobuf codec for a message type in a thread, so that its first use does not block."""
    if media is MediaType.PROTOBUF and message not in _prepared_types:
        await asyncio.to_thread(prepare_protobuf, message)
        _prepared_types.add(message)


def make_lazy_list(view: Callable[[T], M], items: Iterable[T]) -> tuple[M, ...]:
    """Return a list whose entries are `view(item)` for each item, but compute them only when the message is encoded.

    The result is really a `LazyList`, but is typed as a tuple so that it fits into a message. A message with such a
    list can only be encoded with `encode_message_in_parts`.
    """
    lazy_list = LazyList(view, items)
    return cast("tuple[M, ...]", lazy_list) if len(lazy_list) else ()


async def encode_message_in_parts(message: WireMessage, media: MediaType) -> Parts:
    """Encode a message like `codec.encode`, but in parts, and with support for lists from `make_lazy_list`."""
    return await (_encode_protobuf(message) if media is MediaType.PROTOBUF else json_parts(message))


async def _encode_protobuf(message: WireMessage) -> Parts:
    """Encode a message as protobuf, in parts.

    The ordinary fields are encoded together and come first. The fields that contain a lazy list follow. This is
    allowed, because protobuf accepts fields in any order.
    """
    await prepare_codec(type(message), MediaType.PROTOBUF)

    ordinary_fields: dict[str, Any] = {}
    parts: list[bytes] = []
    for field in fields(type(message)):
        value = getattr(message, field.name)
        if isinstance(value, LazyList):
            await prepare_codec(field.type, MediaType.PROTOBUF)
            parts += await value.encode_in_pieces(partial(_encode_entries, field.number))
        elif _contains_lazy_list(value):
            elements = value if isinstance(value, tuple) else (value,)
            for element in elements:
                element_parts = await _encode_protobuf(element)
                parts += (head(field.number, sum_lengths(element_parts)), *element_parts)
        else:
            ordinary_fields[field.name] = value

    return [encode(type(message)(**ordinary_fields), MediaType.PROTOBUF), *parts]


def _contains_lazy_list(value: object) -> bool:
    match value:
        case LazyList():
            return True
        case WireMessage():
            return any(_contains_lazy_list(getattr(value, name)) for name in value.__struct_fields__)
        case tuple():
            return any(map(_contains_lazy_list, value))
    return False


def _encode_entries(field_number: int, entries: list[Any]) -> bytes:
    """Encode `entries` as elements of a repeated protobuf field: each entry follows its tag and its length."""
    encoded = (encode(entry, MediaType.PROTOBUF) for entry in entries)
    return b"".join(
        part for encoded_entry in encoded for part in (head(field_number, len(encoded_entry)), encoded_entry)
    )
