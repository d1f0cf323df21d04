"""The interface between the stages of a run and the check that they break nothing (`regressions/guard.py`)."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Protocol

from mesosctl.engine.drift_check import ServiceChanges
from mesosctl.engine.run import Run
from mesosctl.engine.stage import StageRun
from mesosctl.model import Cluster
from mesosctl.model.report import HostFailure, Report
from mesosctl.tasks import Stage

CONFIRM = Stage("confirm", "Check that the cluster still works", components=())
"""A failed check between two stages, or after the last one, is shown under this stage."""
NOT_CHECKED = "not-checked"
"""The cause of a failure that means that a check got no answer. The change itself may be harmless."""


class RunStopped(Exception):
    """A run may have broken the cluster, and must not continue. The reason is already in the run's report."""


class StageGuard(Protocol):
    """Watches over the runs of one operation. `apply_stage` and the two checks raise RunStopped."""

    @property
    def disconnected(self) -> Mapping[str, HostFailure]:
        """The hosts that were not checked, because their SSH connection was lost."""

    def advance(self, run: Run, cluster: Cluster, stages_ahead: Collection[str]) -> None:
        """Take note that the run has finished all its stages except these."""

    def apply_stage(self, stage: Stage, stage_run: StageRun) -> None: ...

    def check_progress(self) -> None:
        """Check the services before the next stage, if any has changed since the last check."""

    def check_result(self) -> None:
        """Check the services and start a test task, after a run's last stage."""

    def conclude(self, report: Report, edited_cluster: Cluster | None) -> None:
        """Check the apps at the end of the operation. Raises MesosctlError if they do not work."""

    def discard(self) -> None:
        """Forget the operation's change, because it has been rolled back."""


@dataclass
class LazyGuard:
    """Creates an operation's guard once a run is about to affect a service, so that other runs cost nothing."""

    create: Callable[[Run, ServiceChanges], StageGuard]
    has_unconfirmed_change: bool
    """Whether an earlier run has not passed its check. The guard is then needed even if nothing changes."""
    guard: StageGuard | None = None
    is_finished: bool = False

    def start_if_needed(self, run: Run, changes: ServiceChanges) -> StageGuard | None:
        is_needed = self.has_unconfirmed_change or changes.reconfigured or changes.restarted
        if is_needed and not (self.guard or self.is_finished):
            self.guard = self.create(run, changes)
        return self.guard

    def finish(self, report: Report, cluster: Cluster) -> None:
        """Conclude the checks, and leave the operation's further runs without a guard."""
        guard, self.guard, self.is_finished = self.guard, None, True
        if guard:
            guard.conclude(report, cluster)
