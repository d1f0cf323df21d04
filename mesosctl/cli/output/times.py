"""How long ago something happened."""

from __future__ import annotations

from datetime import UTC, datetime


def age(seconds: float) -> str:
    """`5 min`: in the largest unit that fits."""
    for size, unit in ((86400, "d"), (3600, "h"), (60, "min")):
        if seconds >= size:
            return f"{int(seconds // size)} {unit}"
    return f"{max(int(seconds), 0)} s"


def age_of(moment: str) -> str:
    """The age of a time in Marathon's format; "" if the text is not a time."""
    try:
        return age((datetime.now(UTC) - datetime.fromisoformat(moment)).total_seconds())
    except (ValueError, TypeError):
        return ""


def ago(moment: str) -> str:
    """` (5 min ago)`, to follow what happened then; "" if the text is not a time."""
    elapsed = age_of(moment)
    return f" ({elapsed} ago)" if elapsed else ""
