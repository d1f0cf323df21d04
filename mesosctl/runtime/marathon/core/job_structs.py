"""The runs and the history of a job, as they are kept in memory and in the store. Times are seconds since the epoch."""

from __future__ import annotations

import msgspec

from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model.job import JobSpec


class RunTask(msgspec.Struct, frozen=True, omit_defaults=True):
    """One attempt of a run."""

    id: str
    agent_id: str
    host: str
    staged_at: float
    state: TaskState | None = None
    """None until the master has confirmed the launch."""
    started_at: float | None = None
    ended: bool = False


class Run(msgspec.Struct, frozen=True, omit_defaults=True):
    id: str
    created_at: float
    planned_at: float | None = None
    """None for a run on request."""
    start_within: float | None = None
    """The age after which it counts as missed if it has not been launched."""
    launch_after: float = 0.0
    """The age from which its next task may be launched."""
    attempts: int = 0
    tasks: tuple[RunTask, ...] = ()
    """The last few, the newest last."""
    stopping: str = ""
    """Why its task is being killed."""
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
    """All that changes as a job runs. It is one value of the store, so a planned time is spent if and only if its run
    exists."""

    planned_until: float = 0.0
    """Planned times up to this one have been dealt with."""
    spent: tuple[tuple[float, float], ...] = ()
    """Periods that contain every planned time that has had its turn. They matter once the clock is set back."""
    active: tuple[Run, ...] = ()
    finished: tuple[Run, ...] = ()
    """The newest first, as in `missed`."""
    missed: tuple[MissedRuns, ...] = ()
    success_count: int = 0
    failure_count: int = 0
    missed_count: int = 0

    def last(self, *, succeeded: bool) -> float | None:
        """When a run last ended in this way."""
        return next((run.finished_at for run in self.finished if run.succeeded == succeeded), None)


class JobChanged(msgspec.Struct, frozen=True):
    """A job is new or has another definition. None: it was removed."""

    id: str
    job: JobSpec | None


class JobStateChanged(msgspec.Struct, frozen=True):
    id: str
    state: JobState | None


class JobsCurrent(msgspec.Struct, frozen=True):
    """The stored states are up to date. A restore drops this mark, because jobs may have run since the backup."""


JobChange = JobChanged | JobStateChanged | JobsCurrent


class StoredJobs(msgspec.Struct, frozen=True):
    jobs: dict[str, JobSpec] = {}
    states: dict[str, JobState] = {}
    current: bool = False
