"""The exceptions for invalid messages and rejected HTTP requests. Their texts match those of Apache Mesos."""

from __future__ import annotations


class DecodeError(ValueError):
    """The bytes are not a valid message. The error's text is what Mesos would send in its 400 response."""


class RecordError(ValueError):
    """The stream is not valid RecordIO. Nothing more can be read from it."""


class Refusal(Exception):
    """A request is rejected. A server responds with the HTTP status `status` and the plain-text body `text`."""

    def __init__(self, status: int, text: str) -> None:
        self.status = status
        self.text = text
        super().__init__(f"{status}: {text}")
