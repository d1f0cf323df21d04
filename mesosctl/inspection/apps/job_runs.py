"""The runs of a job as one list: active, finished and missed."""

from __future__ import annotations

import msgspec

from mesosctl.marathon_model.answers.jobs import FinishedRun, JobStatus, MissedTimes, RunHistory, RunState, RunStatus


class ListedRun(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Also an item of `runs` in the document of `job history`."""

    id: str | None = None
    """None for missed times."""
    status: str
    created_at: str
    planned_at: str | None
    finished_at: str | None = None
    exit_code: int | None = None
    message: str
    tasks: tuple[str, ...] = ()
    count: int = 1

    @property
    def has_ended(self) -> bool:
        return self.finished_at is not None or self.status == RunState.MISSED


def runs_of(job: JobStatus) -> list[ListedRun]:
    """The oldest first. The job must have been asked for with `activeRuns` and `history`."""
    history = job.history or RunHistory()
    runs = [
        *map(_active, job.active_runs),
        *(_finished(run, RunState.SUCCESS) for run in history.successful_finished_runs),
        *(_finished(run, RunState.FAILED) for run in history.failed_finished_runs),
        *map(_missed, history.missed_runs),
    ]
    return sorted(runs, key=lambda run: run.created_at)


def last_result(job: JobStatus) -> ListedRun | None:
    return next((run for run in reversed(runs_of(job)) if run.has_ended), None)


def trouble(job: JobStatus) -> str:
    """Why a run waits, or else why the last one has failed or was missed. Empty if all is well."""
    if job.active_runs and job.active_runs[0].message:
        return job.active_runs[0].message
    last = last_result(job)
    return last.message if last and last.status != RunState.SUCCESS else ""


def run_with_output(job: JobStatus, run_id: str | None, *, may_wait: bool) -> ListedRun | None:
    """The run with this id, or the last one, if it has had a task. With `may_wait`, also if it is yet to get one."""
    runs = (run for run in reversed(runs_of(job)) if run_id in (None, run.id))
    return next((run for run in runs if run.tasks or (may_wait and not run.has_ended)), None)


def _active(run: RunStatus) -> ListedRun:
    return ListedRun(
        id=run.id,
        status=run.status,
        created_at=run.created_at,
        planned_at=run.planned_at,
        exit_code=run.exit_code,
        message=run.message,
        tasks=tuple(task.id for task in run.tasks),
    )


def _finished(run: FinishedRun, state: RunState) -> ListedRun:
    return ListedRun(status=state, **msgspec.structs.asdict(run))


def _missed(times: MissedTimes) -> ListedRun:
    return ListedRun(
        status=RunState.MISSED,
        created_at=times.planned_at,
        planned_at=times.planned_at,
        message=times.message,
        count=times.count,
    )
