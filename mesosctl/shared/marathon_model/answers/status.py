"""The structs in which Marathon reports the runtime state of apps and pods: their tasks, checks and warnings.

The `mesosctl` commands decode Marathon's responses into these structs. The original Marathon sends the same fields,
except for diagnoses and `AppOverview`, which only mesosctl's own Marathon has.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis


class _Answer(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    pass


class HealthCheckResult(_Answer, frozen=True, kw_only=True):
    alive: bool = False
    consecutive_failures: int = 0
    last_failure_cause: str | None = None


class ReadinessCheckResult(_Answer, frozen=True, kw_only=True):
    name: str = ""
    task_id: str = ""
    ready: bool = False


class LocalVolume(_Answer, frozen=True, kw_only=True):
    persistence_id: str = ""
    container_path: str = ""


class AppTask(_Answer, frozen=True, kw_only=True):
    """A task of an app, or the reservation of an instance that has no task.

    A reservation can be recognized by having volumes but no `staged_at`.
    """

    id: str
    app_id: str = ""
    state: str = ""
    host: str = ""
    agent_id: str = msgspec.field(default="", name="slaveId")
    ports: tuple[int, ...] = ()
    version: str = ""
    staged_at: str | None = None
    started_at: str | None = None
    health_check_results: tuple[HealthCheckResult | None, ...] = ()
    local_volumes: tuple[LocalVolume, ...] = ()


class LastTaskFailure(_Answer, frozen=True, kw_only=True):
    task_id: str = ""
    state: str = ""
    message: str | None = None
    host: str | None = None
    agent_id: str | None = msgspec.field(default=None, name="slaveId")
    timestamp: str = ""
    version: str = ""


class DeploymentRef(_Answer, frozen=True, kw_only=True):
    id: str


class VersionTimes(_Answer, frozen=True, kw_only=True):
    last_config_change_at: str = ""
    last_scaling_at: str = ""


class AppAnswer(_Answer, frozen=True, kw_only=True):
    """An app as `/v2/apps` returns it, with the fields that `?embed=` adds.

    Most fields of the app's definition are left out, because they are not needed to explain the app's state.
    """

    id: str
    instances: int = 1
    version: str = ""
    version_info: VersionTimes | None = None
    health_checks: tuple[dict[str, object], ...] = ()
    tasks: tuple[AppTask, ...] = ()
    deployments: tuple[DeploymentRef, ...] = ()
    readiness_check_results: tuple[ReadinessCheckResult, ...] = ()
    last_task_failure: LastTaskFailure | None = None
    diagnosis: Diagnosis | None = None


class ContainerCondition(_Answer, frozen=True, kw_only=True):
    name: str = ""
    value: str = ""


class ContainerEndpoint(_Answer, frozen=True, kw_only=True):
    name: str = ""
    allocated_host_port: int | None = None


class ContainerState(_Answer, frozen=True, kw_only=True):
    name: str = ""
    status: str = ""
    """The state of the container's task, such as `TASK_RUNNING`."""
    task_id: str = msgspec.field(default="", name="containerId")
    conditions: tuple[ContainerCondition, ...] = ()
    endpoints: tuple[ContainerEndpoint, ...] = ()


class PodInstanceState(_Answer, frozen=True, kw_only=True):
    id: str
    status: str = ""
    status_since: str = ""
    agent_hostname: str = ""
    agent_id: str = ""
    spec_reference: str = ""
    """A path that ends with the version of the pod that this instance runs."""
    containers: tuple[ContainerState, ...] = ()


class PodTermination(_Answer, frozen=True, kw_only=True):
    instance_id: str = msgspec.field(default="", name="instanceID")
    terminated_at: str = ""
    message: str = ""


class PodAnswer(_Answer, frozen=True, kw_only=True):
    """The response of `/v2/pods/ID::status`."""

    id: str
    spec: dict[str, object]
    status: str = ""
    instances: tuple[PodInstanceState, ...] = ()
    termination_history: tuple[PodTermination, ...] = ()
    diagnosis: Diagnosis | None = None


class WarningCode(StrEnum):
    INGRESS_LABEL = "ingress-label"
    """A `HAPROXY_` label has no effect."""
    NO_CERTIFICATE = "no-certificate"
    ORDER_FAILED = "order-failed"
    """An ingress host could not get or renew a certificate from the ACME server."""
    TASKS_UNREACHABLE = "tasks-unreachable"
    """An ingress host reaches only some of the tasks."""
    REQUESTS_FAILING = "requests-failing"
    """Most requests through an ingress host got a server error in the last minute."""
    LOOPBACK_ONLY = "loopback-only"
    """A task listens only at a loopback address, so nothing but the ingress on its own host reaches it."""
    STALE_BALANCER = "stale-balancer"
    """The ingress or a VIP on a live host routes only to tasks that have been replaced."""
    PORT_UNANSWERED = "port-unanswered"
    """The startup check went on without knowing whether the new instances listen."""
    PORT_UNOPENED = "port-unopened"
    """An instance that a drain has added does not listen, and the drain's deployment was overridden."""
    CHECK_REDIRECTED = "check-redirected"
    """A health check passes with a redirect, so it may never reach the app's own code."""
    NAME = "name"
    """A DNS name or a VIP is not served."""
    OLD_SECRET = "old-secret"
    SECRET_ROLLED_BACK = "secret-rolled-back"
    GRACE_EXCEEDED = "grace-exceeded"
    """Since the last change, a task had to be killed because it did not stop in time."""
    CACHED_IMAGE = "cached-image"
    """An instance with a tag such as `latest` runs a cached image, because the wanted image could not be pulled."""
    WITHDRAWN_BUILD = "withdrawn-build"
    """After a rollback, an instance does not run the build of the restored version."""
    UNCOVERED_VOLUME = "uncovered-volume"
    """An app has no volume at a path that its Docker image declares as a `VOLUME`."""


class AppWarning(_Answer, frozen=True, kw_only=True):
    code: str
    """A `WarningCode`."""
    message: str
    fix: str = ""


class InstanceVolume(_Answer, frozen=True, kw_only=True):
    id: str
    path: str
    size: float
    """In MB."""
    host: str
    in_use: bool


class InstanceUse(_Answer, frozen=True, kw_only=True):
    """The resources that an instance uses right now. A field is None if the agent does not measure it."""

    cpus: float | None = None
    mem_bytes: int | None = None
    disk_bytes: int | None = None


class AppOverview(_Answer, frozen=True, kw_only=True):
    """The response of `/v2/overview?id=`: how to reach an app or a pod, which volumes it has, and what is wrong."""

    diagnosis: Diagnosis
    """The app's status and its URLs. A URL that is not served is reported only here, and not again in `warnings`."""
    names: tuple[str, ...] = ()
    """The app's full DNS names. It is empty unless the cluster has service discovery."""
    vips: tuple[str, ...] = ()
    """The app's virtual IPs, each as `name:port`."""
    volumes: tuple[InstanceVolume, ...] = ()
    warnings: tuple[AppWarning, ...] = ()
    earlier_builds: tuple[str, ...] = ()
    """The versions that had the present definition, but ran another image under its tag, the newest first."""
    differing_builds: tuple[str, ...] = ()
    """All recent versions whose image differs from what runs now, including those that were rolled back."""
