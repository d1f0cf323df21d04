"""Converts jobs, their schedules and their runs to the form that the API returns, and to Prometheus metrics.

The `JobRunner` holds all jobs and their runs. The responses follow the API of Metronome, the job scheduler of DC/OS, so
that Metronome's clients can read them.
"""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import asdict

from mesosctl.runtime.marathon.core.job_runner import JobRunner
from mesosctl.runtime.marathon.core.job_runs import is_unreachable
from mesosctl.runtime.marathon.core.job_structs import JobState, Run
from mesosctl.runtime.marathon.core.structs import TaskPlace
from mesosctl.runtime.prometheus import Exposition
from mesosctl.shared.marathon_model import format_version
from mesosctl.shared.marathon_model.answers.jobs import (
    FinishedRun,
    JobStatus,
    MissedTimes,
    RunCounts,
    RunHistory,
    RunState,
    RunStatus,
    RunTaskStatus,
    ScheduleStatus,
)
from mesosctl.shared.marathon_model.job import JobSpec, job_json

_METRIC_PREFIX = "service.mesosphere.marathon.job"


def render_job(runner: JobRunner, job: JobSpec, embed: Collection[str]) -> JobStatus:
    """Return a job as the API shows it, with the optional parts that `embed` lists."""
    state = runner.state(job.id)
    return JobStatus(
        id=job.id,
        run=job_json(job)["run"],
        description=job.description,
        labels=job.labels,
        schedules=render_schedules(runner, job) if "schedules" in embed else None,
        active_runs=tuple(render_run(runner, job.id, run) for run in state.active) if "activeRuns" in embed else (),
        history_summary=_render_run_counts(state) if "historySummary" in embed else None,
        history=_render_history(state) if "history" in embed else None,
    )


def render_schedules(runner: JobRunner, job: JobSpec) -> tuple[ScheduleStatus, ...]:
    """Return the job's schedules as the API shows them, with the time of the next run."""
    return tuple(
        ScheduleStatus(
            id=schedule.id,
            cron=schedule.cron,
            timezone=schedule.timezone,
            starting_deadline_seconds=schedule.startingDeadlineSeconds,
            concurrency_policy=schedule.concurrencyPolicy,
            enabled=schedule.enabled,
            next_run_at=_format_optional_time(runner.get_next_run_time(job.id)),
        )
        for schedule in job.schedules
    )


def render_run(runner: JobRunner, job_id: str, run: Run) -> RunStatus:
    """Return a run as the API shows it, with its state and all tasks that it has launched."""
    tasks = tuple(
        RunTaskStatus(
            id=task.id,
            started_at=_format_time(task.started_at or task.staged_at),
            status=task.state or "TASK_STAGING",
            host=task.host,
        )
        for task in run.tasks
    )

    return RunStatus(
        id=run.id,
        job_id=job_id,
        status=_derive_run_state(run),
        created_at=_format_time(run.created_at),
        completed_at=_format_optional_time(run.finished_at),
        tasks=tasks,
        planned_at=_format_optional_time(run.planned_at),
        exit_code=run.exit_code,
        message=_describe_run(runner, job_id, run),
    )


def list_log_sources(state: JobState) -> dict[TaskPlace, bool]:
    """Return where the logs of a job's tasks are, newest task first.

    Each key is a `TaskPlace`, with the ids and the host that locate a task's logs. The value says whether that task has
    ended.
    """
    tasks = (task for run in (*state.active, *state.finished) for task in run.tasks)
    sources = {}
    for task in sorted(tasks, key=lambda task: task.staged_at, reverse=True):
        place = TaskPlace(
            task_id=task.id,
            instance=task.id,
            host=task.host,
            agent_id=task.agent_id,
            version="",
            staged_at=format_version(task.staged_at),
        )
        sources[place] = task.ended
    return sources


def add_metrics(runner: JobRunner, exposition: Exposition) -> None:
    """Add metrics for each job: its numbers of runs, the outcome of its last run, and the time of its last success."""
    for id, job in sorted(runner.jobs.items()):
        # Each one-off job has a new id, and would leave its own series in Prometheus.
        if job.is_one_off:
            continue
        state = runner.state(id)
        last_failed = bool(state.finished) and not state.finished[0].succeeded  # The newest comes first.
        for name, value, kind, help_text in (
            ("runs.succeeded", state.success_count, "counter", "Runs that succeeded"),
            ("runs.failed", state.failure_count, "counter", "Runs that failed or were stopped"),
            ("runs.missed", state.missed_count, "counter", "Planned times without a run"),
            ("runs.active", len(state.active), "gauge", "Runs that wait or run"),
            ("last.run.failed", int(last_failed), "gauge", "Whether the run that ended last has failed"),
            ("last.success.seconds", state.last(succeeded=True) or 0, "gauge", "Time of the last success, or 0"),
        ):
            exposition.add(f"{_METRIC_PREFIX}.{name}", value, kind, help_text, {"id": id})


def _derive_run_state(run: Run) -> RunState:
    if run.finished_at is not None:
        return RunState.SUCCESS if run.succeeded else RunState.FAILED
    if run.task is None:
        return RunState.INITIAL
    return RunState.ACTIVE if run.task.started_at else RunState.STARTING


def _describe_run(runner: JobRunner, job_id: str, run: Run) -> str:
    """Return the message that explains a run's state: how it ended or what it waits for.

    The message is empty if the run's task is simply starting or running.
    """
    if run.finished_at is not None:
        return run.message
    if run.task is None:
        return f"will be restarted: {run.message}" if run.message else f"waiting: {runner.explain_waiting(job_id)}"
    if is_unreachable(run.task):
        job = runner.get(job_id)
        end = "reaches its time limit" if job and job.run.timeoutSeconds else "is stopped"
        return f"{run.task.host} is unreachable; the run stays active until it returns or the run {end}"
    return "stopping" if run.stopping else ""


def _render_run_counts(state: JobState) -> RunCounts:
    return RunCounts(
        success_count=state.success_count,
        failure_count=state.failure_count,
        last_success_at=_format_optional_time(state.last(succeeded=True)),
        last_failure_at=_format_optional_time(state.last(succeeded=False)),
        missed_count=state.missed_count,
        last_missed_at=_format_time(state.missed[0].planned_at) if state.missed else None,
    )


def _render_history(state: JobState) -> RunHistory:
    return RunHistory(
        **asdict(_render_run_counts(state)),
        successful_finished_runs=tuple(_render_finished_run(run) for run in state.finished if run.succeeded),
        failed_finished_runs=tuple(_render_finished_run(run) for run in state.finished if not run.succeeded),
        missed_runs=tuple(
            MissedTimes(planned_at=_format_time(missed.planned_at), count=missed.count, message=missed.reason)
            for missed in state.missed
        ),
    )


def _render_finished_run(run: Run) -> FinishedRun:
    return FinishedRun(
        id=run.id,
        created_at=_format_time(run.created_at),
        started_at=_format_optional_time(next((task.started_at for task in run.tasks if task.started_at), None)),
        finished_at=_format_optional_time(run.finished_at),
        tasks=tuple(task.id for task in run.tasks),
        planned_at=_format_optional_time(run.planned_at),
        exit_code=run.exit_code,
        message=run.message,
    )


def _format_time(seconds: float) -> str:
    """Format a Unix time in ISO 8601 as Metronome does, with `+0000` instead of `Z`."""
    return format_version(seconds).replace("Z", "+0000")


def _format_optional_time(seconds: float | None) -> str | None:
    return None if seconds is None else _format_time(seconds)
