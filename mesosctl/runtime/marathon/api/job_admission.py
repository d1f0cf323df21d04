"""The same path as in `admission`, for jobs. They are not in the tree, and need no deployment."""

from __future__ import annotations

import time

from aiohttp import web
from msgspec.structs import replace

from mesosctl.runtime.marathon import cron
from mesosctl.runtime.marathon.api.context import Context
from mesosctl.runtime.marathon.api.rights import require_own, require_unprivileged_job
from mesosctl.shared.marathon_model import ModelError, ValidationError, Violation, field_table
from mesosctl.shared.marathon_model.answers.verdict import Code, Finding
from mesosctl.shared.marathon_model.edits import Presence
from mesosctl.shared.marathon_model.errors import RefusedEdit
from mesosctl.shared.marathon_model.job import JobSchedule, JobSpec, job_app, job_path
from mesosctl.shared.marathon_model.job_admission import admit_job, admit_schedule, in_job
from mesosctl.shared.marathon_model.review import ChangeReview
from mesosctl.shared.marathon_model.validation_limits import room_for_one_more

_SCHEDULE = "/schedules(0)"


class JobAdmission:
    """Each method raises ModelError, or returns the job that may be stored. None of them waits, or stores anything."""

    def __init__(self, context: Context, request: web.Request) -> None:
        self._context = context
        self._request = request
        self._rehearsed: dict[str, JobSpec] = {}
        """What a dry run would have stored so far."""
        self._count: int | None = None
        """How many jobs there would then be."""

    def job(self, raw: object, presence: Presence, *, id: str | None = None, keeps_schedule: bool = False) -> JobSpec:
        """`id` is the one that the definition must have."""
        given = raw.get("id") if isinstance(raw, dict) else None
        named = id or (given if isinstance(given, str) else "")
        old = self._present(named)
        if old is None and presence is Presence.EXISTING:
            raise RefusedEdit(404, Code.NOT_FOUND, f"Job '{named}' does not exist")
        if named:
            require_own(self._request, [job_path(named)])
        job = admit_job(raw, self._context.setup, old)
        job = replace(job, schedules=tuple(_timed(schedule, _SCHEDULE) for schedule in job.schedules))
        if job.id != named:
            raise ValidationError(Violation("/id", f"must be {named}, as in the path"))
        if old and keeps_schedule:
            job = replace(job, schedules=old.schedules)
        if old is None or presence is Presence.NEW or job_app(old) != job_app(job):
            self._require_task(old, job)  # a task that an admin has defined may get another schedule
        if old and presence is Presence.NEW:
            raise RefusedEdit(409, Code.ID_TAKEN, f"Job '{job.id}' already exists")
        return self._fitting(old, job)

    def with_schedule(self, job: JobSpec, schedule: JobSchedule) -> JobSpec:
        return self._fitting(job, replace(job, schedules=(schedule,)))

    def rehearse(self, raw: dict[str, object], presence: Presence, review: ChangeReview) -> None:
        """Take the path of `job`, and tell `review` of the result."""
        try:
            job = self.job(raw, presence)
        except ModelError as error:
            review.refuse(error, str(raw.get("id") or ""), raw)
            return
        old = self._present(job.id)
        review.compare_job(old, job)
        if old is None:
            self._count = (self._count or len(self._context.marathon.jobs.jobs)) + 1
        self._rehearsed[job.id] = job
        for schedule in job.schedules:
            for doubt in cron.warnings(schedule, time.time(), _SCHEDULE):
                review.warnings.append(Finding(doubt.code, job.id, doubt.path, doubt.message, doubt.fix))

    def _present(self, id: str) -> JobSpec | None:
        return self._rehearsed.get(id) or self._context.marathon.jobs.get(id)

    def _require_task(self, old: JobSpec | None, job: JobSpec) -> None:
        require_unprivileged_job(self._request, old, job, self._context.task_users)
        if missing := list(self._context.marathon.secrets.violations(job_app(job))):
            raise ValidationError(*in_job(job, missing))

    def _fitting(self, old: JobSpec | None, job: JobSpec) -> JobSpec:
        self._context.marathon.jobs.check(job)
        limits = self._context.setup.limits
        if old is None and self._count and (full := room_for_one_more(field_table.TOTAL_JOBS, self._count, limits)):
            raise ValidationError(*full)
        return job


def read_schedule(raw: object) -> JobSchedule:
    """Raises ModelError."""
    return _timed(admit_schedule(raw), "")


def _timed(written: JobSchedule, path: str) -> JobSchedule:
    """The schedule as it is stored, if it ever starts a run."""
    schedule = cron.normalized(written)
    if violations := list(cron.violations(schedule, time.time(), path)):
        raise ValidationError(*violations)
    return schedule
