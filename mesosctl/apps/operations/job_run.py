"""Starts one run of a job in Marathon, and follows the run's output until the run ends.

The job is either already stored in Marathon, or is a temporary job that is created to run a command or an image once.
"""

import math
from collections.abc import Callable
from contextlib import suppress

from msgspec.structs import replace

from mesosctl.apps.definitions.files import Json
from mesosctl.apps.definitions.one_off_jobs import (
    OneOffTask,
    define_job_for_app,
    define_one_off_job,
    list_omitted_volumes,
)
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.job_output import OUTAGE_SECONDS, RunOutput, Write
from mesosctl.apps.inspection.lookup import find_app_or_pod
from mesosctl.apps.operations.base import MarathonOperation, MarathonPlan
from mesosctl.apps.operations.docker_refusal import find_docker_refusal
from mesosctl.clients import specs
from mesosctl.clients.errors import Forbidden, NotFound
from mesosctl.clients.jobs import JobClient
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.shared.marathon_model import App, parse_app
from mesosctl.shared.marathon_model.answers.jobs import RunState, RunStatus
from mesosctl.shared.marathon_model.answers.verdict import Change, Code
from mesosctl.shared.marathon_model.app import AppVersionInfo
from mesosctl.shared.marathon_model.job import ONE_OFF
from mesosctl.support.frozen import frozen

_TIMEOUT_MARGIN_SECONDS = 10
"""How long after `--timeout` Marathon itself stops a temporary job, in case mesosctl was killed."""


@frozen(kw_only=True)
class JobRunPlan(MarathonPlan):
    id: str
    title: str
    """What to call the job in messages: the id of a stored job, or the command or image of a temporary job."""
    temporary: Json | None = None
    """The definition of the temporary job, or None for a stored job."""
    app: str | None = None
    """The id of the app whose settings the temporary job has."""
    omitted_volumes: tuple[str, ...] = ()
    """The paths at which that app has a volume, and the job has none."""


@frozen()
class RunStarted:
    run: RunStatus


@frozen()
class RunRemark:
    """A message from mesosctl about the run, as opposed to the run's own output."""

    job: str
    text: str


@frozen()
class RunStopped:
    """The event that Ctrl-C or the timeout has stopped the run. The operation then raises instead of returning."""

    run: RunStatus


RunEvent = RunStarted | RunRemark | RunStopped


