"""A client of Marathon's jobs API, for the `mesosctl job` commands.

Only the Marathon that comes with mesosctl has jobs, and Apache Marathon does not.

The `embed` arguments name optional parts to include in a response, such as `activeRuns`.
"""

import random
import string
from collections import defaultdict
from typing import Any, NamedTuple
from urllib.parse import quote

from mesosctl.clients.answers import decode_answer
from mesosctl.clients.errors import MarathonError, NotFound
from mesosctl.clients.marathon import Json, MarathonClient
from mesosctl.shared.marathon_model.answers.jobs import JobStatus, RunState, RunStatus
from mesosctl.support.spelling import find_near_names

_JOBS = "/v1/jobs"
_WITH_SCHEDULES = "/v0/scheduled-jobs"
"""The route that stores a job together with its schedules."""


class ActiveRun(NamedTuple):
    """A run that has not finished."""

    job: str
    """The id of the job."""
    id: str
    """The id of the run."""

    def __str__(self) -> str:
        return f"run {self.id} of {self.job}"


class NoJobsError(MarathonError):
    """This is Apache Marathon, which does not support jobs."""


class JobClient:
    """Reads, stores, starts and stops jobs. Its methods raise the errors of `MarathonClient`, and NoJobsError."""

    def __init__(self, marathon: MarathonClient) -> None:
        self.marathon = marathon

    def jobs(self, *embed: str) -> list[JobStatus]:
        try:
            answer = self.marathon.request("GET", _JOBS, query={"embed": list(embed)})
        except NotFound:
            raise NoJobsError(
                "this Marathon has no jobs: it is Apache's",
                where=self.marathon.url,
                fix="jobs need mesosctl's bundled Marathon",
            ) from None
        return self._decode(answer, list[JobStatus])

    def job(self, id: str, *embed: str) -> JobStatus:
        """Return a job. Raises NotFound if there is none with this id."""
        return self._decode(self._request_for_job(id, "GET", _build_path(id), embed=list(embed)), JobStatus)

    def put(self, job: Json, *, exists: bool, dry_run: bool = False) -> JobStatus:
        """Create a job, or replace it and its schedules if it `exists`. Raises InvalidDefinition.

        Return the job as it is stored, with its defaults. With `dry_run`, nothing is stored.
        """
        if exists:
            id = job["id"]
            method, path = "PUT", f"{_WITH_SCHEDULES}/{quote(job['id'], safe='')}"
        else:
            id = None
            method, path = "POST", _WITH_SCHEDULES
        return self._decode(self._request_for_job(id, method, path, job, dryRun=str(dry_run).lower()), JobStatus)

    def destroy(self, id: str, *, stop_runs: bool) -> None:
        """Delete a job. With `stop_runs`, also stop the job's active runs.

        Without `stop_runs`, Marathon refuses to delete a job that has active runs. Marathon then responds with status
        409, which the client raises as the error `Exists`.
        """
        self._request_for_job(id, "DELETE", _build_path(id), stopCurrentJobRuns=str(stop_runs).lower())

    def start(self, id: str) -> RunStatus:
        """Start a run of a job.

        While the leader changes, the client may repeat the request at another Marathon server, which could start a
        second run. To prevent that, the client chooses the random suffix of the run's id itself. Both requests then ask
        for the same id.
        """
        suffix = "".join(random.choices(string.ascii_letters + string.digits, k=5))
        return self._decode(self._request_for_job(id, "POST", _build_path(id, "runs"), idSuffix=suffix), RunStatus)

    def run(self, id: str, run_id: str) -> RunStatus:
        """Return a run of a job, whether it is active or has finished."""
        return self._decode(
            self._request_for_job(id, "GET", _build_path(id, "runs", run_id), embed="history"), RunStatus
        )

    def stop(self, id: str, run_id: str) -> None:
        self._request_for_job(id, "POST", _build_path(id, "runs", run_id, "actions", "stop"))

    def deploy_groups(self) -> list[str] | None:
        """Return the groups that the user's account may deploy to, or None if the account is not so limited.

        Only accounts of the kind `deploy` are limited to certain groups.
        """
        login = self._request_for_job(None, "GET", "/v2/login").get("login") or {}
        return list(login["groups"]) if login.get("kind") == "deploy" else None

    def _request_for_job(self, id: str | None, method: str, path: str, body: object = None, **query: object) -> Any:
        """Send a request about the job `id`, and return the JSON of the response.

        `id` is None if the request is not about an existing job.

        A 404 is ambiguous: the server may not support jobs, or the job may be unknown, or the run may be unknown. To
        tell these cases apart, this method fetches the list of jobs after a 404. That request raises NoJobsError if the
        server does not support jobs.
        """
        try:
            return self.marathon.request(method, path, body, query)
        except NotFound:
            job_ids = [job.id for job in self.jobs()]
            if id is None or id in job_ids:
                raise
            raise NotFound(
                f"Job '{id}' does not exist", where=self.marathon.url, fix=_suggest_job(id, job_ids)
            ) from None

    def _decode[Answer](self, answer: object, kind: type[Answer]) -> Answer:
        return decode_answer(answer, kind, self.marathon.url)


def runs_by_host(marathon: MarathonClient) -> dict[str, tuple[ActiveRun, ...]]:
    """Return the active runs, by the name of the host on which their task runs.

    Runs that have no task yet are left out. If Marathon does not support jobs, the result is empty.
    """
    try:
        jobs = JobClient(marathon).jobs("activeRuns")
    except NoJobsError:
        return {}
    runs: dict[str, tuple[ActiveRun, ...]] = defaultdict(tuple)
    for job in jobs:
        for run in job.active_runs:
            if run.status != RunState.INITIAL:  # an INITIAL run has no task yet
                runs[run.tasks[-1].host] += (ActiveRun(run.job_id, run.id),)
    return dict(runs)


def _suggest_job(id: str, known: list[str]) -> str:
    """Return a hint for an unknown job id. The hint suggests similar ids from `known`, if there are any."""
    similar = [job for job in known if job.endswith(f".{id}")] or find_near_names(id, known)
    return f"did you mean {' or '.join(similar)}?" if similar else "see: mesosctl job list"


def _build_path(*parts: str) -> str:
    return "/".join((_JOBS, *(quote(part, safe="") for part in parts)))
