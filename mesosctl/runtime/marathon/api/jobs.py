"""The handlers of the API for jobs: `/v1/jobs` with schedules and runs, `/v0/scheduled-jobs` and `/v1/queue`.

A job has at most one schedule. Marathon serves these paths in the same form as Metronome, the job scheduler of DC/OS.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from aiohttp import web
from msgspec.structs import replace

from mesosctl.runtime.http.audit import log_now
from mesosctl.runtime.marathon.api.context import (
    Endpoint,
    get_caller_name,
    make_json_response,
    read_json_body,
    read_query_flag,
)
from mesosctl.runtime.marathon.api.errors import ApiError
from mesosctl.runtime.marathon.api.job_admission import JobAdmission, read_schedule
from mesosctl.runtime.marathon.api.job_views import render_job, render_run, render_schedules
from mesosctl.runtime.marathon.core.job_runner import MAX_ACTIVE_RUNS, JobRunner, TooManyRunsError
from mesosctl.runtime.marathon.core.job_structs import Run
from mesosctl.shared.marathon_model import ValidationError, Violation
from mesosctl.shared.marathon_model.edits import Presence
from mesosctl.shared.marathon_model.job import JobSchedule, JobSpec, job_json

_JOB_PATH = "/v1/jobs/{job}"
_SCHEDULED_JOBS_PATH = "/v0/scheduled-jobs"


class Jobs(Endpoint):
    """The handlers for jobs, schedules and runs.

    `JobAdmission` checks a change, and the `JobRunner` holds the jobs and starts their runs.

    A handler must read the request's body first, and look up the job afterwards. Reading the body needs an `await`,
    during which another request could change the job.
    """

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/jobs", self.jobs),
            web.post("/v1/jobs", self.create),
            web.get(_JOB_PATH, self.job),
            web.put(_JOB_PATH, self.update),
            web.delete(_JOB_PATH, self.delete),
            web.get(_JOB_PATH + "/schedules", self.schedules),
            web.post(_JOB_PATH + "/schedules", self.create_schedule),
            web.get(_JOB_PATH + "/schedules/{name}", self.schedule),
            web.put(_JOB_PATH + "/schedules/{name}", self.update_schedule),
            web.delete(_JOB_PATH + "/schedules/{name}", self.delete_schedule),
            web.get(_JOB_PATH + "/runs", self.runs),
            web.post(_JOB_PATH + "/runs", self.start),
            web.get(_JOB_PATH + "/runs/{name}", self.run),
            web.post(_JOB_PATH + "/runs/{name}/actions/stop", self.stop),
            web.post(_SCHEDULED_JOBS_PATH, self.create),
            web.put(_SCHEDULED_JOBS_PATH + "/{job}", self.update),
            web.get("/v1/queue", self.queue),
        ]

    @property
    def _runner(self) -> JobRunner:
        return self._context.marathon.jobs

    async def jobs(self, request: web.Request) -> web.Response:
        runner, embed = self._runner, _read_embeds(request)
        return make_json_response(request, [render_job(runner, job, embed) for _, job in sorted(runner.jobs.items())])

    async def job(self, request: web.Request) -> web.Response:
        return make_json_response(request, render_job(self._runner, self._get_job(request), _read_embeds(request)))

    async def create(self, request: web.Request) -> web.Response:
        job = JobAdmission(self._context, request).check_job(await read_json_body(request), Presence.NEW)
        return await self._save_job(request, job, status=201)

    async def update(self, request: web.Request) -> web.Response:
        """Replace a job's definition.

        Under `/v1/jobs`, the job keeps its schedule if the body has no `schedules`. Under `/v0/scheduled-jobs`, the
        body always replaces the schedule.
        """
        raw = await read_json_body(request)
        has_schedules = isinstance(raw, dict) and raw.get("schedules") is not None
        keeps_schedule = not has_schedules and not request.path.startswith(_SCHEDULED_JOBS_PATH)

        id = request.match_info["job"]
        job = JobAdmission(self._context, request).check_job(
            raw, Presence.EXISTING, id=id, keeps_schedule=keeps_schedule
        )
        return await self._save_job(request, job, status=200)

    async def delete(self, request: web.Request) -> web.Response:
        """Delete a job. If it has active runs, this requires `?stopCurrentJobRuns=true`."""
        job = self._get_job(request)
        if self._runner.state(job.id).active and not read_query_flag(request, "stopCurrentJobRuns"):
            raise ApiError(409, f"Job '{job.id}' has active runs. Override with '?stopCurrentJobRuns=true'.")
        self._runner.remove(job.id)
        return await self._respond_when_stored(request, {})

    async def schedules(self, request: web.Request) -> web.Response:
        return make_json_response(request, render_schedules(self._runner, self._get_job(request)))

    async def schedule(self, request: web.Request) -> web.Response:
        return make_json_response(request, render_schedules(self._runner, self._get_scheduled_job(request))[0])

    async def create_schedule(self, request: web.Request) -> web.Response:
        schedule = read_schedule(await read_json_body(request))
        job = self._get_job(request)
        if job.schedules:
            raise ApiError(409, f"Job '{job.id}' already has a schedule, '{job.schedules[0].id}'")
        return await self._save_schedule(request, job, schedule, 201)

    async def update_schedule(self, request: web.Request) -> web.Response:
        schedule = read_schedule(await read_json_body(request))
        job = self._get_scheduled_job(request)
        if schedule.id != job.schedules[0].id:
            raise ValidationError(Violation("/id", f"must be {job.schedules[0].id}, as in the path"))
        return await self._save_schedule(request, job, schedule, 200)

    async def delete_schedule(self, request: web.Request) -> web.Response:
        self._runner.put(replace(self._get_scheduled_job(request), schedules=()))
        return await self._respond_when_stored(request, {})

    async def runs(self, request: web.Request) -> web.Response:
        """Respond with the job's active runs."""
        id = self._get_job(request).id
        return make_json_response(request, [render_run(self._runner, id, run) for run in self._runner.state(id).active])

    async def run(self, request: web.Request) -> web.Response:
        """Respond with one active run. With `?embed=history`, finished runs are found too."""
        id = self._get_job(request).id
        state = self._runner.state(id)
        finished_runs = state.finished if "history" in _read_embeds(request) else ()
        run = _require_run(request, (*state.active, *finished_runs))
        return make_json_response(request, render_run(self._runner, id, run))

    async def start(self, request: web.Request) -> web.Response:
        """Start a run of the job now. With `?idSuffix=`, the client chooses the end of the run's id."""
        await _refuse_run_options(request)
        id, suffix = self._get_job(request).id, request.query.get("idSuffix", "")
        if suffix and not re.fullmatch("[A-Za-z0-9]{5}", suffix):
            raise ValidationError(Violation("/idSuffix", "must be five letters or digits"))

        try:
            run = self._runner.run(id, suffix)
        except TooManyRunsError:
            raise ApiError(409, f"Job '{id}' already has {MAX_ACTIVE_RUNS} active runs") from None
        return await self._respond_when_stored(request, render_run(self._runner, id, run), 201)

    async def stop(self, request: web.Request) -> web.Response:
        id = self._get_job(request).id
        run = _require_run(request, self._runner.state(id).active)
        self._runner.stop(id, run, f"stopped by {get_caller_name(request) or 'request'}")
        return await self._respond_when_stored(request, {})

    async def queue(self, request: web.Request) -> web.Response:
        """Respond with the runs that are waiting for their task to be launched, grouped by job."""
        waiting = {
            id: [{"runId": run.id} for run in self._runner.state(id).active if run.task is None]
            for id in sorted(self._runner.jobs)
        }
        return make_json_response(request, [{"jobId": id, "runs": runs} for id, runs in waiting.items() if runs])

    def _get_job(self, request: web.Request) -> JobSpec:
        return require_job(self._runner, request.match_info["job"])

    def _get_scheduled_job(self, request: web.Request) -> JobSpec:
        """Return the job that the URL names. Raise a 404 error unless the job has the schedule that the URL names."""
        job, name = self._get_job(request), request.match_info["name"]
        if not job.schedules or job.schedules[0].id != name:
            raise ApiError(404, f"Job '{job.id}' has no schedule '{name}'")
        return job

    async def _save_job(self, request: web.Request, job: JobSpec, status: int) -> web.Response:
        """Store a job that has been checked, and respond with it. With `?dryRun=true`, respond without storing it."""
        if read_query_flag(request, "dryRun"):
            return make_json_response(request, job_json(job))

        self._runner.put(job)
        embed = ["schedules"] if job.schedules or request.path.startswith(_SCHEDULED_JOBS_PATH) else []
        return await self._respond_when_stored(request, render_job(self._runner, job, embed), status)

    async def _save_schedule(
        self, request: web.Request, job: JobSpec, schedule: JobSchedule, status: int
    ) -> web.Response:
        job = JobAdmission(self._context, request).check_job_with_schedule(job, schedule)
        self._runner.put(job)
        return await self._respond_when_stored(request, render_schedules(self._runner, job)[0], status)

    async def _respond_when_stored(self, request: web.Request, body: object, status: int = 200) -> web.Response:
        """Write the audit log's line, wait until the change is stored, and then respond with `body` as JSON."""
        # Log first, because the change is made even if the client does not wait for the answer.
        log_now(request)
        await self._context.writer.flush()
        return make_json_response(request, body, status)