@frozen(kw_only=True)
class RunJob(MarathonOperation[JobRunPlan, RunEvent, RunStatus]):
    """Runs a job once, and returns the run's status.

    `plan` only reads, and `apply` starts the run. A failed run raises no error: its status shows the failure. Ctrl-C
    and the timeout stop the run.
    """

    job: str | OneOffTask
    """The id of a stored job, or the command or image for a temporary job."""
    write: Write
    """The function that receives the run's output. The output is not emitted as events, because it can be too large."""
    wait: bool = True
    timeout: float | None = None
    """The seconds after which the run is stopped."""

    def plan(self, connection: ClusterConnection) -> JobRunPlan:
        jobs = JobClient(connection.marathon)
        if isinstance(self.job, str):
            # The check for Docker expects apps, so the job's `run` section is passed in place of an app's `container`.
            refusal = find_docker_refusal(connection, [{"id": self.job, "container": jobs.job(self.job).run}])
            return JobRunPlan(id=self.job, title=self.job, refusal=refusal)

        task, own_groups = self.job, jobs.deploy_groups()
        app = _fetch_app(connection, task.app) if task.app else None
        if app and own_groups is not None:
            _require_right_to_deploy(connection, app)
        job = define_job_for_app(task, app, own_groups) if app else define_one_off_job(task, own_groups)

        # This raises an error if Marathon would refuse the job.
        jobs.put(job, exists=False, dry_run=True)
        return JobRunPlan(
            id=job["id"],
            title=task.cmd or task.image or "",
            temporary=self._add_time_limit(job),
            app=app.id if app else None,
            omitted_volumes=tuple(list_omitted_volumes(app)) if app else (),
            refusal=find_docker_refusal(connection, [{"id": job["id"], "container": job["run"]}]),
        )

    def apply(self, plan: JobRunPlan, connection: ClusterConnection, emit: Callable[[RunEvent], None]) -> RunStatus:
        jobs = JobClient(connection.marathon)
        if plan.temporary is None:
            return self._start_and_follow(jobs, plan.id, emit)
        try:
            jobs.put(plan.temporary, exists=False)
            return self._start_and_follow(jobs, plan.id, emit)
        finally:
            # If this removal fails, Marathon itself removes the temporary job later.
            with suppress(MesosctlError):
                jobs.destroy(plan.id, stop_runs=True)

    def _add_time_limit(self, job: Json) -> Json:
        """Return a temporary job with a time limit that follows from `timeout`."""
        if self.timeout is None:
            return job
        return job | {"run": job["run"] | {"timeoutSeconds": math.ceil(self.timeout) + _TIMEOUT_MARGIN_SECONDS}}

    def _start_and_follow(self, jobs: JobClient, id: str, emit: Callable[[RunEvent], None]) -> RunStatus:
        output = RunOutput(jobs, id, self.write, lambda text: emit(RunRemark(id, text)))
        run = jobs.start(id)
        try:
            emit(RunStarted(run))
            if not self.wait:
                return run
            run = output.follow(run.id, self.timeout or math.inf)
            if run.completed_at:
                return run
            stopped = _stop_run(jobs, run, output, patience=OUTAGE_SECONDS)
        except KeyboardInterrupt:
            emit(RunStopped(_stop_run(jobs, run, output, patience=math.inf)))
            raise

        # The run may have succeeded at the last moment.
        if stopped.status == RunState.SUCCESS:
            return stopped
        emit(RunStopped(stopped))
        what = f"run {run.id} of {id} has not finished within {self.timeout:g} s"
        what += ", and was stopped" if stopped.completed_at else ", and is still being stopped"
        raise MesosctlError(
            f"{what}: {run.message}" if run.message else what, fix="if it needs longer, raise --timeout"
        )


def _stop_run(jobs: JobClient, run: RunStatus, output: RunOutput, *, patience: float) -> RunStatus:
    """Stop a run, copy its last output for at most `patience` seconds, and return its status."""
    with suppress(NotFound):  # The run may have just ended by itself.
        jobs.stop(run.job_id, run.id)
    return output.follow(run.id, patience)


def _fetch_app(connection: ClusterConnection, name: str) -> App:
    """Return an app's definition. Raises NotFound, and UsageError for a pod."""
    spec = find_app_or_pod(connection, name).spec
    if specs.is_pod(spec):
        raise UsageError(
            f"{spec['id']} is a pod, and --app needs an app",
            fix=f"run the command in one of its containers: mesosctl app exec {spec['id']} -- COMMAND",
        )

    app = parse_app(specs.definition_of(spec))
    # The parser skips the fields that only Marathon may set.
    if spec.get("versionInfo", {}).get("neverRoot"):
        return replace(app, versionInfo=AppVersionInfo(app.version, app.version, neverRoot=True))
    return app


def _require_right_to_deploy(connection: ClusterConnection, app: App) -> None:
    """Raise Forbidden unless the user may deploy a changed version of the app.

    Marathon checks the job's own rights too. But the job lacks some of what may make an app an admin's business.
    """
    # Marathon checks privileges only if a definition changes, so the dry run adds a label.
    changed = {"id": app.id, "labels": {**app.labels, ONE_OFF: "true"}}
    verdict = connection.marathon.verdict(Change(apps=(changed,), partial=True))
    refusals = [refusal for refusal in verdict.refusals if refusal.code == Code.FORBIDDEN] if verdict else []
    if refusals:
        reasons = "; ".join(f"{refusal.field}: {refusal.message}" for refusal in refusals)
        raise Forbidden(
            f"--app needs the right to deploy {app.id}, which this user lacks: {reasons}",
            fix="ask an admin to run the command",
        )
