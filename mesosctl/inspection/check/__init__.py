"""The preflight check: finds out from the hosts' facts whether they are fit for the cluster. Contacts no host.

`host` checks each host by itself, `network` the connections between hosts, and `safety` what `bootstrap` would refuse.
`all_checks` runs them, and `repair` fixes what can be fixed. This module has what they share, and the list of checks.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.problems import Severity
from mesosctl.problems.ids import preflight

CHECKS = tuple(id for row in preflight.IDS for id in row.ids)
"""The ids of the checks, in the order of the report."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResult:
    """The result of a check on a host."""

    check: str
    """Id of the check."""
    host: str
    """Name of the host, "" for what concerns the cluster as a whole."""
    severity: Severity
    message: str
    fix: str = ""
    """How to fix the problem."""
    refusal: str = ""
    """For the check `safety`: id of the safety check that refuses."""


@dataclass(frozen=True, slots=True)
class HostView:
    """The input of a check: one host among all that answered."""

    cluster: Cluster
    host: Host
    everyone: Mapping[str, Facts]
    """The facts of all hosts that answered, by name."""
    median_clock: float

    @property
    def facts(self) -> Facts:
        return self.everyone[self.host.name]

    def ok(self, check: str, message: str) -> CheckResult:
        return CheckResult(check=check, host=self.host.name, severity=Severity.OK, message=message)

    def warning(self, check: str, message: str, fix: str = "") -> CheckResult:
        return CheckResult(check=check, host=self.host.name, severity=Severity.WARNING, message=message, fix=fix)

    def error(self, check: str, message: str, fix: str = "") -> CheckResult:
        return CheckResult(check=check, host=self.host.name, severity=Severity.ERROR, message=message, fix=fix)
