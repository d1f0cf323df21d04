"""The preflight checks of `mesosctl check`, which decide whether the hosts are fit for the cluster.

The checks contact no host. They examine the *facts* that the hosts have already reported. Each result is a `Problem` of
one host or of the whole cluster, with the severity OK if the check passed.

`host` checks each host by itself, `network` the connections between hosts, and `safety` what `bootstrap` would refuse.
`all_checks` runs them all, and `repair` fixes what can be fixed. This module has the list of checks, and `HostView`,
which is their input.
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


def get_check_id(result: Problem) -> str:
    """Return the id of the check that a result belongs to.

    Usually that is the result's own id. But each result of the check `safety` has the id of the reason for which
    `bootstrap` would refuse to run.
    """
    return result.id if result.id in CHECKS else SAFETY


@dataclass(frozen=True, slots=True)
class HostView:
    """The input of a check for one host, with methods that create that host's results."""

    cluster: Cluster
    host: Host
    everyone: Mapping[str, Facts]
    """The facts of all hosts that answered, by name."""
    median_clock: ClockOffset
    """How far the median of all hosts' clocks is ahead of the clock of the machine that runs mesosctl."""

    @property
    def facts(self) -> Facts:
        return self.everyone[self.host.name]

    def ok(self, check: str, message: str) -> Problem:
        return Problem(check, (self.host.name,), message, severity=Severity.OK)

    def warning(self, check: str, message: str, fix: str = "") -> Problem:
        return Problem(check, (self.host.name,), message, fix, severity=Severity.WARNING)

    def error(self, check: str, message: str, fix: str = "") -> Problem:
        return Problem(check, (self.host.name,), message, fix)
