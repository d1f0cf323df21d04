"""Request bodies in both encodings, whole and damaged."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Any

import msgspec
import pytest

from mesosctl.runtime.protocol import scheduler
from mesosctl.runtime.protocol.codec import MediaType, decode, encode
from mesosctl.runtime.protocol.errors import DecodeError
from tests.conftest import CHANCE
from tests.helpers.cases import sample_cases

JSON, PROTOBUF = MediaType.JSON, MediaType.PROTOBUF
MEDIA = pytest.mark.parametrize("media", [JSON, PROTOBUF], ids=["json", "protobuf"])


def body(call: dict[str, Any], media: MediaType, message: Any = scheduler.Call) -> bytes:
    return json.dumps(call).encode() if media is JSON else encode(msgspec.convert(call, message), media)


async def in_pieces(whole: bytes) -> AsyncIterator[bytes]:
    """Sent as chunks, without a length."""
    for start in range(0, len(whole), max(1, len(whole) // 3)):
        yield whole[start : start + max(1, len(whole) // 3)]


def select_for_server(bodies: Iterable[bytes], media: MediaType, message: Any = scheduler.Call) -> list[bytes]:
    """Decode all bodies as a server does, and return those that can be decoded and the first that cannot.

    A server refuses every DecodeError in the same way, and a request costs far more than decoding. Any other exception
    fails the test. `make test` sends a sample of the decoded bodies, and `make fuzz` sends all bodies.
    """
    decoded, refused = [], []
    for sent in bodies:
        try:
            decode(message, sent, media)
        except DecodeError as error:
            str(error).encode()  # as for the body of the response
            refused.append(sent)
        else:
            decoded.append(sent)

    return (refused if CHANCE else refused[:1]) + sample_cases(decoded)


def damaged(call: Any) -> Iterator[Any]:
    """Variants of the call, each with one part replaced by an invalid value."""
    text = json.dumps(call)
    for path in _paths(call):
        for odd in (None, "", "x", -1, 0, 1e308, 2**70, True, [], {}, [None], [{}], {"value": ""}, "\x00", "é" * 300):
            changed = json.loads(text)
            target = changed
            for step in path[:-1]:
                target = target[step]
            target[path[-1]] = odd
            yield changed


def _paths(value: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, item in items:
        yield (*path, key)
        yield from _paths(item, (*path, key))
