"""`/v1/jobs`: jobs, their schedules and their runs, in the form that Metronome's clients read.

Times are text such as `2026-01-31T12:00:00.000+0000`.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Any

import msgspec


class RunState(StrEnum):
    INITIAL = "INITIAL"
    """It waits for an offer or a secret, or for the restart of a failed task."""
    STARTING = "STARTING"
    ACTIVE = "ACTIVE"
    SUCCESS = "SUCCESS"
    FAILED = "FAILED"
    MISSED = "MISSED"
    """Only for a planned time without a run."""


class RunTaskStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    id: str
    started_at: str | None
    status: str
    """A state of Mesos, such as `TASK_RUNNING`."""
    host: str


class RunStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    id: str
    job_id: str
    status: str
    """A `RunState`."""
    created_at: str
    completed_at: str | None = None
    tasks: tuple[RunTaskStatus, ...] = ()
    """The oldest first. There are several if a failed one was restarted."""
    planned_at: str | None = None
    """None for a run on request."""
    exit_code: int | None = None
    message: str = ""
    """Why it waits or how it has ended, for people."""


class FinishedRun(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    id: str
    created_at: str
    finished_at: str | None
    tasks: tuple[str, ...] = ()
    planned_at: str | None = None
    exit_code: int | None = None
    message: str = ""


class MissedTimes(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Planned times that had no run for one reason."""

    planned_at: str
    count: int = 1
    message: str = ""


class RunCounts(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    success_count: int = 0
    failure_count: int = 0
    last_success_at: str | None = None
    last_failure_at: str | None = None
    missed_count: int = 0
    last_missed_at: str | None = None


class RunHistory(RunCounts, frozen=True, kw_only=True, rename="camel"):
    successful_finished_runs: tuple[FinishedRun, ...] = ()
    failed_finished_runs: tuple[FinishedRun, ...] = ()
    missed_runs: tuple[MissedTimes, ...] = ()


class ScheduleStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    id: str
    cron: str
    timezone: str
    starting_deadline_seconds: int
    concurrency_policy: str
    enabled: bool
    next_run_at: str | None = None


class JobStatus(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """A field that is None was not asked for with `embed`."""

    id: str
    run: dict[str, Any]
    """As in the definition. It stays JSON, so that a client passes on the fields of later releases."""
    description: str
    labels: dict[str, str]
    schedules: tuple[ScheduleStatus, ...] | None = None
    active_runs: tuple[RunStatus, ...] = ()
    """Left out if there are none: to `dcos job list`, even an empty list means that the job runs."""
    history_summary: RunCounts | None = None
    history: RunHistory | None = None

    @property
    def next_run_at(self) -> str | None:
        """None without an enabled schedule."""
        return next((schedule.next_run_at for schedule in self.schedules or () if schedule.next_run_at), None)
