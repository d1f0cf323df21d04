"""How long ago something happened."""

from __future__ import annotations

from datetime import UTC, datetime

from mesosctl.support.text import duration


def age_of(moment: str) -> str:
    """The age of a time in Marathon's format; "" if the text is not a time."""
    try:
        return duration((datetime.now(UTC) - datetime.fromisoformat(moment)).total_seconds())
    except (ValueError, TypeError):
        return ""


def ago(moment: str) -> str:
    """` (5 min ago)`, to follow what happened then; "" if the text is not a time."""
    elapsed = age_of(moment)
    return f" ({elapsed} ago)" if elapsed else ""
