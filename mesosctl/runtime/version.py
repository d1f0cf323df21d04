"""The version of Apache Mesos whose protocol the runtime implements. Clients expect dotted integers."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

VERSION = "1.11.0"


def describe_version() -> dict[str, str | float]:
    """Return the JSON object of the endpoint `/version`. Its build date is the time when this package was installed."""
    installed = datetime.fromtimestamp(Path(__file__).stat().st_mtime, UTC)
    return {
        "build_date": installed.strftime("%Y-%m-%d %H:%M:%S"),
        "build_time": installed.timestamp(),
        "build_user": "mesosctl",
        "version": VERSION,
    }
