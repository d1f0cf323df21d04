"""The part of `mesosctl doctor` that warns of apps whose requests mostly fail. It needs no monitoring.

Each ingress host keeps a file with HAProxy's counts for the same few periods, of which the longest comes first.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress

import msgspec

from mesosctl.facts.answer import PrintedValues
from mesosctl.problems import Problem, Severity
from mesosctl.shared.marathon_model.answers.serving import describe_failing_requests
from mesosctl.tasks.ingress.service import RUN_DIR, STATUS_FILE

QUERY = f"""\
if [ -f {STATUS_FILE} ] && read -r _line 2>/dev/null <{RUN_DIR}/requests.json; then tell requests "$_line"; fi
"""
"""Shell code that prints a host's counts, if its controller is running."""


class _Period(msgspec.Struct):
    """The requests of each app in the last `seconds`, and those with a status of 500 or above."""

    seconds: int
    requests: dict[str, int]
    failures: dict[str, int]


def find_warnings(answers: Mapping[str, PrintedValues]) -> list[Problem]:
    """Return a warning for each failing app, about the longest period in which at least half of its requests failed."""
    periods_by_host = []
    for answer in answers.values():
        with suppress(msgspec.DecodeError):  # the host has no ingress
            periods_by_host.append(msgspec.json.decode(answer.first("requests"), type=list[_Period]))

    warnings: dict[str, Problem] = {}
    for periods in zip(*periods_by_host, strict=False):
        for app, warning in _find_failing_apps(periods):
            warnings.setdefault(app, warning)
    return list(warnings.values())


def _find_failing_apps(periods: tuple[_Period, ...]) -> Iterator[tuple[str, Problem]]:
    """Add up one period of all hosts, and yield each failing app with its warning."""
    seconds = max(period.seconds for period in periods)
    for app in sorted({app for period in periods for app in period.failures}):
        requests = sum(period.requests.get(app, 0) for period in periods)
        failures = sum(period.failures.get(app, 0) for period in periods)
        if message := describe_failing_requests(failures, requests, seconds):
            text = f"{app}: {message}"
            fix = f"mesosctl app logs {app}; `mesosctl logs mesos-ingress` lists the requests and their instances"
            yield app, Problem("requests-failing", (), text, fix, title="requests fail", severity=Severity.WARNING)
