"""Jobs as users define them: in files, or by a command or an image on the command line."""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Iterator
from dataclasses import replace

from mesosctl.definitions.files import Definition, Json
from mesosctl.errors import UsageError
from mesosctl.shared.marathon_model.job import ONE_OFF

_SHOWN_ONLY = ("activeRuns", "history", "historySummary")


def job_id(text: str) -> str:
    """An id as a user may type it: `/shop/dump` is `shop.dump`."""
    return text.strip("/").replace("/", ".")


def split_jobs(definitions: Iterable[Definition]) -> tuple[list[Definition], list[Definition]]:
    """The apps, pods and groups among what `read` gave, and the result of `as_jobs` for the rest."""
    definitions = list(definitions)
    others = [definition for definition in definitions if not definition.is_job]
    return others, as_jobs(definition for definition in definitions if definition.is_job)


def as_jobs(definitions: Iterable[Definition]) -> list[Definition]:
    """Single jobs with dotted ids and without read-only fields, also from the output of `job list`.

    Raises UsageError.
    """
    jobs: dict[str, Definition] = {}
    for job in (job for definition in definitions for job in _jobs_in(definition)):
        if job.id in jobs:
            raise UsageError(f"defines the job {job.id} a second time", where=job.source)
        jobs[job.id] = job
    return list(jobs.values())


def one_off(*, cmd: str | None, image: str | None, cpus: float, mem: float, group: str | None) -> Json:
    """A job for one run. `group` is that of a `deploy` login, whose containers may not use the host's network."""
    run: Json = {"cpus": cpus, "mem": mem, "disk": 0}
    if cmd:
        run["cmd"] = cmd
    if image:
        run |= {"docker": {"image": image}, "networks": [{"mode": "container/bridge"}] if group else []}
    return {"id": job_id(f"{group or ''}/run-{secrets.token_hex(4)}"), "labels": {ONE_OFF: "true"}, "run": run}


def _jobs_in(definition: Definition) -> Iterator[Definition]:
    listed = definition.body.get("jobs")
    for body in listed if isinstance(listed, list) else [definition.body]:
        if not isinstance(body, dict) or not isinstance(body.get("id"), str) or "run" not in body:
            fix = "see docs/jobs.md; for apps, use `mesosctl app apply`"
            raise UsageError("is not a job: it needs `id` and `run`", where=definition.source, fix=fix)
        writable = {name: value for name, value in body.items() if name not in _SHOWN_ONLY}
        yield replace(definition, body=writable | {"id": job_id(body["id"])})
