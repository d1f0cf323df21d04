"""Decides whether a release, the rollout of a new version of an app, has failed.

Marathon reports symptoms, such as crashes or a failing health check. Many symptoms go away by themselves while
instances start. mesosctl's commands, the web UI and the alerts all call `find_release_failure`, so that they agree on
when to stop waiting.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseStatus, Symptom, SymptomKind

PATH = "/v2/releases"
CRASHES_UNTIL_FAILURE = 3
"""A release has failed once one instance has crashed this many times in a row."""
PATIENCE = 15.0
"""How many seconds a symptom other than crashes may last, in addition to the time that instances need to start."""
STABLE_SECONDS = 5.0
"""How long new instances must keep running by default. The web UI has the same value in its `api.js`."""
MAX_STABLE_SECONDS = 86400.0
LISTEN_SECONDS = 60.0
"""How long a task may take to open its ports, unless a health check gives it longer."""
MAX_EXTENSION_SECONDS = 86400.0
"""The most that the declared start and stop times of instances can add to a timeout."""


class StartupCheck(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """The policy of a release: old instances stay until their replacements work, and Marathon judges the outcome.

    A client adds it to a change as query parameters. Apache Marathon ignores them.
    """

    stable_seconds: float = STABLE_SECONDS
    """How long the replacements must stay ready."""
    is_move: bool = msgspec.field(name="move", default=False)
    """Whether the instances that scaling adds are replacements too, as in a drain."""
    rolls_back: bool = msgspec.field(name="rollback", default=False)
    """Whether Marathon returns to the last good version if the release fails."""
    patience_seconds: float = PATIENCE
    grace_seconds: float = 0.0
    """See `grace` in `find_release_failure`."""
    timeout_seconds: float = 0.0
    """How long the release may take while Marathon can launch the app, or 0 for no limit."""
    extends_timeout: bool = msgspec.field(name="extendTimeout", default=False)
    """Whether the timeout pauses while the app is `Diagnosis.within_declared_time`."""
    allows_unserved: bool = msgspec.field(name="allowUnserved", default=False)
    """Whether the user has accepted that the labels ask for a URL which the cluster cannot serve."""

    def to_query(self) -> dict[str, str]:
        values = {"stableSeconds": self.stable_seconds, **msgspec.to_builtins(self)}
        return {
            name: "true" if value is True else f"{min(value, MAX_STABLE_SECONDS):g}" for name, value in values.items()
        }


class ReleaseAnswer(msgspec.Struct, frozen=True):
    """The response of `GET /v2/releases/ID`."""

    apps: dict[str, ReleaseStatus]
    """By the id of an app or a pod."""


class ReleaseFailure(msgspec.Struct, frozen=True):
    symptom: Symptom
    message: str
    """Text to print after the app's id, such as `keeps failing: crashed 3 times in 8 s, exit status 1`."""


def find_release_failure(
    symptoms: Iterable[Symptom], *, patience: float = PATIENCE, since: str = "", grace: float = 0.0
) -> ReleaseFailure | None:
    """Return a failure for the first symptom that has lasted too long, or None if it is still worth waiting.

    `since` is the release's version, which is a timestamp. Crashes count only if the last crash happened at or after
    that time.

    `grace` is the least time that a health check gets to pass.
    """
    for symptom in symptoms:
        if symptom.kind == SymptomKind.CRASHES:
            has_failed = symptom.crashes >= CRASHES_UNTIL_FAILURE and symptom.at >= since
        else:
            has_failed = compute_seconds_left(symptom, patience=patience, grace=grace) <= 0
        if has_failed:
            return ReleaseFailure(symptom, f"{_format_headline(symptom)}: {symptom.reason}")
    return None


def compute_seconds_left(symptom: Symptom, *, patience: float, grace: float) -> float:
    """Return how much longer a symptom may last before the release has failed.

    Crashes are counted instead of timed, so the result for them is infinity. `find_release_failure` describes the
    other arguments.
    """
    if symptom.kind == SymptomKind.CRASHES:
        return math.inf
    return patience + _seconds_needed(symptom, grace) - symptom.seconds


def _seconds_needed(symptom: Symptom, grace: float) -> float:
    """Return how long a symptom may last even if the release is healthy.

    This is the time that an instance needs to start, plus one interval between checks. The interval is added because a
    check may have run just before the instance was ready.
    """
    if symptom.kind == SymptomKind.HEALTH_CHECK:
        return max(symptom.start_seconds, grace) + symptom.interval_seconds
    return symptom.start_seconds + symptom.interval_seconds


def _format_headline(symptom: Symptom) -> str:
    match symptom.kind:
        case SymptomKind.CRASHES:
            return "keeps failing"
        case SymptomKind.HEALTH_CHECK:
            return f"is not healthy after {symptom.seconds:.0f} s"
        case SymptomKind.READINESS_CHECK:
            return f"is not ready after {symptom.seconds:.0f} s"
        case SymptomKind.PLACEMENT:
            return "cannot be placed"
        case SymptomKind.NOT_SERVED | SymptomKind.PORT:
            return "is not served"
    return "has failed"
