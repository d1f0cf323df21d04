"""Refuses to apply an inventory that `validate` rejects, but that commands can still read."""

from collections.abc import Iterator

from mesosctl.problems import Problem
from mesosctl.tasks.safety_checks.check import SurveyedRun


def find_refusals(survey: SurveyedRun) -> Iterator[Problem]:
    for refusal in survey.cluster.origins.refusals:
        # Ansible's variables are read from a temporary document, whose lines the operator cannot look up.
        place = f"{refusal.place}: " if refusal.file.is_file() else ""
        yield Problem("invalid-setting", (), place + refusal.message, f"expected: {refusal.expected}")
