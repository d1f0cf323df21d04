"""The preflight checks of `mesosctl check`, which decide whether the hosts are fit for the cluster.

The checks contact no host. They examine the facts that were already gathered. Every result is a `Problem` and concerns
one host or the whole cluster. A check that passes returns a `Problem` with the severity OK.

The module `host` checks each host by itself, and `network` checks the connections between hosts. `safety` reports what
`mesosctl bootstrap` would refuse to do. `all_checks` runs all checks, and `repair` fixes what can be fixed.
"""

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
"""The id of the check that reports whether `mesosctl bootstrap` would refuse to run."""


def get_check_id(result: Problem) -> str:
    """Return the id of the check that a result belongs to.

    Usually a result has the same id as its check. The check `safety` is the exception: when it fails, the result's id
    says why `bootstrap` would refuse to run. So every id that is not in `CHECKS` belongs to `safety`.
    """
    return result.id if result.id in CHECKS else SAFETY


@dataclass(frozen=True, slots=True)
class HostView:
    """The input of a check for one host, with methods that create that host's results."""

    cluster: Cluster
    host: Host
    facts_by_host: Mapping[str, Facts]
    """The facts of all hosts that answered, by host name."""
    median_clock: ClockOffset
    """How far the median of all hosts' clocks is ahead of the clock of the machine that runs mesosctl."""

    @property
    def facts(self) -> Facts:
        return self.facts_by_host[self.host.name]

    def ok(self, check: str, message: str) -> Problem:
        return Problem(check, (self.host.name,), message, severity=Severity.OK)

    def warning(self, check: str, message: str, fix: str = "") -> Problem:
        return Problem(check, (self.host.name,), message, fix, severity=Severity.WARNING)

    def error(self, check: str, message: str, fix: str = "") -> Problem:
        return Problem(check, (self.host.name,), message, fix)
