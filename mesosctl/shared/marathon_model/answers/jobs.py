"""The structs in which `/v1/jobs` reports jobs, their schedules and their runs.

The structs follow the format of Metronome, the job scheduler of DC/OS, so that Metronome's clients can read them. Times
are text such as `2026-01-31T12:00:00.000+0000`.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Any

import msgspec


class RunState(StrEnum):
    INITIAL = "INITIAL"
    """The run waits for an offer, for a secret, or for the restart of a failed task."""
    STARTING = "STARTING"
    ACTIVE = "ACTIVE"
    SUCCESS = "SUCCESS"
    FAILED = "FAILED"
    MISSED = "MISSED"
    """A scheduled time passed without a run. No real run has this state."""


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
    """The run's tasks, oldest first. There are several if a failed task was restarted."""
    planned_at: str | None = None
    """The scheduled time, or None if the run was started on request."""
    exit_code: int | None = None
    message: str = ""
    """Why the run waits or how it has ended, as text for users."""


class FinishedRun(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    id: str
    created_at: str
    started_at: str | None = None
    """When the first of `tasks` began to run, or None if none did."""
    finished_at: str | None
    tasks: tuple[str, ...] = ()
    planned_at: str | None = None
    exit_code: int | None = None
    message: str = ""


class MissedTimes(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One or more scheduled times at which no run was started, all for the same reason."""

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
    """A job's definition, with its schedules and runs.

    A field is None if the request did not ask for it with `embed`.
    """

    id: str
    run: dict[str, Any]
    """The section `run` of the job's definition, which has the command and its resources.

    It stays raw JSON, so that a client preserves fields that later releases of mesosctl add.
    """
    description: str
    labels: dict[str, str]
    schedules: tuple[ScheduleStatus, ...] | None = None
    active_runs: tuple[RunStatus, ...] = ()
    """The unfinished runs.

    An empty list is left out of the JSON, because the command `dcos job list` would conclude from it that the job is
    running.
    """
    history_summary: RunCounts | None = None
    history: RunHistory | None = None

    @property
    def next_run_at(self) -> str | None:
        """The time of the next scheduled run, or None if no schedule is enabled."""
        return next((schedule.next_run_at for schedule in self.schedules or () if schedule.next_run_at), None)
