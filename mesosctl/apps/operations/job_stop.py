"""Implements `mesosctl job stop`, which ends the active runs of a job, and keeps the job and its schedule."""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime

from msgspec.structs import replace

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.job_output import POLL_SECONDS
from mesosctl.apps.inspection.job_runs import fetch_job_with_runs, merge_runs
from mesosctl.apps.operations.base import MarathonOperation, MarathonPlan
from mesosctl.clients.errors import NotFound
from mesosctl.clients.jobs import JobClient
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model.answers.jobs import RunState, RunStatus
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class JobStopPlan(MarathonPlan):
    id: str
    runs: tuple[RunStatus, ...]


@frozen(kw_only=True)
class StopJob(MarathonOperation[JobStopPlan, RunStatus, Sequence[RunStatus]]):
    """Stops runs of a job, and emits the status of each run when it has ended, or at once without `wait`."""

    id: str
    run_id: str | None = None
    """The run to stop, or None for all active runs."""
    wait: bool = True
    timeout: float

    def plan(self, connection: ClusterConnection) -> JobStopPlan:
        """Select the runs. A run that has already ended is no error, but an unknown run is."""
        job = fetch_job_with_runs(connection, self.id)
        if self.run_id and all(run.id != self.run_id for run in merge_runs(job)):
            fix = f"see: {connection.format_command(f'history {self.id}', 'job')}"
            raise NotFound(f"{self.id} has no run {self.run_id}", fix=fix)

        runs = tuple(run for run in job.active_runs if not self.run_id or run.id == self.run_id)
        return JobStopPlan(id=self.id, runs=runs, pending=bool(runs))

    def apply(
        self, plan: JobStopPlan, connection: ClusterConnection, emit: Callable[[RunStatus], None]
    ) -> Sequence[RunStatus]:
        jobs = JobClient(connection.marathon)
        for run in plan.runs:
            with suppress(NotFound):  # The run may have just ended by itself.
                jobs.stop(self.id, run.id)

        deadline, statuses = time.monotonic() + self.timeout, []
        for run in plan.runs:
            status = _fetch_status(jobs, run)
            while self.wait and not status.completed_at:
                if time.monotonic() > deadline:
                    raise MesosctlError(
                        f"run {run.id} of {self.id} has not ended within {self.timeout:g} s",
                        fix=f"Marathon keeps stopping it; see: {connection.format_command(f'show {self.id}', 'job')}",
                    )
                time.sleep(POLL_SECONDS)
                status = _fetch_status(jobs, run)
            emit(status)
            statuses.append(status)
        return statuses


def _fetch_status(jobs: JobClient, run: RunStatus) -> RunStatus:
    """Return the present status of a run that was asked to stop."""
    try:
        return jobs.run(run.job_id, run.id)
    except NotFound:
        # The run has ended and is forgotten: the history keeps only the latest runs, and `job run` removes its
        # temporary job.
        now = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S}.000+0000"
        return replace(run, status=RunState.FAILED, completed_at=now, message="stopped")
