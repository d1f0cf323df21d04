"""Reads Marathon's jobs and their runs, for `mesosctl job list`, `job show`, `job history` and `job logs`.

A run is "missed" if it did not start at its scheduled time. Marathon reports a job's active, successful, failed and
missed runs separately. This module merges them into one list of `ListedRun`.
"""

from collections.abc import Callable
from datetime import datetime

import msgspec

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.job_output import RunOutput, Write
from mesosctl.apps.inspection.log_selection import LogSelection
from mesosctl.clients.jobs import JobClient
from mesosctl.errors import MesosctlError
from mesosctl.shared.log_pages import MICROSECONDS, PRECISION, Period
from mesosctl.shared.marathon_model.answers.jobs import (
    FinishedRun,
    JobStatus,
    MissedTimes,
    RunHistory,
    RunState,
    RunStatus,
)


class ListedRun(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One run of a job, or a series of missed runs.

    `job history` prints these objects under `runs` in its JSON output.
    """

    id: str | None = None
    """None for missed runs."""
    status: str
    created_at: str
    planned_at: str | None
    started_at: str | None = None
    """When a finished run began to run, or None if it never did."""
    finished_at: str | None = None
    exit_code: int | None = None
    message: str
    tasks: tuple[str, ...] = ()
    count: int = 1
    """The number of missed runs that this entry stands for. It is 1 for any other entry."""

    @property
    def has_ended(self) -> bool:
        return self.finished_at is not None or self.status == RunState.MISSED


def list_jobs(connection: ClusterConnection) -> list[JobStatus]:
    return JobClient(connection.marathon).jobs("schedules", "activeRuns", "history")


def fetch_job_with_runs(connection: ClusterConnection, id: str) -> JobStatus:
    """Return a job with its schedule, its active runs and its history. Raises NotFound."""
    return JobClient(connection.marathon).job(id, "schedules", "activeRuns", "history")


def copy_output(
    connection: ClusterConnection,
    id: str,
    run_id: str | None,
    *,
    follow: bool,
    selection: LogSelection,
    write: Write,
    tell: Callable[[str], None],
) -> None:
    """Pass the output of a run of the job `id` to `write`. Raises MesosctlError.

    A run has one task for each attempt. With `follow`, the output of all the run's tasks is copied until the run has
    finished. Otherwise only the last task is copied, unless the selection is by time. `tell` receives messages about
    the run, such as why the run is waiting.

    If `run_id` is None, the latest run that has launched a task is used. With `follow`, a run that is still waiting for
    its first task qualifies too. With a period, the earlier runs in that period come before it.
    """
    job = fetch_job_with_runs(connection, id)
    newest_first = reversed(merge_runs(job))
    runs = (run for run in newest_first if run_id is None or run.id == run_id)
    run = next((run for run in runs if run.tasks or (follow and not run.has_ended)), None)
    if run is None or run.id is None:
        what = f"{id} has no output for run {run_id}" if run_id else f"{id} has no output yet: no run has been launched"
        raise MesosctlError(what, fix=f"see: {connection.format_command(f'history {id}', 'job')}")

    output = RunOutput(JobClient(connection.marathon), id, write, tell, selection)
    if run_id is None and (period := selection.resolve_period()):
        if _may_lack_runs(job, period):
            tell("Marathon lists only the latest runs, so earlier ones may be missing")
        for earlier in reversed(list(runs)):
            if not _has_finished_before(earlier.finished_at, period):
                output.copy_ended_tasks(earlier.tasks)

    if follow:
        output.follow(run.id)
    else:
        output.copy_ended_tasks(run.tasks[:-1] if selection.is_by_time else ())
        output.copy_new_output(run.tasks[-1], is_last=True)


def _has_finished_before(finished_at: str | None, period: Period) -> bool:
    if finished_at is None:
        return False
    return datetime.fromisoformat(finished_at).timestamp() * MICROSECONDS + PRECISION < period.since


def _may_lack_runs(job: JobStatus, period: Period) -> bool:
    """Return whether Marathon may have dropped a run of the period from the job's history."""
    history = job.history or RunHistory()
    for count, kept in (
        (history.success_count, history.successful_finished_runs),
        (history.failure_count, history.failed_finished_runs),
    ):
        if count > len(kept) and not any(_has_finished_before(run.finished_at, period) for run in kept):
            return True
    return False


def merge_runs(job: JobStatus) -> list[ListedRun]:
    """Return all of a job's runs, the oldest first. The job must have been fetched with `activeRuns` and `history`."""
    history = job.history or RunHistory()
    runs = [
        *map(_convert_active_run, job.active_runs),
        *(_convert_finished_run(run, RunState.SUCCESS) for run in history.successful_finished_runs),
        *(_convert_finished_run(run, RunState.FAILED) for run in history.failed_finished_runs),
        *map(_convert_missed_times, history.missed_runs),
    ]
    return sorted(runs, key=lambda run: run.created_at)


def find_last_result(job: JobStatus) -> ListedRun | None:
    """Return the latest run that has finished or was missed, or None."""
    return next((run for run in reversed(merge_runs(job)) if run.has_ended), None)


def describe_trouble(job: JobStatus) -> str:
    """Return why the job's current run is waiting, or else why its last run failed or was missed. "" if all is well."""
    if job.active_runs and job.active_runs[0].message:
        return job.active_runs[0].message
    last = find_last_result(job)
    return last.message if last and last.status != RunState.SUCCESS else ""


def _convert_active_run(run: RunStatus) -> ListedRun:
    return ListedRun(
        id=run.id,
        status=run.status,
        created_at=run.created_at,
        planned_at=run.planned_at,
        exit_code=run.exit_code,
        message=run.message,
        tasks=tuple(task.id for task in run.tasks),
    )


def _convert_finished_run(run: FinishedRun, state: RunState) -> ListedRun:
    return ListedRun(
        id=run.id,
        status=state,
        created_at=run.created_at,
        planned_at=run.planned_at,
        started_at=run.started_at,
        finished_at=run.finished_at,
        exit_code=run.exit_code,
        message=run.message,
        tasks=run.tasks,
    )


def _convert_missed_times(times: MissedTimes) -> ListedRun:
    return ListedRun(
        status=RunState.MISSED,
        created_at=times.planned_at,
        planned_at=times.planned_at,
        message=times.message,
        count=times.count,
    )
