"""The operations that create, update and destroy jobs in Marathon.

`ApplyJobs` implements `mesosctl job apply`, and also handles the jobs in the files given to `app apply`. It first asks
Marathon for a dry run, whose result is a `Verdict`. The verdict's `refusals` always stop the command. Its `mistakes`
are settings that are probably wrong, and stop the command unless the user passes `--accept CODE`.
"""

import copy
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from typing import Any, Literal

import msgspec

from mesosctl.apps.definitions.places import resolve_pointer
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations import admission
from mesosctl.apps.operations.base import MarathonOperation, MarathonPlan
from mesosctl.apps.operations.docker_refusal import find_docker_refusal
from mesosctl.errors import RefusedError
from mesosctl.shared.marathon_model.answers.jobs import JobStatus
from mesosctl.shared.marathon_model.answers.verdict import Change, Code, Finding, Verdict
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural
lazy from mesosctl.apps.definitions.files import Definition, Json, file_warnings
lazy from mesosctl.apps.inspection.diff import make_masked_diff
lazy from mesosctl.clients.jobs import JobClient


@frozen(kw_only=True)
class JobChange:
    """What `job apply` does with one job."""

    definition: Definition
    kind: Literal["create", "update", "none"]
    diff: Sequence[str] = ()

    @property
    def id(self) -> str:
        return self.definition.id


@frozen(kw_only=True)
class JobsPlan(MarathonPlan):
    verdict: Verdict
    accepted: Collection[str] = ()
    changes: tuple[JobChange, ...] = ()
    warnings: tuple[str, ...] = ()
    """Warnings about the text of the files."""


@frozen(kw_only=True)
class JobApplied:
    """The event that a job has been stored, or was found unchanged."""

    change: JobChange
    next_run_at: str | None = None


@frozen(kw_only=True)
class ApplyJobs(MarathonOperation[JobsPlan, JobApplied, Sequence[JobChange]]):
    """Creates or updates jobs. Nothing is stored unless Marathon accepts all the definitions."""

    definitions: Sequence[Definition]
    """The definitions of the jobs, read from the user's files."""
    accepted: Collection[str] = ()
    """The codes that the user has given to `--accept`."""
    command: str = "job apply"
    """The command that the user has typed. An error message suggests repeating it with `--accept`."""

    def plan(self, connection: ClusterConnection) -> JobsPlan:
        """Have Marathon check the definitions, and compare them with the stored jobs."""
        jobs = JobClient(connection.marathon)
        # "schedules" asks Marathon to embed each job's schedules in the response.
        stored = {job.id: job for job in jobs.jobs("schedules")}

        replaced = (extract_definition(stored[job.id]) for job in self.definitions if job.id in stored)
        admission.refuse_doubts(self.definitions, replaced, self.accepted, command=self.command)

        definitions = self.definitions
        verdict = _fetch_verdict(connection, definitions)
        unknown = [finding for finding in verdict.refusals if finding.code == Code.UNKNOWN_FIELD]
        if unknown and Code.UNKNOWN_FIELD in self.accepted:
            # Marathon ignores an app's unknown field, but refuses a job's.
            definitions = [_drop_fields(job, unknown) for job in definitions]
            verdict = admission.add_mistakes(_fetch_verdict(connection, definitions), unknown)
        valid = () if verdict.refusals else definitions
        changes = tuple(_compare_job(jobs, job, stored.get(job.id)) for job in valid)

        sources = {job.id: job for job in self.definitions}
        refusal = admission.make_refusal_error(verdict, self.accepted, sources, command=self.command)
        # The check for Docker expects apps, so each job's `run` section is passed in place of an app's `container`.
        as_apps = ({"id": job.id, "container": job.body["run"]} for job in self.definitions)
        return JobsPlan(
            pending=any(change.kind != "none" for change in changes),
            refusal=refusal or find_docker_refusal(connection, as_apps),
            verdict=verdict,
            accepted=self.accepted,
            changes=changes,
            warnings=file_warnings(self.definitions),
        )

    def apply(
        self, plan: JobsPlan, connection: ClusterConnection, emit: Callable[[JobApplied], None]
    ) -> Sequence[JobChange]:
        jobs = JobClient(connection.marathon)
        for change in plan.changes:
            if change.kind == "none":
                emit(JobApplied(change=change))
            else:
                job = jobs.put(change.definition.body, exists=change.kind == "update")
                emit(JobApplied(change=change, next_run_at=job.next_run_at))
        return plan.changes


@frozen(kw_only=True)
class JobRemoval:
    id: str
    active_runs: int


@frozen(kw_only=True)
class JobRemovalPlan(MarathonPlan):
    removals: tuple[JobRemoval, ...]


@frozen(kw_only=True)
class DestroyJobs(MarathonOperation[JobRemovalPlan, JobRemoval, Sequence[JobRemoval]]):
    """Deletes jobs. A job that is running is refused, unless `stop_runs` is set."""

    ids: Sequence[str]
    stop_runs: bool = False

    def plan(self, connection: ClusterConnection) -> JobRemovalPlan:
        jobs, ids = JobClient(connection.marathon), dict.fromkeys(self.ids)
        removals = tuple(JobRemoval(id=id, active_runs=len(jobs.job(id, "activeRuns").active_runs)) for id in ids)
        for removal in removals:
            if removal.active_runs and not self.stop_runs:
                what = f"{removal.id} has {plural(removal.active_runs, 'active run')}"
                raise RefusedError(what, fix="wait, or add --force to stop the job")
        return JobRemovalPlan(removals=removals, question=f"Destroy {', '.join(ids)}?")

    def apply(
        self, plan: JobRemovalPlan, connection: ClusterConnection, emit: Callable[[JobRemoval], None]
    ) -> Sequence[JobRemoval]:
        for removal in plan.removals:
            JobClient(connection.marathon).destroy(removal.id, stop_runs=self.stop_runs)
            emit(removal)
        return plan.removals


def _fetch_verdict(connection: ClusterConnection, jobs: Sequence[Definition]) -> Verdict:
    return admission.fetch_verdict(connection, Change(jobs=tuple(job.body for job in jobs)))


def _drop_fields(job: Definition, findings: Sequence[Finding]) -> Definition:
    """Return a job without those of its fields that the findings are about."""
    body = copy.deepcopy(job.body)
    for finding in findings:
        if finding.id == job.id and (steps := next(resolve_pointer(body, finding.field), None)):
            owner: Any = body
            for step in steps[:-1]:
                owner = owner[step]
            del owner[steps[-1]]
    return replace(job, body=body)


def _compare_job(jobs: JobClient, definition: Definition, stored: JobStatus | None) -> JobChange:
    """Return whether a job is created, updated or unchanged, with the diff of an update.

    The stored job has Marathon's default values filled in. To make the new definition comparable, a dry run has
    Marathon fill in the same defaults, without storing anything.
    """
    after = extract_definition(jobs.put(definition.body, exists=stored is not None, dry_run=True))
    if stored is None:
        return JobChange(definition=definition, kind="create")
    before = extract_definition(stored)
    if before == after:
        return JobChange(definition=definition, kind="none")
    return JobChange(definition=definition, kind="update", diff=make_masked_diff(definition.id, before, after))


def extract_definition(job: JobStatus) -> Json:
    """Return a job's definition as JSON, without its runs and the times of its next runs."""
    without_runs = msgspec.structs.replace(job, active_runs=(), history=None, history_summary=None)
    definition: Json = msgspec.json.decode(msgspec.json.encode(without_runs))
    for schedule in definition.setdefault("schedules", []):
        del schedule["nextRunAt"]
    return definition
