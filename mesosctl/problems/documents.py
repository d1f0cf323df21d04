"""Converts a `Problem` to the forms in which commands print it as JSON.

The commands use different field names for the same data. The names must stay, because users' programs rely on them.
"""

from mesosctl.problems import Problem


def as_cause(problem: Problem) -> dict[str, object]:
    """Return a problem as an item of `causes` in the JSON of `doctor`, or of `disasters` in that of `status`."""
    return {
        "id": problem.id,
        "what": problem.title,
        "hosts": problem.hosts,
        "evidence": problem.text,
        "fix": problem.fix,
    }


def as_failure(problem: Problem) -> dict[str, object]:
    """Return a problem in the form that is listed under its host, and so does not repeat the host's name."""
    return {"cause": problem.id, "message": problem.text, "fix": problem.fix}
