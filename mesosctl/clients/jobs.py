"""A client of the jobs in the bundled Marathon, and their definitions in files."""

from __future__ import annotations

import random
import string
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple
from urllib.parse import quote

from mesosctl.clients.errors import MarathonError, NotFound
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import UsageError

Json = dict[str, Any]

_JOBS = "/v1/jobs"
_SHOWN_ONLY = ("activeRuns", "history", "historySummary")


class ActiveRun(NamedTuple):
    job: str
    id: str

    def __str__(self) -> str:
        return f"run {self.id} of {self.job}"


class NoJobsError(MarathonError):
    """This Marathon is Apache's, or one of an earlier release."""


class JobClient:
    """Raises what `MarathonClient` raises, and NoJobsError."""

    def __init__(self, marathon: MarathonClient) -> None:
        self.marathon = marathon

    def jobs(self, *embed: str) -> list[Json]:
        try:
            jobs = self.marathon.request("GET", _JOBS, query={"embed": list(embed)})
        except NotFound:
            raise NoJobsError(
                "this Marathon has no jobs: it is Apache's, or from an earlier release of mesosctl",
                where=self.marathon.url,
                fix="jobs need the Marathon of this release; see `mesosctl upgrade`",
            ) from None
        return [_completed(each, embed) for each in jobs if isinstance(each, dict)] if isinstance(jobs, list) else []

    def job(self, id: str, *embed: str) -> Json:
        """Raises NotFound."""
        return _completed(self._ask("GET", _path(id), embed=list(embed)), embed)

    def definition(self, id: str) -> Json | None:
        """A job with its schedules, without what Marathon adds when it shows them."""
        try:
            job = self.job(id, "schedules")
        except NotFound:
            return None
        for schedule in job["schedules"]:
            del schedule["nextRunAt"]
        return job

    def put(self, job: Json, *, exists: bool, dry_run: bool = False) -> Json:
        """Store a job with exactly its `schedules`. A dry run validates it, and returns it with its defaults."""
        method, rest = ("PUT", f"/{quote(job['id'], safe='')}") if exists else ("POST", "")
        return self._ask(method, f"/v0/scheduled-jobs{rest}", job, dryRun=str(dry_run).lower())

    def destroy(self, id: str, *, stop_runs: bool) -> None:
        """Raises Exists if it has active runs, unless these are to be stopped."""
        self._ask("DELETE", _path(id), stopCurrentJobRuns=str(stop_runs).lower())

    def start(self, id: str) -> Json:
        """The request may be repeated at another Marathon while the leader changes, and still starts one run."""
        suffix = "".join(random.choices(string.ascii_letters + string.digits, k=5))
        return self._ask("POST", _path(id, "runs"), idSuffix=suffix)

    def run(self, id: str, run_id: str) -> Json:
        """An active run, or one of the history."""
        return self._ask("GET", _path(id, "runs", run_id), embed="history")

    def stop(self, id: str, run_id: str) -> None:
        self._ask("POST", _path(id, "runs", run_id, "actions", "stop"))

    def log(self, id: str, task: str, file: str, **position: int) -> Json:
        return self.marathon.log(f"job:{id}", task, file, **position)

    def deploy_group(self) -> str | None:
        """The first group of the caller, if it is a `deploy` login."""
        login = self._ask("GET", "/v2/login").get("login") or {}
        return str(login["groups"][0]) if login.get("kind") == "deploy" else None

    def _ask(self, method: str, path: str, body: object = None, **query: object) -> Json:
        try:
            answer: Json = self.marathon.request(method, path, body, query)
        except NotFound as error:
            if not error.what.startswith("Job "):
                self.jobs()  # tells a Marathon without jobs
            elif error.what.endswith("does not exist"):
                raise NotFound(error.what, where=error.where, fix="see: mesosctl job list") from None
            raise
        return answer


def job_id(text: str) -> str:
    """An id as a user may type it: `/shop/dump` is `shop.dump`."""
    return text.strip("/").replace("/", ".")


def read_jobs(files: Sequence[str]) -> list[Json]:
    """The jobs in files or folders of JSON or YAML, or in the output of `job list`. Raises UsageError."""
    from mesosctl.definitions.files import files_in, read

    jobs: dict[str, Json] = {}
    for definition in (each for file in files_in(files) for each in read(file)):
        listed = definition.body.get("jobs")
        for body in listed if isinstance(listed, list) else [definition.body]:
            if not isinstance(body, dict) or not isinstance(body.get("id"), str) or "run" not in body:
                fix = "see docs/jobs.md; for apps, use `mesosctl app apply`"
                raise UsageError("is not a job: it needs `id` and `run`", where=definition.source, fix=fix)
            id = job_id(body["id"])
            if id in jobs:
                raise UsageError(f"defines the job {id} a second time", where=definition.source)
            jobs[id] = {name: value for name, value in body.items() if name not in _SHOWN_ONLY} | {"id": id}
    return list(jobs.values())


def one_off(cmd: str | None, image: str | None, cpus: float, mem: float, group: str | None) -> Json:
    """A job for one run. `group` is that of a `deploy` login, whose containers may not use the host's network."""
    import secrets

    from mesosctl.marathon_model.job import ONE_OFF

    run: Json = {"cpus": cpus, "mem": mem, "disk": 0, **({"cmd": cmd} if cmd else {})}
    if image:
        run |= {"docker": {"image": image}, "networks": [{"mode": "container/bridge"}] if group else []}
    return {"id": job_id(f"{group or ''}/run-{secrets.token_hex(4)}"), "labels": {ONE_OFF: "true"}, "run": run}


def runs_of(job: Json) -> list[Json]:
    """The active, finished and missed runs of a job with `activeRuns` and `history`, the oldest first."""
    history = job["history"]
    runs = [
        *({**run, "finishedAt": None, "tasks": [task["id"] for task in run["tasks"]]} for run in job["activeRuns"]),
        *({**run, "status": "SUCCESS"} for run in history["successfulFinishedRuns"]),
        *({**run, "status": "FAILED"} for run in history["failedFinishedRuns"]),
        *({**run, "status": "MISSED", "createdAt": run["plannedAt"], "tasks": []} for run in history["missedRuns"]),
    ]
    fields = ("id", "status", "createdAt", "plannedAt", "finishedAt", "exitCode", "message", "tasks")
    shown = ({name: run.get(name) for name in fields} | {"count": run.get("count", 1)} for run in runs)
    return sorted(shown, key=lambda run: str(run["createdAt"]))


def runs_by_host(marathon: MarathonClient) -> dict[str, tuple[ActiveRun, ...]]:
    """The runs that have a task, by the host name of its agent. Empty for a Marathon without jobs."""
    try:
        jobs = JobClient(marathon).jobs("activeRuns")
    except NoJobsError:
        return {}
    runs: dict[str, tuple[ActiveRun, ...]] = defaultdict(tuple)
    for run in (run for job in jobs for run in job["activeRuns"] if run["status"] != "INITIAL"):
        runs[run["tasks"][-1]["host"]] += (ActiveRun(run["jobId"], run["id"]),)
    return dict(runs)


def _completed(job: Json, embed: Iterable[str]) -> Json:
    """The API leaves out `activeRuns` if there are none."""
    return {**job, "activeRuns": job.get("activeRuns", [])} if "activeRuns" in embed else job


def _path(*parts: str) -> str:
    return "/".join((_JOBS, *(quote(part, safe="") for part in parts)))
