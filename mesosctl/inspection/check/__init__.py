"""The preflight check: finds out from the hosts' facts whether they are fit for the cluster. Contacts no host.

`host` checks each host by itself, `network` the connections between hosts, and `safety` what `bootstrap` would refuse.
`all_checks` runs them, and `repair` fixes what can be fixed. This module has what they share, and the list of checks.
Each result is a `Problem` of one host, or of the whole cluster.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from mesosctl.facts import Facts
from mesosctl.inspection.check.clock import ClockOffset
from mesosctl.model import Cluster, Host
from mesosctl.problems import Problem, Severity
from mesosctl.problems.ids import preflight

CHECKS = tuple(id for row in preflight.IDS for id in row.ids)
"""The ids of the checks, in the order of the report."""
SAFETY = "safety"


def check_of(result: Problem) -> str:
    """Return the id of the check that a result belongs to. Those of `safety` have the ids of their refusals."""
    return result.id if result.id in CHECKS else SAFETY


@dataclass(frozen=True, slots=True)
class HostView:
    """The input of a check: one host among all that answered."""

    cluster: Cluster
    host: Host
    everyone: Mapping[str, Facts]
    """The facts of all hosts that answered, by name."""
    median_clock: ClockOffset

    @property
    def facts(self) -> Facts:
        return self.everyone[self.host.name]

    def ok(self, check: str, message: str) -> Problem:
        return Problem(check, (self.host.name,), message, severity=Severity.OK)

    def warning(self, check: str, message: str, fix: str = "") -> Problem:
        return Problem(check, (self.host.name,), message, fix, severity=Severity.WARNING)

    def error(self, check: str, message: str, fix: str = "") -> Problem:
        return Problem(check, (self.host.name,), message, fix)
