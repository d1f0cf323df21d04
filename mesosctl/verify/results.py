"""Results of acceptance checks, and their form for CI servers.

Their JSON has the words of the first release: promise, held, broken.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from mesosctl.errors import MesosctlError
from mesosctl.model.report import HostFailure

PASSED, FAILED, NOT_APPLICABLE = "held", "broken", "not-applicable"
WHOLE = "cluster"
"""Stands for a host in checks of the whole cluster."""


@dataclass(frozen=True, slots=True)
class CheckOutcome:
    """The result of a check on a host."""

    host: str
    """The host's name, or `cluster` for checks of the whole cluster."""
    chapter: str
    test: str
    promise: str
    """The condition that is checked."""
    status: str
    """`held`, `broken`, or `not-applicable` if the host has nothing to check."""
    message: str
    """The actual state, or why the check does not apply."""
    seconds: float


@dataclass(frozen=True, slots=True)
class VerifyResult:
    """The results of a host, or of the cluster as a whole."""

    host: str
    outcomes: tuple[CheckOutcome, ...] = ()
    failure: HostFailure | None = None
    """Why the host could not be checked."""


def outcomes_of(results: Sequence[VerifyResult]) -> list[CheckOutcome]:
    return [outcome for result in results for outcome in result.outcomes]


def count_by_status(results: Sequence[VerifyResult]) -> dict[str, int]:
    statuses = [outcome.status for outcome in outcomes_of(results)]
    return {status: statuses.count(status) for status in (PASSED, FAILED, NOT_APPLICABLE)}


def have_passed(results: Sequence[VerifyResult]) -> bool:
    """Whether every host could be checked, and no check has failed."""
    return not any(result.failure for result in results) and not count_by_status(results)[FAILED]


def write_junit(path: Path, cluster: str, results: Sequence[VerifyResult]) -> None:
    """Write JUnit XML: a suite for each host, a case for each check. Raises MesosctlError if that fails."""
    import xml.etree.ElementTree as Xml  # rarely used

    root = Xml.Element("testsuites", name=f"verify {cluster}")
    for finding in results:
        broken = sum(outcome.status == FAILED for outcome in finding.outcomes)
        errors = 1 if finding.failure else 0
        suite = Xml.SubElement(
            root,
            "testsuite",
            name=finding.host,
            tests=str(len(finding.outcomes) + errors),
            failures=str(broken),
            errors=str(errors),
            skipped=str(sum(outcome.status == NOT_APPLICABLE for outcome in finding.outcomes)),
            time=f"{sum(outcome.seconds for outcome in finding.outcomes):.3f}",
        )
        if finding.failure:
            case = Xml.SubElement(suite, "testcase", classname=f"{cluster}.{finding.host}", name="the host is reached")
            Xml.SubElement(case, "error", message=finding.failure.message)
        for outcome in finding.outcomes:
            case = Xml.SubElement(
                suite,
                "testcase",
                classname=f"{cluster}.{outcome.host}.{outcome.chapter}",
                name=outcome.promise,
                time=f"{outcome.seconds:.3f}",
            )
            if outcome.status != PASSED:
                Xml.SubElement(case, "failure" if outcome.status == FAILED else "skipped", message=outcome.message)
    Xml.indent(root)
    try:
        Xml.ElementTree(root).write(path, encoding="utf-8", xml_declaration=True)
    except OSError as error:
        raise MesosctlError(f"cannot be written: {error.strerror}", where=str(path)) from None
