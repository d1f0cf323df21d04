"""How long ago something happened, by the cluster's clock."""

from __future__ import annotations

from datetime import datetime

from mesosctl.support.text import duration
from mesosctl.transport import server_time


def age_of(moment: str) -> str:
    """The age of a time in Marathon's format; "" if the text is not a time."""
    try:
        return duration(server_time.now() - datetime.fromisoformat(moment).timestamp())
    except (ValueError, TypeError):
        return ""


def ago(moment: str) -> str:
    """` (5 min ago)`, to follow what happened then; "" if the text is not a time."""
    elapsed = age_of(moment)
    return f" ({elapsed} ago)" if elapsed else ""
