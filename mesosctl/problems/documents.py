"""A problem in JSON documents. Programs rely on the names of the fields, which differ between the commands."""

from __future__ import annotations

from mesosctl.problems import Problem


def as_cause(problem: Problem) -> dict[str, object]:
    """An item of `causes` in `doctor`, or of `disasters` in `status`."""
    return {
        "id": problem.id,
        "what": problem.title,
        "hosts": problem.hosts,
        "evidence": problem.text,
        "fix": problem.fix,
    }


def as_failure(problem: Problem) -> dict[str, object]:
    """A problem that is listed below its host."""
    return {"cause": problem.id, "message": problem.text, "fix": problem.fix}