def require_job(runner: JobRunner, id: str) -> JobSpec:
    """Return the job with this id. Raise a 404 error if there is none."""
    job = runner.get(id)
    if job is None:
        raise ApiError(404, f"Job '{id}' does not exist")
    return job


async def _refuse_run_options(request: web.Request) -> None:
    """Raise ValidationError if a request to start a run asks for a dry run or for other variables.

    Ignoring either would start a real run that the client did not want. Any other body is ignored, even if it is not
    JSON, because Metronome's clients send all kinds of them.
    """
    if read_query_flag(request, "dryRun"):
        raise ValidationError(Violation("/dryRun", "is not supported for runs, so no run was started"))

    try:
        body = await read_json_body(request)
    except ApiError:
        return
    if isinstance(body, dict) and body.get("env"):
        raise ValidationError(Violation("/env", "cannot be set for one run; change run.env in the job's definition"))


def _require_run(request: web.Request, runs: Iterable[Run]) -> Run:
    """Find the run that the URL names among `runs`, and return it. Raise a 404 error if it is not there."""
    run = next((run for run in runs if run.id == request.match_info["name"]), None)
    if run is None:
        raise ApiError(404, f"Job '{request.match_info['job']}' has no active run '{request.match_info['name']}'")
    return run


def _read_embeds(request: web.Request) -> list[str]:
    """Return the optional parts that the query asks for. `embed` may be repeated, or list names separated by commas."""
    return [name for text in request.query.getall("embed", []) for name in text.split(",")]
