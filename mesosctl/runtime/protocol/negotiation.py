"""HTTP content negotiation for the Mesos APIs: chooses JSON, protobuf or RecordIO from a request's headers.

Unacceptable headers raise `Refusal` with the HTTP status and text that Apache Mesos uses.

The master's APIs and the executor API accept one message per request. The agent's operator API also accepts and returns
streams of messages, in the format RecordIO. The headers `Message-Content-Type` and `Message-Accept` give the encoding
of the messages inside such a stream.
"""

from __future__ import annotations

from dataclasses import dataclass

from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import Refusal

JSON, PROTOBUF, RECORDIO = MediaType.JSON, MediaType.PROTOBUF, MediaType.RECORDIO


@dataclass(frozen=True)
class AgentMedia:
    """The encodings of a request to the agent's operator API (`content`) and of its response (`accept`).

    If the request is a RecordIO stream, `message_content` is the encoding of the messages in that stream.
    `message_accept` is the same for the response. Each is None if its body is not a stream.
    """

    content: MediaType
    accept: MediaType
    message_content: MediaType | None = None
    message_accept: MediaType | None = None


def request_media(content_type: str | None) -> MediaType:
    """Return the encoding of a request body. Raises Refusal: 400 if the header is missing, 415 if it is unsupported.

    As in Mesos, a media type with parameters (`; charset=…`) is unsupported.
    """
    return _parse_content_type(content_type, (JSON, PROTOBUF))


def response_media(accept: str | None) -> MediaType:
    """Return JSON if the `Accept` header allows it, and otherwise protobuf. Raises Refusal (406) if it allows
    neither.
    """
    for media_type in (JSON, PROTOBUF):
        if accepts(accept, media_type):
            return media_type
    raise Refusal(406, f"Expecting 'Accept' to allow '{PROTOBUF}' or '{JSON}'")


def agent_media(
    content_type: str | None, message_content_type: str | None, accept: str | None, message_accept: str | None
) -> AgentMedia:
    """Return the encodings for a request to the agent's operator API and its response, given the four headers.

    Raises Refusal (400, 406 or 415).
    """
    content = _parse_content_type(content_type, (JSON, PROTOBUF, RECORDIO))
    message_content = None
    if content is RECORDIO:
        if message_content_type is None:
            raise Refusal(400, "Expecting 'Message-Content-Type' to be set for streaming requests")
        message_content = _match_media_type(message_content_type, "Message-Content-Type", (JSON, PROTOBUF))
    elif message_content_type is not None:
        raise Refusal(415, "Expecting 'Message-Content-Type' to be not set for non-streaming requests")

    accepted = next((media_type for media_type in (JSON, PROTOBUF, RECORDIO) if accepts(accept, media_type)), None)
    if accepted is None:
        raise Refusal(406, f"Expecting 'Accept' to allow {JSON} or {PROTOBUF} or {RECORDIO}")
    if accepted is not RECORDIO:
        if message_accept is not None:
            raise Refusal(406, "Expecting 'Message-Accept' to be not set for non-streaming responses")
        return AgentMedia(content, accepted, message_content)

    for media_type in (JSON, PROTOBUF):
        if accepts(message_accept, media_type):
            return AgentMedia(content, accepted, message_content, media_type)
    raise Refusal(406, f"Expecting 'Message-Accept' to allow {JSON} or {PROTOBUF}")


def accepts(header: str | None, media_type: MediaType) -> bool:
    """Return whether an Accept header allows a media type.

    A missing header allows everything. The header lists media ranges, such as `application/json`, `application/*` or
    `*/*`. If several ranges match, the most specific range decides. A range with the quality `q=0` forbids the type.
    """
    if header is None:
        return True
    quality_by_range: dict[str, float] = {}
    for item in header.split(","):
        name, *parameters = (part.strip().lower() for part in item.split(";"))
        quality_by_range.setdefault(name, _parse_quality(parameters))

    family = media_type.value.partition("/")[0]
    for candidate in (media_type.value, f"{family}/*", "*/*"):
        if candidate in quality_by_range:
            return quality_by_range[candidate] > 0
    return False


def _parse_quality(parameters: list[str]) -> float:
    """Return the quality value `q` from the parameters of a media range.

    Return 1 if there is no `q`, and 0 if its value is not a number.
    """
    for parameter in parameters:
        name, _, value = parameter.partition("=")
        if name.strip() == "q":
            try:
                return float(value)
            except ValueError:
                return 0
    return 1


def _parse_content_type(content_type: str | None, allowed: tuple[MediaType, ...]) -> MediaType:
    if content_type is None:
        raise Refusal(400, "Expecting 'Content-Type' to be present")
    return _match_media_type(content_type, "Content-Type", allowed)


def _match_media_type(value: str, header: str, allowed: tuple[MediaType, ...]) -> MediaType:
    for media_type in allowed:
        if value == media_type.value:
            return media_type
    raise Refusal(415, f"Expecting '{header}' of {' or '.join(allowed)}")
