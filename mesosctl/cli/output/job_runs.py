"""Prints the output of `mesosctl job run`, `job stop`, `job logs`, `job list`, `job show` and `job history`.

The functions that end in `_document` build the data for `--output json` or `yaml`.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any

import msgspec

from mesosctl.apps.inspection.diff import mask_secrets
from mesosctl.apps.inspection.job_runs import ListedRun, describe_trouble, find_last_result, merge_runs
from mesosctl.apps.operations.job_run import JobRunPlan, RunEvent, RunRemark, RunStarted
from mesosctl.apps.operations.job_stop import JobStopPlan
from mesosctl.apps.operations.jobs import extract_definition
from mesosctl.cli.common import print_table
from mesosctl.cli.screen import Fields, echo, echo_task_output, show_would_change
from mesosctl.cli.view import MarathonView
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.shared.durations import format_duration
from mesosctl.shared.marathon_model.answers.jobs import JobStatus, RunHistory, RunState, RunStatus
lazy from mesosctl.support.yaml_writer import format_yaml

_STATE_WORDS: Mapping[str, str] = {
    RunState.INITIAL: "waiting",
    RunState.STARTING: "starting",
    RunState.ACTIVE: "running",
    RunState.SUCCESS: "succeeded",
    RunState.FAILED: "failed",
    RunState.MISSED: "missed",
}
"""The word that is shown for each state of a run."""


class RunJobView(MarathonView[JobRunPlan, RunEvent, RunStatus]):
    """Prints the progress and the result of `job run`, and builds its JSON or YAML output.

    Messages from mesosctl go to standard error, so that they are not mixed with the job's standard output.
    `has_input` tells whether somebody has sent input to this process, which a job cannot read.
    """

    def __init__(self, *, quiet: bool, has_input: Callable[[], bool]) -> None:
        super().__init__(quiet=quiet)
        self._has_input = has_input
        self._has_warned_of_input = False
        self.failed: RunStatus | None = None
        """The run, if it has failed. The `job run` command then exits with the run's exit code."""

    def show_plan(self, plan: JobRunPlan, *, dry_run: bool) -> None:
        self._warn_of_input()
        if dry_run:
            show_would_change(f"run {plan.title}" + (f" with the settings of {plan.app}" if plan.app else ""))
        if plan.omitted_volumes and not self.quiet:
            paths = ", ".join(plan.omitted_volumes)
            echo(f"note: the job does not get the volumes of {plan.app}: {paths}", escape=True, err=True)

    def show_event(self, event: RunEvent) -> None:
        if isinstance(event, RunStarted) and not self.quiet:
            show_remark(event.run.job_id, f"run {event.run.id} started")
        elif isinstance(event, RunRemark) and not self.quiet:
            show_remark(event.job, event.text)

    def show_outcome(self, plan: JobRunPlan, outcome: RunStatus) -> None:
        # Look again, because the program before the pipe may be slow to write.
        self._warn_of_input()
        if outcome.status == RunState.FAILED:
            self.failed = outcome
            self.failure = MesosctlError(f"run {outcome.id} of {outcome.job_id} failed: {outcome.message}")
            echo(f"mesosctl: {self.failure}", escape=True, err=True)

    def exit_code(self, plan: JobRunPlan, outcome: RunStatus | None) -> ExitCode:
        return ExitCode.FAILED if self.failed else super().exit_code(plan, outcome)

    def document(self, plan: JobRunPlan | None, outcome: RunStatus | None) -> Fields:
        if plan is None:
            return {}

        # If the command was interrupted, there is no outcome. Use the last reported state of the run instead. Every
        # event except a `RunRemark` reports that state.
        last_known = next((event.run for event in reversed(self.events) if not isinstance(event, RunRemark)), None)
        return {"id": plan.id, "run": _to_plain_data(outcome or last_known)}

    def _warn_of_input(self) -> None:
        if not self._has_warned_of_input and self._has_input():
            self._has_warned_of_input = True
            advice = "to pass input to a command, use `mesosctl app exec`"
            echo(f"warning: a job gets no standard input, so the input is ignored; {advice}", wrap=True, err=True)


class StopJobView(MarathonView[JobStopPlan, RunStatus, Sequence[RunStatus]]):
    """Prints each run that `job stop` stops."""

    def show_plan(self, plan: JobStopPlan, *, dry_run: bool) -> None:
        if dry_run:
            for run in plan.runs:
                echo(f"run {run.id} of {plan.id} would be stopped", escape=True)
        if not plan.runs:
            self.show_unless_quiet(f"{plan.id} has no run to stop")

    def show_event(self, event: RunStatus) -> None:
        state = f"has ended: {event.message}" if event.completed_at else "is being stopped"
        self.show_unless_quiet(f"run {event.id} of {event.job_id} {state}")

    def document(self, plan: JobStopPlan | None, outcome: Sequence[RunStatus] | None) -> Fields:
        if plan is None:
            return {}
        latest = {run.id: run for run in (*plan.runs, *self.events)}
        return {"id": plan.id, "runs": _to_plain_data(list(latest.values()))}


def show_remark(job: str, text: str) -> None:
    """Print a message from mesosctl about a job to standard error."""
    echo(f"{job}: {text}", escape=True, err=True)


def write_output(stream: str, text: str) -> None:
    """Copy a piece of a job's output to the matching stream of this process. `stream` is `stdout` or `stderr`."""
    echo_task_output(text, nl=False, err=stream == "stderr")


