"""Converts Mesos messages to bytes and back, as JSON or protobuf.

Decoding errors have the same texts as in Apache Mesos. The master and the agent can therefore send such a text to a
client unchanged.
"""

from __future__ import annotations

from enum import StrEnum
from functools import cache
from typing import TypeVar

import msgspec

from mesosctl.runtime.protocol.tolerant import from_json
from mesosctl.runtime.protocol.wire import WireMessage

M = TypeVar("M", bound=WireMessage)


class MediaType(StrEnum):
    """The media types of HTTP bodies. RECORDIO is a stream of messages, each of which is JSON or protobuf."""

    JSON = "application/json"
    PROTOBUF = "application/x-protobuf"
    RECORDIO = "application/recordio"


_json = msgspec.json.Encoder()


def encode(message: WireMessage, media_type: MediaType = MediaType.JSON) -> bytes:
    """Encode a message as one line of JSON, or as protobuf.

    Raises ValueError if a number is out of range for its protobuf type.
    """
    return to_protobuf(message) if media_type is MediaType.PROTOBUF else _json.encode(message)


def decode(message: type[M], body: bytes, media_type: MediaType = MediaType.JSON) -> M:
    """Decode `body` into an instance of the class `message`.

    Unknown fields are dropped, and so are unknown values of optional enum fields. A JSON null counts as an unset field.
    Raises DecodeError with the text that Mesos would respond with.
    """
    if media_type is MediaType.PROTOBUF:
        return from_protobuf(message, body)
    try:
        decoded: M = _decoder(message).decode(body)  # type: ignore[assignment]
        return decoded
    except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError):
        # msgspec's fast decoder is stricter than Mesos. Try again with the slower `from_json`, which accepts everything
        # that Mesos accepts. If the input is really invalid, `from_json` raises an error with Mesos' text.
        return from_json(message, body)


def to_protobuf(message: WireMessage) -> bytes:
    """Encode a message as protobuf.

    The module `protobuf` is imported on first use, because few clients need it and Google's library loads slowly.
    """
    from mesosctl.runtime.protocol import protobuf

    return protobuf.to_protobuf(message)


def from_protobuf(message: type[M], data: bytes) -> M:
    """Decode a message from protobuf. Like `to_protobuf`, this imports the module `protobuf` on first use."""
    from mesosctl.runtime.protocol import protobuf

    return protobuf.from_protobuf(message, data)


def prepare_protobuf(message: type[WireMessage]) -> None:
    """Build the protobuf codec of a message type ahead of its first use.

    Building a codec takes about 20 ms, or about 300 ms for the first type in a process.
    """
    from mesosctl.runtime.protocol import protobuf

    protobuf.prepare(message)


@cache
def _decoder(message: type[WireMessage]) -> msgspec.json.Decoder[WireMessage]:
    return msgspec.json.Decoder(message)
