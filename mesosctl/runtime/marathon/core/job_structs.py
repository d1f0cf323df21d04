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


class Run(msgspec.Struct, frozen=True, omit_defaults=True):
    """One execution of a job, from its creation until it succeeds or finally fails."""

    id: str
    created_at: float
    planned_at: float | None = None
    """The planned time for which it was started, or None for a run on request."""
    start_within: float | None = None
    """The age at which the run counts as missed if it has not been launched."""
    launch_after: float = 0.0
    """The age from which its next task may be launched."""
    attempts: int = 0
    tasks: tuple[RunTask, ...] = ()
    """The last few attempts, oldest first."""
    stopping: str = ""
    """Why its task is being killed, or "" if it is not."""
    message: str = ""
    """How its last task ended, or why it has none."""
    exit_code: int | None = None
    finished_at: float | None = None
    succeeded: bool = False

    @property
    def task(self) -> RunTask | None:
        """The task that may be running."""
        return self.tasks[-1] if self.tasks and not self.tasks[-1].ended else None


class MissedRuns(msgspec.Struct, frozen=True):
    """Planned times at which nothing was started. `planned_at` is the last of them."""

    planned_at: float
    count: int
    reason: str


class JobState(msgspec.Struct, frozen=True, omit_defaults=True):
    """Everything that changes as a job runs: its active runs, its history, and its position in the schedule.

    It is stored as a single value, so that using up a planned time and creating its run are one atomic write.
    """

    planned_until: float = 0.0
    """Planned times up to this one have been dealt with."""
    spent: tuple[tuple[float, float], ...] = ()
    """Intervals, each as its first and last time, that contain every planned time that was picked for a run.

    They keep a planned time from being picked twice after the clock is set back.
    """
    active: tuple[Run, ...] = ()
    finished: tuple[Run, ...] = ()
    """The latest finished runs, newest first. `missed` has the same order."""
    missed: tuple[MissedRuns, ...] = ()
    success_count: int = 0
    failure_count: int = 0
    missed_count: int = 0

    def last(self, *, succeeded: bool) -> float | None:
        """Return when the latest successful run ended or, with `succeeded=False`, the latest failed one."""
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
    """A change for the store: it marks the stored states of the jobs as up to date.

    Restoring a backup drops this mark, because jobs may have run since the backup was made.
    """


JobChange = JobChanged | JobStateChanged | JobsCurrent


class StoredJobs(msgspec.Struct, frozen=True):
    """The jobs and their states by job id, as loaded from the store. `current` is the mark of `JobsCurrent`."""

    jobs: dict[str, JobSpec] = {}
    states: dict[str, JobState] = {}
    current: bool = False
