"""The diagnoses of apps and pods in `status` and `doctor`. Apache's Marathon has none."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis, InstanceCounts
from mesosctl.shared.marathon_model.answers.troubles import BlockedJob, HeldApp
from mesosctl.support.text import without_unprintable
from mesosctl.tasks.common.local_http import unpacked


def read(word: str) -> tuple[Diagnosis, ...]:
    """The diagnoses in a `packed` answer."""
    listed = unpacked(word).get("diagnoses") or ()
    return tuple(_decoded(entry) for entry in listed if isinstance(entry, dict) and entry.get("status"))


def read_held_apps(word: str) -> tuple[HeldApp, ...] | None:
    """Return the apps that a restore holds stopped, from the same answer. None before 0.7, which does not list them."""
    try:
        return msgspec.convert(unpacked(word).get("heldApps"), tuple[HeldApp, ...])
    except msgspec.ValidationError:
        return None


def read_blocked_jobs(word: str) -> tuple[BlockedJob, ...]:
    """Return the jobs that miss their runs because of an unreachable agent, from the same answer."""
    try:
        return msgspec.convert(unpacked(word).get("blockedJobs", ()), tuple[BlockedJob, ...])
    except msgspec.ValidationError:
        return ()


def documents(diagnoses: Iterable[Diagnosis]) -> list[dict[str, Any]]:
    """The diagnoses as the two commands print them for programs."""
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


def _decoded(entry: dict[str, Any]) -> Diagnosis:
    try:
        diagnosis = msgspec.convert(entry, Diagnosis)
    except msgspec.ValidationError:  # details in another release's form must not hide that the app is in trouble
        id, kind, status, cause = (str(entry.get(name, "")) for name in ("id", "kind", "status", "cause"))
        diagnosis = Diagnosis(id, kind, status, InstanceCounts(), cause, str(entry.get("message", "")))
    return msgspec.structs.replace(diagnosis, message=without_unprintable(diagnosis.message))  # tasks write parts of it
