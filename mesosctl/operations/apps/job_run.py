"""Starts one run of a job in Marathon, and follows the run's output until the run ends.

The job is either already stored in Marathon, or is a temporary job that is created to run a command or an image once.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from mesosctl.clients.errors import NotFound
from mesosctl.clients.jobs import JobClient
from mesosctl.definitions.jobs import define_one_off_job
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.job_output import RunOutput, Write
from mesosctl.operations.apps.base import MarathonOperation, MarathonPlan
from mesosctl.shared.marathon_model.answers.jobs import RunStatus
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class OneOffTask:
    """A command or an image to run once, without a stored job."""

    cmd: str | None
    image: str | None
    cpus: float
    mem: float


@frozen(kw_only=True)
class JobRunPlan(MarathonPlan):
    id: str
    title: str
    """What to call the job in messages: the id of a stored job, or the command or image of a temporary job."""
    temporary: dict[str, Any] | None = None
    """The definition of the temporary job, or None for a stored job."""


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
    """The event that Ctrl-C has stopped the run. The operation then raises KeyboardInterrupt instead of returning."""

    run: RunStatus


RunEvent = RunStarted | RunRemark | RunStopped


@frozen(kw_only=True)
class RunJob(MarathonOperation[JobRunPlan, RunEvent, RunStatus]):
    """Runs a job once, and returns the run's status.

    `plan` only reads, and `apply` starts the run. A failed run raises no error: its status shows the failure. Ctrl-C
    stops the run.
    """

    job: str | OneOffTask
    """The id of a stored job, or the command or image for a temporary job."""
    write: Write
    """The function that receives the run's output. The output is not emitted as events, because it can be too large."""
    wait: bool = True

    def plan(self, connection: ClusterConnection) -> JobRunPlan:
        jobs = JobClient(connection.marathon)
        if isinstance(self.job, str):
            # Refuse a job with a Docker image if this is a `mesosctl dev` cluster without Docker. The check expects app
            # definitions, so the job's `run` section is passed in place of an app's `container`.
            connection.refuse_images_without_docker([{"id": self.job, "container": jobs.job(self.job).run}])
            return JobRunPlan(id=self.job, title=self.job)

        # Some users may deploy only to certain groups of apps. For such a user, `deploy_group()` returns a permitted
        # group in which to create the job.
        task = self.job
        job = define_one_off_job(
            cmd=task.cmd, image=task.image, cpus=task.cpus, mem=task.mem, group=jobs.deploy_group()
        )
        connection.refuse_images_without_docker([{"id": job["id"], "container": job["run"]}])
        # A dry run, which raises an error if Marathon would refuse the job.
        jobs.preview_put(job, exists=False)
        return JobRunPlan(id=job["id"], title=task.cmd or task.image or "", temporary=job)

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

    def _start_and_follow(self, jobs: JobClient, id: str, emit: Callable[[RunEvent], None]) -> RunStatus:
        output = RunOutput(jobs, id, self.write, lambda text: emit(RunRemark(id, text)))
        run = jobs.start(id)
        try:
            emit(RunStarted(run))
            return output.follow(run.id) if self.wait else run
        except KeyboardInterrupt:
            # The run may have just ended by itself.
            with suppress(NotFound):
                jobs.stop(id, run.id)
            emit(RunStopped(output.follow(run.id)))
            raise
