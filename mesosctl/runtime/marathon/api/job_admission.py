"""Checks a requested change of a job, before the API's handlers store it.

A job goes through the same kinds of checks as an app does in `admission.py`: the caller's rights, validation, secrets
and limits. Unlike apps, jobs are not in Marathon's tree of groups, and need no deployment.
"""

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
from mesosctl.shared.marathon_model.job import JobSchedule, JobSpec, job_path, make_job_app
from mesosctl.shared.marathon_model.job_admission import admit_job, admit_schedule, translate_app_violations
from mesosctl.shared.marathon_model.review import ChangeReview
from mesosctl.shared.marathon_model.validation_limits import check_room_for_one_more

_SCHEDULE_PATH = "/schedules(0)"
"""The path of a job's only schedule in its definition, as error messages give it."""


class JobAdmission:
    """Checks the changes of jobs that one HTTP request asks for.

    A check either raises ModelError, or returns the job, ready to be stored. The checks store nothing themselves. They
    are synchronous, so no other request can change the job before the handler has stored it.
    """

    def __init__(self, context: Context, request: web.Request) -> None:
        self._context = context
        self._request = request
        self._dry_run_jobs: dict[str, JobSpec] = {}
        """The jobs that earlier calls of `dry_run` would have stored, by id."""
        self._dry_run_job_count: int | None = None
        """How many jobs would exist after the calls of `dry_run` so far, or None if no call has added a job."""

    def check_job(
        self, raw: object, presence: Presence, *, id: str | None = None, keeps_schedule: bool = False
    ) -> JobSpec:
        """Parse and check the JSON of a job, and return the job as it may be stored.

        `presence` says whether the job must be new or must exist. If `id` is given, the definition must have that id.
        With `keeps_schedule`, an existing job keeps its schedule, whatever the definition says.
        """
        id_in_body = raw.get("id") if isinstance(raw, dict) else None
        job_id = id or (id_in_body if isinstance(id_in_body, str) else "")
        old = self._find_current_job(job_id)
        if old is None and presence is Presence.EXISTING:
            raise RefusedEdit(404, Code.NOT_FOUND, f"Job '{job_id}' does not exist")
        if job_id:
            require_own(self._request, [job_path(job_id)])  # The caller must be allowed to change this id.

        job = admit_job(raw, self._context.setup, old)
        job = replace(job, schedules=tuple(_normalize_schedule(schedule, _SCHEDULE_PATH) for schedule in job.schedules))
        if job.id != job_id:
            raise ValidationError(Violation("/id", f"must be {job_id}, as in the path"))
        if old and keeps_schedule:
            job = replace(job, schedules=old.schedules)

        # `make_job_app` describes the job's task as an app. That description has no schedule, so this comparison
        # ignores a changed schedule.
        if old is None or presence is Presence.NEW or make_job_app(old) != make_job_app(job):
            # The task is checked only if it is new or has changed. So a user who is not an admin may still change the
            # schedule of a privileged job that an admin has defined.
            self._check_task(old, job)
        if old and presence is Presence.NEW:
            raise RefusedEdit(409, Code.ID_TAKEN, f"Job '{job.id}' already exists")
        return self._check_limits(old, job)

    def check_job_with_schedule(self, job: JobSpec, schedule: JobSchedule) -> JobSpec:
        """Return the job with `schedule` as its only schedule. Raise ValidationError if the result exceeds a limit."""
        return self._check_limits(job, replace(job, schedules=(schedule,)))

    def dry_run(self, raw: dict[str, object], presence: Presence, review: ChangeReview) -> None:
        """Do a dry run of `check_job`, and record the changes, the warnings or the refusal in `review`."""
        try:
            job = self.check_job(raw, presence)
        except ModelError as error:
            review.refuse(error, str(raw.get("id") or ""), raw)
            return

        old = self._find_current_job(job.id)
        review.compare_job(old, job)
        if old is None:
            self._dry_run_job_count = (self._dry_run_job_count or len(self._context.marathon.jobs.jobs)) + 1
        self._dry_run_jobs[job.id] = job

        for schedule in job.schedules:
            for warning in cron.find_warnings(schedule, time.time(), _SCHEDULE_PATH):
                review.warnings.append(Finding(warning.code, job.id, warning.path, warning.message, warning.fix))
        if job.forbids_overlap and job.run.timeoutSeconds is None:
            message = "is not set, so with concurrencyPolicy FORBID one stuck run would block all later runs"
            fix = "set it to the most seconds that a run may take"
            review.warnings.append(Finding(Code.NO_TIME_LIMIT, job.id, "/run/timeoutSeconds", message, fix))

    def _find_current_job(self, id: str) -> JobSpec | None:
        """Return the job with this id, or None.

        A job from an earlier call of `dry_run` takes precedence over the stored job.
        """
        return self._dry_run_jobs.get(id) or self._context.marathon.jobs.get(id)

    def _check_task(self, old: JobSpec | None, job: JobSpec) -> None:
        """Raise ModelError unless the caller may run the job's task, and the task's secrets are available."""
        require_unprivileged_job(self._request, old, job, self._context.task_users)
        if missing := list(self._context.marathon.secrets.violations(make_job_app(job))):
            raise ValidationError(*translate_app_violations(job, missing))

    def _check_limits(self, old: JobSpec | None, job: JobSpec) -> JobSpec:
        """Return the job if it is within the limits, and raise ValidationError if not.

        The limit on the number of jobs also counts the jobs that a dry run has added.
        """
        self._context.marathon.jobs.check(job)
        if old is None and self._dry_run_job_count:
            limits = self._context.setup.limits
            if violations := check_room_for_one_more(field_table.TOTAL_JOBS, self._dry_run_job_count, limits):
                raise ValidationError(*violations)
        return job


def read_schedule(raw: object) -> JobSchedule:
    """Parse and validate the JSON of a schedule. Raise ModelError if it is invalid."""
    return _normalize_schedule(admit_schedule(raw), path="")


def _normalize_schedule(declared: JobSchedule, path: str) -> JobSchedule:
    """Return the schedule in the form in which it is stored.

    Raise ValidationError if the schedule is invalid or would never start a run. `path` is the schedule's place in the
    definition, for the error message.
    """
    schedule = cron.normalize_schedule(declared)
    if violations := list(cron.find_violations(schedule, time.time(), path)):
        raise ValidationError(*violations)
    return schedule
