"""Long messages of the operator API, in JSON or protobuf, written in pieces like the older endpoints' answers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, TypeVar, cast

from mesosctl.runtime.http.long_bodies import Parts, length
from mesosctl.runtime.http.pieces import Later, json_parts
from mesosctl.runtime.protocol.codec import MediaType, encode, prepare_protobuf
from mesosctl.runtime.protocol.wire import WireMessage, fields, head

T = TypeVar("T")
M = TypeVar("M", bound=WireMessage)
_prepared: set[type[WireMessage]] = set()
"""Messages for which protobuf's runtime is prepared."""


async def prepare(message: type[WireMessage], media: MediaType) -> None:
    """Prepare the codec for this message in a thread, before the event loop uses it."""
    if media is MediaType.PROTOBUF and message not in _prepared:
        await asyncio.to_thread(prepare_protobuf, message)
        _prepared.add(message)


def listed(view: Callable[[T], M], items: Iterable[T]) -> tuple[M, ...]:
    """Return the list of `view` applied to each item, computed late: a `Later`, which `message_parts` can write."""
    later = Later(view, items)
    return cast("tuple[M, ...]", later) if len(later) else ()


async def message_parts(message: WireMessage, media: MediaType) -> Parts:
    """Encode a message as `codec.encode` does, with lists from `listed`."""
    return await (_protobuf(message) if media is MediaType.PROTOBUF else json_parts(message))


async def _protobuf(message: WireMessage) -> Parts:
    """Encode as protobuf. The fields of a message may be written in any order, so long ones come last."""
    await prepare(type(message), MediaType.PROTOBUF)
    short: dict[str, Any] = {}
    parts: list[bytes] = []
    for field in fields(type(message)):
        value = getattr(message, field.name)
        if isinstance(value, Later):
            await prepare(field.type, MediaType.PROTOBUF)
            parts += await value.written(partial(_entries, field.number))
        elif _is_long(value):
            for element in value if isinstance(value, tuple) else (value,):
                inner = await _protobuf(element)
                parts += (head(field.number, length(inner)), *inner)
        else:
            short[field.name] = value
    return [encode(type(message)(**short), MediaType.PROTOBUF), *parts]


def _is_long(value: object) -> bool:
    match value:
        case Later():
            return True
        case WireMessage():
            return any(_is_long(getattr(value, name)) for name in value.__struct_fields__)
        case tuple():
            return any(map(_is_long, value))
    return False


def _entries(number: int, entries: list[Any]) -> bytes:
    """Encode the messages of a list, the field `number` of another message."""
    encoded = (encode(entry, MediaType.PROTOBUF) for entry in entries)
    return b"".join(part for encoded_entry in encoded for part in (head(number, len(encoded_entry)), encoded_entry))
