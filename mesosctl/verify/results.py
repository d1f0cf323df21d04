"""The results of the acceptance checks of `mesosctl verify`, and functions that summarize them.

Some fields and values have unusual names: a check is a "promise", which is "held" if it passes and "broken" if it
fails. These names appear in the JSON output, so they cannot be changed without breaking users' scripts.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.model.report import HostFailure

PASSED, FAILED, NOT_APPLICABLE = "held", "broken", "not-applicable"
WHOLE_CLUSTER = "cluster"
"""Used in place of a host's name for a check of the whole cluster."""


@dataclass(frozen=True, slots=True)
class CheckOutcome:
    """The result of a check on a host."""

    host: str
    """The host's name, or `cluster` for checks of the whole cluster."""
    chapter: str
    """The check's heading in the report, such as "ZooKeeper"."""
    test: str
    """The name of the test function."""
    promise: str
    """A sentence that states the condition that is checked."""
    status: str
    """`held`, `broken`, or `not-applicable` if the host has nothing to check."""
    message: str
    """What the check has found instead of the expected state, or why the check does not apply."""
    seconds: float
    details: str = ""
    """pytest's explanation of a failure, with file and line. Only a user's own tests have it."""


@dataclass(frozen=True, slots=True)
class Omission:
    """What was not checked: a chapter of the install guide, the managed files, or a user's own test or module."""

    chapter: str
    """The title of what was not checked."""
    reason: str
    hosts: tuple[str, ...] = ()
    """The hosts where the check was left out. Empty if it was left out everywhere."""


@dataclass(frozen=True, slots=True)
class VerifyResult:
    """The results of a host, or of the cluster as a whole."""

    host: str
    outcomes: tuple[CheckOutcome, ...] = ()
    failure: HostFailure | None = None
    """Why the host could not be checked."""


def list_outcomes(results: Sequence[VerifyResult]) -> list[CheckOutcome]:
    return [outcome for result in results for outcome in result.outcomes]


def count_by_status(results: Sequence[VerifyResult]) -> dict[str, int]:
    statuses = [outcome.status for outcome in list_outcomes(results)]
    return {status: statuses.count(status) for status in (PASSED, FAILED, NOT_APPLICABLE)}


def has_shipped_check_failed(results: Sequence[VerifyResult]) -> bool:
    """Return whether one of mesosctl's own checks has failed, as opposed to a test that the user has written.

    Only the failures of a user's tests have `details`. So a failure without `details` belongs to mesosctl's own checks.
    """
    return any(outcome.status == FAILED and not outcome.details for outcome in list_outcomes(results))


def have_passed(results: Sequence[VerifyResult]) -> bool:
    """Whether every host could be checked, and no check has failed."""
    return not any(result.failure for result in results) and not count_by_status(results)[FAILED]
