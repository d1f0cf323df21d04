"""The little that the forwarder and the probes must know of a DNS message (RFC 1035): its header and its question."""

from __future__ import annotations

import secrets
import struct
from enum import IntEnum
from typing import NamedTuple

LONGEST = 65535
TYPE_A, TYPE_AAAA = 1, 28

_HEADER = struct.Struct("!6H")
_TYPE_AND_CLASS = struct.Struct("!2H")
_CLASS_INTERNET = 1
_LONGEST_LABEL = 63
_RESPONSE, _AUTHORITATIVE, _TRUNCATED = 0x8000, 0x0400, 0x0200
_RECURSION_DESIRED, _RECURSION_AVAILABLE, _CODE = 0x0100, 0x0080, 0x000F


class ResponseCode(IntEnum):
    NOERROR = 0
    SERVFAIL = 2
    NXDOMAIN = 3
    NOTIMP = 4
    REFUSED = 5


class DnsHeader(NamedTuple):
    id: int
    flags: int
    questions: int = 1
    answers: int = 0
    authorities: int = 0
    additions: int = 0

    @property
    def code(self) -> int:
        return self.flags & _CODE

    @property
    def is_response(self) -> bool:
        return bool(self.flags & _RESPONSE)

    @property
    def is_truncated(self) -> bool:
        return bool(self.flags & _TRUNCATED)

    @property
    def is_referral(self) -> bool:
        """The server neither knows the answer nor looks for it."""
        return self.code == ResponseCode.NOERROR and not (
            self.answers or self.flags & (_AUTHORITATIVE | _RECURSION_AVAILABLE | _TRUNCATED)
        )


class DnsQuery(NamedTuple):
    message: bytes
    header: DnsHeader
    labels: tuple[bytes, ...]
    """Of the name, in lower case."""
    type: int
    question_end: int

    def is_in(self, zone: str) -> bool:
        suffix = tuple(zone.encode().split(b"."))
        return self.labels[-len(suffix) :] == suffix

    def is_answered_by(self, message: bytes) -> bool:
        if len(message) < _HEADER.size:
            return False
        header = header_of(message)
        return header.is_response and header.id == self.header.id

    def error(self, code: ResponseCode) -> bytes:
        """The response that has nothing but this code."""
        flags = _RESPONSE | _RECURSION_AVAILABLE | (self.header.flags & _RECURSION_DESIRED) | code
        return _HEADER.pack(*DnsHeader(self.header.id, flags)) + self.message[_HEADER.size : self.question_end]


def header_of(message: bytes) -> DnsHeader:
    return DnsHeader(*_HEADER.unpack_from(message))


def read_query(message: bytes) -> DnsQuery:
    """Raises ValueError unless the message is a query with one question."""
    try:
        header = header_of(message)
        labels, position = [], _HEADER.size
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


def address_query(name: str) -> DnsQuery:
    header = DnsHeader(id=secrets.randbits(16), flags=_RECURSION_DESIRED)
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return read_query(_HEADER.pack(*header) + labels + b"\0" + _TYPE_AND_CLASS.pack(TYPE_A, _CLASS_INTERNET))
