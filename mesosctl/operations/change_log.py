"""The record of what an operation, which is one command's change to a cluster, has changed so far."""

from dataclasses import dataclass, field

from mesosctl.model import Cluster
from mesosctl.model.applied_settings import SettingChange
from mesosctl.model.report import Report, Status


@dataclass(slots=True)
class ChangeLog:
    """The changes of one operation. Its `ClusterWriter` adds to the log, and `operations/runner.py` reads it.

    The runner writes the audit record from the log, and uses it to tell whether "nothing was changed" is still true.
    """

    reports: list[Report] = field(default_factory=list)
    """One report for each pass over the hosts that could write, and for each other change, such as a call of an API."""
    settings: list[SettingChange] = field(default_factory=list)
    """The changed settings that the plan has shown."""
    edited_cluster: Cluster | None = None
    """The cluster that the inventory declares now, if the operation has rewritten that file."""

    @property
    def has_changes(self) -> bool:
        return any(report.count(Status.CHANGED) for report in self.reports)
