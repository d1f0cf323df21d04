"""The definitions of jobs, which are tasks that run to completion, on demand or on a cron schedule.

One execution of a job is called a "run". The structs have the fields of the API of Metronome, the job scheduler of
DC/OS. `make_app_form` and `make_job_app` translate a job into an equivalent app, so that the code for apps can also
check and launch a job's task.
"""

from __future__ import annotations

from typing import Any, Literal

import msgspec

from mesosctl.shared.marathon_model.app import (
    App,
    AppVersionInfo,
    DockerParameter,
    EnvSecret,
    Fetch,
    Network,
    SecretSource,
)
from mesosctl.shared.marathon_model.app_parser import parse_app
from mesosctl.shared.marathon_model.own_labels import NEVER_ROOT

ONE_OFF = "MESOSCTL_ONE_OFF"
"""The name of a label. If a job sets it to `true`, Marathon removes the job some time after its last run."""


class JobDocker(msgspec.Struct, frozen=True):
    image: str
    forcePullImage: bool = False
    privileged: bool = False
    parameters: tuple[DockerParameter, ...] = ()


class UcrImage(msgspec.Struct, frozen=True):
    id: str
    kind: Literal["docker", "appc"] = "docker"
    forcePull: bool = False


class Ucr(msgspec.Struct, frozen=True):
    """An image for the Mesos containerizer, which DC/OS calls the Universal Container Runtime (UCR)."""

    image: UcrImage
    privileged: bool = False


class JobVolume(msgspec.Struct, frozen=True):
    containerPath: str
    hostPath: str | None = None
    mode: Literal["RO", "RW"] | None = None
    secret: str | None = None


class JobConstraint(msgspec.Struct, frozen=True):
    attribute: str
    operator: Literal["IS", "EQ", "LIKE", "UNLIKE"]
    value: str | None = None


class JobPlacement(msgspec.Struct, frozen=True):
    constraints: tuple[JobConstraint, ...] = ()


class Restart(msgspec.Struct, frozen=True):
    policy: Literal["NEVER", "ON_FAILURE"] = "NEVER"
    activeDeadlineSeconds: int | None = None
    """A failed task is restarted only within this many seconds after its run was created. None means no limit."""


class JobTask(msgspec.Struct, frozen=True):
    """What a job runs, with which resources and where. This is the field `run` of a job."""

    cpus: float
    mem: float
    disk: float = 0.0
    gpus: int = 0
    cmd: str | None = None
    args: tuple[str, ...] | None = None
    user: str | None = None
    env: dict[str, str | EnvSecret] = {}
    secrets: dict[str, SecretSource] = {}
    artifacts: tuple[Fetch, ...] = ()
    docker: JobDocker | None = None
    ucr: Ucr | None = None
    volumes: tuple[JobVolume, ...] = ()
    networks: tuple[Network, ...] = ()
    placement: JobPlacement = JobPlacement()
    restart: Restart = Restart()
    maxLaunchDelay: int = 3600
    """Seconds that a run waits for an offer before it fails."""
    taskKillGracePeriodSeconds: int | None = None
    timeoutSeconds: int | None = None
    """A run is stopped this many seconds after it was created, whatever state it is in. None means no limit."""


class JobSchedule(msgspec.Struct, frozen=True):
    id: str
    cron: str
    timezone: str = "UTC"
    startingDeadlineSeconds: int = 900
    concurrencyPolicy: Literal["ALLOW", "FORBID"] = "ALLOW"
    enabled: bool = True


class JobSpec(msgspec.Struct, frozen=True):
    """The definition of a job."""

    id: str
    run: JobTask
    description: str = ""
    labels: dict[str, str] = {}
    schedules: tuple[JobSchedule, ...] = ()
    """A job has at most one schedule, although the API uses a list."""

    @property
    def schedule(self) -> JobSchedule | None:
        """The job's schedule, or None if it has no schedule or the schedule is disabled."""
        return next((schedule for schedule in self.schedules if schedule.enabled), None)

    @property
    def is_one_off(self) -> bool:
        """Whether the job was created for a single run, after which Marathon removes it."""
        return self.labels.get(ONE_OFF) == "true" and not self.schedules

    @property
    def forbids_overlap(self) -> bool:
        """Whether the job's schedule starts no run while another run is active."""
        return self.schedule is not None and self.schedule.concurrencyPolicy == "FORBID"


def job_path(id: str) -> str:
    """Return a job's place in the tree of groups: the job `shop.dump` is at `/shop/dump`."""
    return "/" + id.replace(".", "/")


def job_json(value: JobSpec | JobSchedule) -> dict[str, Any]:
    """Return a job or a schedule as JSON for clients, without the fields that are None."""
    shown: dict[str, Any] = _without_nulls(value)
    return shown


def make_job_app(job: JobSpec) -> App:
    """Return the app that is equivalent to a job's task. The job must already have been validated by `admit_job`."""
    app = parse_app(make_app_form(job))
    if NEVER_ROOT in job.labels and app.can_be_kept_from_root:
        return msgspec.structs.replace(app, versionInfo=AppVersionInfo(app.version, app.version, neverRoot=True))
    return app


def make_app_form(job: JobSpec) -> dict[str, Any]:
    """Return the JSON of the app that is equivalent to a job's task."""
    run = _without_nulls(job.run)
    common_fields = "cpus mem disk gpus cmd args user env secrets networks taskKillGracePeriodSeconds"
    form = {name: run[name] for name in common_fields.split() if name in run}
    form |= {"id": job_path(job.id), "labels": job.labels, "fetch": run["artifacts"], "portDefinitions": []}
    form["constraints"] = [
        [constraint.attribute, "IS" if constraint.operator == "EQ" else constraint.operator, constraint.value]
        for constraint in job.run.placement.constraints
    ]

    container = {"type": "MESOS", "volumes": run["volumes"], "portMappings": []}
    if job.run.docker:
        container |= {"type": "DOCKER", "docker": run["docker"]}
    elif ucr := job.run.ucr:
        image = {"image": ucr.image.id, "forcePullImage": ucr.image.forcePull, "privileged": ucr.privileged}
        container[ucr.image.kind] = image

    needs_container = job.run.docker or job.run.ucr or job.run.volumes or job.run.networks
    if needs_container:
        form["container"] = container
    return form


def _without_nulls(value: object) -> Any:
    """Return a value as plain dicts and lists, without the fields that are None at any depth."""
    if isinstance(value, msgspec.Struct):
        value = msgspec.to_builtins(value)
    if isinstance(value, dict):
        return {name: _without_nulls(item) for name, item in value.items() if item is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list | tuple) else value
