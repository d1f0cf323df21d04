"""Errors that end a client of the scheduler API."""

from __future__ import annotations


class FrameworkError(Exception):
    """Base class of errors after which another attempt would not help."""


class AbortedError(FrameworkError):
    """The master sent an ERROR event: the framework was removed, another scheduler took over, or its info is
    invalid."""


class RefusedError(FrameworkError):
    """The master refused a call: it is malformed, or not allowed. `status` is that of HTTP, `text` the body."""

    def __init__(self, status: int, text: str) -> None:
        self.status = status
        self.text = text
        advice = " The master wants a valid credential, which is sent by HTTP basic authentication."
        super().__init__(f"{status}: {text}{advice if status == 401 else ''}")
