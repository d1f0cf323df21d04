"""Builds the definitions of jobs, from the user's files.

Job ids use dots, as in `shop.dump`, whereas app ids use slashes. `files.read` reads the files, and this module picks
out the jobs and normalizes them.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from mesosctl.apps.definitions.files import Definition
from mesosctl.apps.definitions.job_from_app import is_written_like_app, suggest_job
from mesosctl.apps.definitions.places import find_node
from mesosctl.errors import UsageError

_READ_ONLY_FIELDS = ("activeRuns", "history", "historySummary")
"""The read-only fields that the API adds when it returns a job."""


def job_id(text: str) -> str:
    """Return the dotted form of an id that a user has typed: `/shop/dump` becomes `shop.dump`."""
    return text.strip("/").replace("/", ".")


def split_jobs(definitions: Iterable[Definition]) -> tuple[list[Definition], list[Definition]]:
    """Separate the jobs from the other definitions, and return `(others, jobs)`.

    The jobs are normalized by `as_jobs`.
    """
    definitions = list(definitions)
    others = [definition for definition in definitions if not definition.is_job]
    return others, as_jobs(definition for definition in definitions if definition.is_job)


def as_jobs(definitions: Iterable[Definition]) -> list[Definition]:
    """Return one definition for each job, with a dotted id and without read-only fields.

    The output of `job list` is split into its jobs. Raises UsageError if something is not a job, or if an id occurs
    twice.
    """
    jobs: dict[str, Definition] = {}
    for definition in definitions:
        for job in _extract_jobs(definition):
            if job.id in jobs:
                raise UsageError(f"defines the job {job.id} a second time", where=job.source)
            jobs[job.id] = job
    return list(jobs.values())


def _extract_jobs(definition: Definition) -> Iterator[Definition]:
    """Yield the job in a definition, with a dotted id and without read-only fields.

    If the definition is the output of `job list`, yield each job in it.
    """
    listed = definition.body.get("jobs")
    bodies = listed if isinstance(listed, list) else [definition.body]
    for index, body in enumerate(bodies):
        if isinstance(body, dict) and "run" not in body and is_written_like_app(body):
            raise UsageError(
                "is written like an app, and not like a job", where=definition.source, fix=suggest_job(body)
            )
        if not isinstance(body, dict) or not isinstance(body.get("id"), str) or "run" not in body:
            fix = "see: mesosctl example job"
            raise UsageError("is not a job: it needs `id` and `run`", where=definition.source, fix=fix)
        writable = {name: value for name, value in body.items() if name not in _READ_ONLY_FIELDS}
        node = find_node(definition.node, "jobs", index) or definition.node
        yield replace(definition, body=writable | {"id": job_id(body["id"])}, node=node)
