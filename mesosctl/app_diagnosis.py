"""What the bundled Marathon says of an app or a pod: its status, and the cause. The original Marathon says nothing."""

from __future__ import annotations

from typing import Any

from mesosctl.support.frozen import frozen
from mesosctl.support.text import without_unprintable


@frozen(kw_only=True)
class AppDiagnosis:
    id: str
    status: str
    kind: str = "app"
    cause: str = ""
    """For programs: `crash`, `volume`, `constraint` … (docs/health.md)."""
    message: str = ""
    running: int = 0
    desired: int = 0
    hosts: tuple[str, ...] = ()
    """The agents that the cause concerns."""


def app_diagnosis(document: Any) -> AppDiagnosis | None:
    """From a `diagnosis` in Marathon's JSON; None if there is none."""
    if not isinstance(document, dict) or not document.get("status"):
        return None
    counts, details = document.get("instances") or {}, document.get(document["status"]) or {}
    return AppDiagnosis(
        id=str(document.get("id", "")),
        status=str(document["status"]),
        kind=str(document.get("kind", "app")),
        cause=str(document.get("cause", "")),
        message=without_unprintable(str(document.get("message", ""))),  # tasks write parts of it
        running=int(counts.get("running", 0)) + int(counts.get("old", 0)),
        desired=int(counts.get("desired", 0)),
        hosts=tuple(details.get("hosts") or filter(None, [details.get("host")])),
    )
