"""Decodes the protobuf messages that the scheduler and executor drivers of libmesos send.

A large message is decoded in a thread, so that it does not block the server's event loop.
"""

from __future__ import annotations

import asyncio
from typing import TypeVar

from mesosctl.runtime.http.long_messages import prepare_codec
from mesosctl.runtime.protocol.codec import MediaType, decode
from mesosctl.runtime.protocol.wire import WireMessage

M = TypeVar("M", bound=WireMessage)

_LARGE_BODY_BYTES = 2**17


async def read_as(message_type: type[M], body: bytes) -> M:
    """Decode `body` as a protobuf message of the given type. Raises DecodeError."""
    await prepare_codec(message_type, MediaType.PROTOBUF)
    if len(body) < _LARGE_BODY_BYTES:
        return decode(message_type, body, MediaType.PROTOBUF)
    return await asyncio.to_thread(decode, message_type, body, MediaType.PROTOBUF)
