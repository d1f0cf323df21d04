"""Has this release failed? Commands, pages and alerts all get their answer from `release_failure`."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import Symptom, SymptomKind

CRASHES = 3
"""A release stops waiting for a crash loop to end once one instance has crashed this often in a row."""
PATIENCE = 15.0
"""Seconds that any other symptom may last, beyond the time that instances need to start."""


class ReleaseFailure(msgspec.Struct, frozen=True):
    symptom: Symptom
    message: str
    """To follow the app's id: `keeps failing: crashed 3 times in 8 s, exit status 1`."""


def release_failure(
    symptoms: Iterable[Symptom], *, patience: float = PATIENCE, since: str = "", grace: float = 0.0
) -> ReleaseFailure | None:
    """The first symptom that is no longer worth waiting for.

    `since` is the release's version: a crash loop counts only if it has continued since then. `grace` is the longest
    grace period in the app's file. Marathon cannot tell a file that asks for its default from one that says nothing.
    """
    for symptom in symptoms:
        if symptom.kind == SymptomKind.CRASHES:
            has_failed = symptom.crashes >= CRASHES and symptom.at >= since
        else:
            has_failed = symptom.seconds >= patience + _seconds_needed(symptom, grace)
        if has_failed:
            return ReleaseFailure(symptom, f"{_headline(symptom)}: {symptom.reason}")
    return None


def _seconds_needed(symptom: Symptom, grace: float) -> float:
    """How long a symptom may last although all is well: a check may have come too early the first time."""
    if symptom.kind == SymptomKind.HEALTH_CHECK:
        return max(symptom.start_seconds, grace) + symptom.interval_seconds
    return symptom.start_seconds + symptom.interval_seconds


def _headline(symptom: Symptom) -> str:
    match symptom.kind:
        case SymptomKind.CRASHES:
            return "keeps failing"
        case SymptomKind.HEALTH_CHECK:
            return f"is not healthy after {symptom.seconds:.0f} s"
        case SymptomKind.PLACEMENT:
            return "cannot be placed"
        case SymptomKind.NOT_SERVED:
            return "is not served"
    return "has failed"
