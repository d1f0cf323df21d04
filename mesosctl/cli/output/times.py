"""Formats how long ago one of Marathon's timestamps was.

The age is measured by the cluster's clock, so that it is right even if this machine's clock is not.
"""

from datetime import datetime

from mesosctl.shared.durations import format_duration
from mesosctl.transport.http import server_time


def format_age(moment: str) -> str:
    """Return the age of an ISO timestamp, such as `5 min`, or "" if the text is not a timestamp."""
    try:
        return format_duration(server_time.now() - datetime.fromisoformat(moment).timestamp())
    except ValueError, TypeError:
        return ""


def format_ago(moment: str) -> str:
    """Return a suffix such as ` (5 min ago)` for an ISO timestamp, or "" if the text is not a timestamp."""
    elapsed = format_age(moment)
    return f" ({elapsed} ago)" if elapsed else ""
