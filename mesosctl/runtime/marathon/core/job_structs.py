"""The state of Marathon's jobs as immutable structs, as it is kept in memory and in the store.

A job is a command that runs to completion, on request or on a schedule. Each execution is a `Run`, and each attempt of
a run is a `RunTask`. A *planned time* is a moment at which the job's schedule calls for a run. Times are seconds since
the epoch, and the *age* of a run is the seconds since it was created.
"""

from __future__ import annotations

import msgspec

from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model.job import JobSpec


class RunTask(msgspec.Struct, frozen=True, omit_defaults=True):
    """One attempt of a run, which is one Mesos task."""

    id: str
    agent_id: str
    host: str
    staged_at: float
    state: TaskState | None = None
    """None until the master has confirmed the launch."""
    started_at: float | None = None
    ended: bool = False
    kept_for: str = ""
    """The framework id for which the agent keeps this task, if it has received it, until Marathon has stored a status.

    While this is Marathon's id, an agent that lacks the task has never started it. It is empty once a status has
    arrived, and whenever that conclusion is not safe.
    """


class Run(msgspec.Struct, frozen=True, omit_defaults=True):
    """One execution of a job, from its creation until it succeeds or finally fails."""

    id: str
    created_at: float
    planned_at: float | None = None
    """The planned time that has caused this run, or None for a run on request."""
    start_within: float | None = None
    """The age at which the run counts as missed if it has not been launched."""
    launch_after: float = 0.0
    """The age at which the run may launch its next task."""
    attempts: int = 0
    tasks: tuple[RunTask, ...] = ()
    """The last few attempts, oldest first."""
    stopping: str = ""
    """Why the run's task is being killed, or "" if it is not being killed."""
    message: str = ""
    """How the run's last task ended, or why the run has had no task."""
    exit_code: int | None = None
    finished_at: float | None = None
    succeeded: bool = False

    @property
    def task(self) -> RunTask | None:
        """The task that may be running."""
        return self.tasks[-1] if self.tasks and not self.tasks[-1].ended else None


class MissedRuns(msgspec.Struct, frozen=True):
    """Planned times at which no run was started. `planned_at` is the last of these times, and `count` their number."""

    planned_at: float
    count: int
    reason: str


class JobState(msgspec.Struct, frozen=True, omit_defaults=True):
    """Everything that changes as a job runs: its active runs, its history, and its position in the schedule.

    The state is stored as a single value. So one atomic write both creates a run and marks its planned time as dealt
    with.
    """

    planned_until: float = 0.0
    """All planned times up to this time have been dealt with."""
    spent: tuple[tuple[float, float], ...] = ()
    """The periods whose planned times have already been used for runs, as pairs of a first and a last time.

    If the clock is set back, these periods keep a planned time from being used twice.
    """
    active: tuple[Run, ...] = ()
    finished: tuple[Run, ...] = ()
    """The latest finished runs, newest first."""
    missed: tuple[MissedRuns, ...] = ()
    """The latest missed times, newest first."""
    success_count: int = 0
    failure_count: int = 0
    missed_count: int = 0

    def last(self, *, succeeded: bool) -> float | None:
        """Return when the latest successful run ended or, with `succeeded=False`, the latest failed run."""
        return next((run.finished_at for run in self.finished if run.succeeded == succeeded), None)


class JobChanged(msgspec.Struct, frozen=True):
    """A change for the store: a job is new or has another definition. If `job` is None, the job was removed."""

    id: str
    job: JobSpec | None


class JobStateChanged(msgspec.Struct, frozen=True):
    """A change for the store: a job has a new state. If `state` is None, the job was removed."""

    id: str
    state: JobState | None


class JobsCurrent(msgspec.Struct, frozen=True):
    """A change for the store: set a marker that says that the stored states of the jobs are up to date.

    Restoring a backup deletes this marker, because jobs may have run since the backup was made.
    """


JobChange = JobChanged | JobStateChanged | JobsCurrent


class StoredJobs(msgspec.Struct, frozen=True):
    """The jobs and their states by job id, as loaded from the store.

    `current` is False if the mark `JobsCurrent` is missing, as after a restore from a backup.
    """

    jobs: dict[str, JobSpec] = {}
    states: dict[str, JobState] = {}
    current: bool = False
