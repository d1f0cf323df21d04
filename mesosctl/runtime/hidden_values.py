"""What `read` and `deploy` logins do not see of a definition or a task. The rule is the same on all three servers.

Masters and agents apply it to messages (`http/redaction.py`), Marathon to JSON (`marathon/api/redaction.py`). Those
only say where each kind of value is in their format.
"""

from __future__ import annotations

from enum import Enum, auto

from mesosctl.runtime.url_credentials import HIDDEN, without_url_credentials


class ValueKind(Enum):
    VARIABLE = auto()
    PARAMETER = auto()
    """Of Docker or of a volume's driver: options such as `env` and `log-opt` carry tokens."""
    PASSWORD = auto()
    TEXT = auto()
    """Everything else. It may quote a URL."""


def visible(kind: ValueKind, value: str) -> str:
    """Return what is shown in place of a value."""
    if kind is not ValueKind.TEXT:
        return HIDDEN
    return without_url_credentials(value) if "://" in value else value