def show_jobs(jobs: Sequence[JobStatus]) -> None:
    """Print the table of `job list`, followed by a note for each job that is in trouble."""
    if not jobs:
        echo("no jobs")
        return

    heading = ("ID", "SCHEDULE", "NEXT RUN", "ACTIVE", "LAST RESULT", "LAST SUCCESS")
    print_table([heading, *map(_build_job_row, jobs)], optional=("LAST SUCCESS", "SCHEDULE", "ACTIVE", "NEXT RUN"))
    if notes := [f"{job.id}: {note}" for job in jobs if (note := describe_trouble(job))]:
        for line in ("", *notes):
            echo(line, escape=True)


def build_jobs_document(jobs: Sequence[JobStatus]) -> object:
    return {"jobs": list(map(build_job_document, jobs))}


def build_job_document(job: JobStatus) -> object:
    """Return a job in the format of Marathon's API, except that `activeRuns` is present even if it is empty."""
    return _to_plain_data(job) | {"activeRuns": _to_plain_data(job.active_runs)}


def show_job(job: JobStatus) -> None:
    """Print a job's schedule, active runs and last result, and then its definition."""
    echo(f"{job.id}  {job.description}".rstrip(), escape=True)
    for schedule in job.schedules or ():
        next_run = f"next run {format_local_time(schedule.next_run_at)}" if schedule.next_run_at else "disabled"
        echo(f"schedule: {schedule.cron} ({schedule.timezone}), {next_run}", escape=True)

    for run in job.active_runs:
        place = f" on {run.tasks[-1].host}" if run.tasks and run.status != RunState.INITIAL else ""
        line = f"active run: {run.id}, created {format_local_time(run.created_at)}, "
        echo(line + (run.message or _STATE_WORDS.get(run.status, run.status.lower()) + place), escape=True)

    if last := find_last_result(job):
        line = f"last result: {_describe_result(last)}, {format_local_time(last.finished_at or last.created_at)}"
        echo(line if last.status == RunState.SUCCESS else f"{line}: {last.message}", escape=True)
    elif not job.active_runs:
        echo("it has not run yet")

    definition = extract_definition(job)
    definition["run"] = _drop_empty_fields(definition["run"])
    echo()
    echo(format_yaml(mask_secrets(_drop_empty_fields(definition))).rstrip(), escape=True)


def show_history(job: JobStatus) -> None:
    """Print the table of a job's runs, and then the total numbers of successful, failed and missed runs."""
    runs, history = merge_runs(job), job.history or RunHistory()
    if not runs:
        echo(f"{job.id} has not run yet", escape=True)
        return

    heading = ("RUN", "CREATED", "TOOK", "RESULT", "MESSAGE")
    print_table([heading, *map(_build_run_row, runs)], optional=("TOOK", "CREATED"), ends_with_text=True)
    echo(
        f"\nin total: {history.success_count} succeeded, {history.failure_count} failed, {history.missed_count} missed",
        escape=True,
    )


def build_history_document(job: JobStatus) -> object:
    history = job.history or RunHistory()
    counts = {"success": history.success_count, "failure": history.failure_count, "missed": history.missed_count}
    return {"id": job.id, "runs": _to_plain_data(merge_runs(job)), "counts": counts}


def format_local_time(text: str | None) -> str:
    """Format an ISO timestamp in this machine's time zone. Return "-" if there is none."""
    return f"{datetime.fromisoformat(text).astimezone():%Y-%m-%d %H:%M:%S %Z}" if text else "-"


def _build_job_row(job: JobStatus) -> tuple[str, ...]:
    schedule, next_run = "-", "-"
    if job.schedules:
        schedule = f"{job.schedules[0].cron} ({job.schedules[0].timezone})"
        next_run = format_local_time(job.next_run_at) if job.next_run_at else "disabled"

    last_run = find_last_result(job)
    last_success = format_local_time(job.history.last_success_at if job.history else None)
    return (
        job.id,
        schedule,
        next_run,
        str(len(job.active_runs)),
        _describe_result(last_run) if last_run else "-",
        last_success,
    )


def _build_run_row(run: ListedRun) -> tuple[str, ...]:
    message = "" if run.status == RunState.SUCCESS else run.message
    return run.id or "-", format_local_time(run.created_at), _format_run_duration(run), _describe_result(run), message


def _describe_result(run: ListedRun) -> str:
    state = _STATE_WORDS.get(run.status, run.status.lower())
    if run.exit_code:
        return f"{state} (exit code {run.exit_code})"
    # A run is "missed" if it did not start at its scheduled time. One entry can stand for several missed runs.
    return f"{state} ({run.count} times)" if run.count > 1 else state


def _format_run_duration(run: ListedRun) -> str:
    if not (run.started_at and run.finished_at):
        return "-"
    elapsed = datetime.fromisoformat(run.finished_at) - datetime.fromisoformat(run.started_at)
    return format_duration(elapsed.total_seconds())


def _drop_empty_fields(fields: Mapping[str, object]) -> Fields:
    return {name: value for name, value in fields.items() if value not in ("", {}, [], {"constraints": []})}


def _to_plain_data(value: object) -> Any:
    """Convert a value to plain JSON types. Tuples become lists and enums become strings, as the YAML output needs."""
    return json.loads(msgspec.json.encode(value))
