"""Parses Marathon's response to `/v2/diagnoses`, for `mesosctl status` and `doctor`.

A diagnosis explains why an app or pod is failing, waiting or unhealthy. Only the Marathon of mesosctl's own runtime has
this endpoint; Apache's does not.
"""

from collections.abc import Iterable
from typing import Any

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis, InstanceCounts
from mesosctl.shared.marathon_model.answers.troubles import BlockedJob, HeldApp
from mesosctl.support.text import without_unprintable
from mesosctl.tasks.common.local_http import unpack_json_object


def read_diagnoses(packed_response: str) -> tuple[Diagnosis, ...]:
    """Return the diagnoses in a packed response."""
    entries = unpack_json_object(packed_response).get("diagnoses") or ()
    return tuple(_decode_diagnosis(entry) for entry in entries if isinstance(entry, dict) and entry.get("status"))


def read_held_apps(packed_response: str) -> tuple[HeldApp, ...] | None:
    """Return the apps that Marathon has kept stopped ever since a backup was restored.

    Return None if the response has no valid field `heldApps`.
    """
    try:
        return msgspec.convert(unpack_json_object(packed_response).get("heldApps"), tuple[HeldApp, ...])
    except msgspec.ValidationError:
        return None


def read_blocked_jobs(packed_response: str) -> tuple[BlockedJob, ...]:
    """Return the jobs that miss their runs because of an unreachable agent, from a packed response."""
    try:
        return msgspec.convert(unpack_json_object(packed_response).get("blockedJobs", ()), tuple[BlockedJob, ...])
    except msgspec.ValidationError:
        return ()


def format_for_json(diagnoses: Iterable[Diagnosis]) -> list[dict[str, Any]]:
    """Return the diagnoses in the form that they have in the JSON output of `status` and `doctor`."""
    return [
        {
            "id": app.id,
            "status": app.status,
            "kind": app.kind,
            "cause": app.cause,
            "message": app.message,
            "running": app.instances.running_or_old,
            "desired": app.instances.desired,
            "hosts": app.hosts,
        }
        for app in diagnoses
    ]


def _decode_diagnosis(entry: dict[str, Any]) -> Diagnosis:
    """Convert one entry of the response to a `Diagnosis` that is safe to print."""
    try:
        diagnosis = msgspec.convert(entry, Diagnosis)
    except msgspec.ValidationError:
        # The host may run another release of mesosctl, whose Marathon reports the details in a different form. Keep the
        # basic fields, so that the app is still shown as being in trouble.
        id, kind, status, cause = (str(entry.get(name, "")) for name in ("id", "kind", "status", "cause"))
        diagnosis = Diagnosis(id, kind, status, InstanceCounts(), cause, str(entry.get("message", "")))

    # Parts of the message come from tasks, and may contain control characters.
    return msgspec.structs.replace(diagnosis, message=without_unprintable(diagnosis.message))
