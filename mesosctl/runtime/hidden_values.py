"""Decides which values of an app definition or a task are hidden from API users of the kinds `read` and `deploy`.

Master, agent and Marathon share this rule. Master and agent apply it to Mesos messages (`http/redaction.py`), and
Marathon applies it to JSON (`marathon/api/redaction.py`). Those modules only determine the `ValueKind` of each value in
their format.
"""

from __future__ import annotations

from enum import Enum, auto

from mesosctl.runtime.url_credentials import HIDDEN, without_url_credentials


class ValueKind(Enum):
    VARIABLE = auto()
    """The value of an environment variable."""
    PARAMETER = auto()
    """The value of an option for Docker or for a volume driver. Options such as `env` and `log-opt` can carry tokens.
    """
    PASSWORD = auto()
    TEXT = auto()
    """Any other value. It is shown, but it may contain a URL with credentials."""


def mask_value(kind: ValueKind, value: str) -> str:
    """Return what is shown in place of a value: asterisks or, for TEXT, the value without credentials in URLs."""
    if kind is not ValueKind.TEXT:
        return HIDDEN
    return without_url_credentials(value) if "://" in value else value
