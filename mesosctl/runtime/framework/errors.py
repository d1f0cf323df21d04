"""The errors that `scheduler.Scheduler` raises when reconnecting to the Mesos master would not help."""

from __future__ import annotations


class FrameworkError(Exception):
    """Base class of errors after which another attempt would not help."""


class AbortedError(FrameworkError):
    """The master sent an ERROR event.

    The framework was removed, another scheduler took it over, or its FrameworkInfo is not valid.
    """


class RefusedError(FrameworkError):
    """The master refused a call because it is malformed or not allowed.

    `status` is the HTTP status of the response, and `text` its body.
    """

    def __init__(self, status: int, text: str) -> None:
        self.status = status
        self.text = text
        advice = " The master wants a valid credential, which is sent by HTTP basic authentication."
        super().__init__(f"{status}: {text}{advice if status == 401 else ''}")
