"""Parses and builds the header and the question of DNS messages (RFC 1035).

This is for mesos-names, the service for the cluster's DNS names. The service's forwarder and health probes need only
those two parts of a message, so the records are passed on unparsed.
"""

from __future__ import annotations

import secrets
import struct
from enum import IntEnum
from typing import NamedTuple

MAX_MESSAGE_BYTES = 65535
TYPE_A, TYPE_AAAA = 1, 28

_HEADER = struct.Struct("!6H")
_TYPE_AND_CLASS = struct.Struct("!2H")
_CLASS_INTERNET = 1
_LONGEST_LABEL = 63
# The bits of the header's flags. `_CODE_MASK` selects the response code.
_RESPONSE, _AUTHORITATIVE, _TRUNCATED = 0x8000, 0x0400, 0x0200
_RECURSION_DESIRED, _RECURSION_AVAILABLE, _CODE_MASK = 0x0100, 0x0080, 0x000F


class ResponseCode(IntEnum):
    NOERROR = 0
    SERVFAIL = 2
    NXDOMAIN = 3
    NOTIMP = 4
    REFUSED = 5


class DnsHeader(NamedTuple):
    """The header of a DNS message. The last four fields count the entries in the message's four sections."""

    id: int
    flags: int
    questions: int = 1
    answers: int = 0
    authorities: int = 0
    additions: int = 0

    @property
    def code(self) -> int:
        return self.flags & _CODE_MASK

    @property
    def is_response(self) -> bool:
        return bool(self.flags & _RESPONSE)

    @property
    def is_truncated(self) -> bool:
        return bool(self.flags & _TRUNCATED)

    @property
    def is_referral(self) -> bool:
        """Whether the server has no answer, because it is not authoritative for the name and does not recurse."""
        return self.code == ResponseCode.NOERROR and not (
            self.answers or self.flags & (_AUTHORITATIVE | _RECURSION_AVAILABLE | _TRUNCATED)
        )


class DnsQuery(NamedTuple):
    """A DNS query: the raw message, and the parsed parts of its one question."""

    message: bytes
    header: DnsHeader
    labels: tuple[bytes, ...]
    """The labels of the queried name, in lower case."""
    type: int
    question_end: int
    """The offset in `message` at which the question ends."""

    def is_in(self, zone: str) -> bool:
        suffix = tuple(zone.encode().split(b"."))
        return self.labels[-len(suffix) :] == suffix

    def is_answered_by(self, message: bytes) -> bool:
        if len(message) < _HEADER.size:
            return False
        header = parse_header(message)
        return header.is_response and header.id == self.header.id

    def make_error_response(self, code: ResponseCode) -> bytes:
        """Return a response to this query that has the response code `code` and no records."""
        flags = _RESPONSE | _RECURSION_AVAILABLE | (self.header.flags & _RECURSION_DESIRED) | code
        return _HEADER.pack(*DnsHeader(self.header.id, flags)) + self.message[_HEADER.size : self.question_end]


def parse_header(message: bytes) -> DnsHeader:
    return DnsHeader(*_HEADER.unpack_from(message))


def read_query(message: bytes) -> DnsQuery:
    """Parse a message. Raises ValueError unless it is a query with exactly one question."""
    try:
        header = parse_header(message)
        labels, position = [], _HEADER.size
        # Each label of the name follows a byte with its length, and the length 0 ends the name.
        while length := message[position]:
            if length > _LONGEST_LABEL:
                raise ValueError("the name of the question is compressed")
            labels.append(message[position + 1 : position + 1 + length].lower())
            position += 1 + length
        record_type, _ = _TYPE_AND_CLASS.unpack_from(message, position + 1)
    except (IndexError, struct.error):
        raise ValueError("the message is cut off") from None

    if header.is_response or header.questions != 1:
        raise ValueError("the message is not a query with one question")
    return DnsQuery(message, header, tuple(labels), record_type, question_end=position + 1 + _TYPE_AND_CLASS.size)


def make_address_query(name: str) -> DnsQuery:
    """Return a query for the A record of `name`, with a random id."""
    header = DnsHeader(id=secrets.randbits(16), flags=_RECURSION_DESIRED)
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return read_query(_HEADER.pack(*header) + labels + b"\0" + _TYPE_AND_CLASS.pack(TYPE_A, _CLASS_INTERNET))
