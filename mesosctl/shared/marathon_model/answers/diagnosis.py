"""The status of an app or a pod and its cause, as in `/v2/diagnoses` and `?embed=diagnosis` (docs/health.md)."""

from __future__ import annotations

from enum import StrEnum

import msgspec

from mesosctl.shared.marathon_model.answers.serving import AppUrl


class AppStatus(StrEnum):
    RUNNING = "running"
    STARTING = "starting"
    DEPLOYING = "deploying"
    SUSPENDED = "suspended"
    FAILING = "failing"
    WAITING = "waiting"
    UNHEALTHY = "unhealthy"
    UNSERVED = "unserved"
    """It runs, but the ingress does not serve a URL that its labels ask for, or nothing listens behind its VIP."""


TROUBLED = (AppStatus.FAILING, AppStatus.WAITING, AppStatus.UNHEALTHY, AppStatus.UNSERVED)
"""The statuses that have a cause."""


class WaitsFor(StrEnum):
    """What holds up an app's deployment."""

    OTHER_APPS = "other-apps"
    CRASHES = "crashes"
    PLACEMENT = "placement"
    LAUNCH = "launch"
    HEALTH_CHECK = "health-check"
    READINESS_CHECK = "readiness-check"
    SHUTDOWN = "shutdown"


class SymptomKind(StrEnum):
    CRASHES = "crashes"
    HEALTH_CHECK = "health-check"
    PLACEMENT = "placement"
    NOT_SERVED = "not-served"


class InstanceCounts(msgspec.Struct, frozen=True):
    """`running` and `healthy` count the present configuration only."""

    desired: int = 0
    running: int = 0
    healthy: int | None = None
    """None without health checks."""
    old: int = 0

    @property
    def running_or_old(self) -> int:
        return self.running + self.old


class FailingInstances(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    instances: int = 1
    crashes: int = 0
    seconds: int = 0
    """Since the first of these crashes."""
    next_start_seconds: int | None = None
    """None if no instance waits for its backoff."""
    exit_status: int | None = None
    """This and the following describe the last crash."""
    error: str = ""
    """The agent's message."""
    at: str = ""
    task_id: str = ""
    host: str = ""
    agent_id: str = ""
    instance: str = ""
    """For `/v2/logs`, like `container`."""
    container: str | None = None
    out_of_memory: bool = False
    ending: str = ""
    """How it ended, for people: `exit status 1`, `out of memory (mem: 32)`, or else the agent's message."""
    in_a_row: int = 0
    """The most crashes of a single instance; 0 from releases that did not count them."""
    current: bool = True
    """Whether the present configuration crashes, and not only an old one."""
    reason: str = ""
    """For people, without the time of the next start: `crashed 3 times in 8 s, out of memory (mem: 32)`."""


class ConstraintMatch(msgspec.Struct, frozen=True):
    constraint: tuple[str, ...]
    agents: int
    """How many of the agents that made an offer meet it."""


class Shortage(msgspec.Struct, frozen=True, rename="camel"):
    resource: str
    needed: float
    largest_offer: float


class WaitingInstances(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    instances: int = 0
    seconds: int = 0
    agents: int = 0
    """Agents whose last offer was declined."""
    hosts: tuple[str, ...] = ()
    """The agents that instances are bound to: by a volume, or by a task that is unreachable."""
    constraints: tuple[ConstraintMatch, ...] = ()
    shortages: tuple[Shortage, ...] = ()


class UnhealthyInstances(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    instances: int = 0
    hosts: tuple[str, ...] = ()
    error: str = ""
    """The last error of the check that fails for `task_id`."""
    task_id: str = ""


class DeploymentProgress(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The app's part in a deployment."""

    id: str = ""
    version: str = ""
    previous_version: str | None = None
    seconds: int = 0
    new: int = 0
    """Launched instances of the present configuration."""
    ready: int = 0
    """Those of them that run, and have passed their health and readiness checks."""
    old: int = 0
    old_healthy: int = 0
    """Old instances that run, and are not known to be unhealthy."""
    waits_for: str = ""
    """A `WaitsFor`."""
    health_error: str = ""
    """The last error of the health check that it waits for."""
    stuck: bool = False
    """Whether `release_failure` finds one, with its default patience."""
    reason: str = ""
    """`waits_for`, for people."""
    message: str = ""
    """The numbers and the reason."""


class Symptom(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """A sign that the present configuration does not work. `release_failure` says when it becomes a failure."""

    kind: str
    """A `SymptomKind`."""
    reason: str
    """For people."""
    seconds: float = 0.0
    """How long it has lasted."""
    start_seconds: float = 0.0
    """How long an instance may take to start: a check's delay, or its grace period unless that is the default."""
    interval_seconds: float = 0.0
    """How long it may then take until somebody looks."""
    crashes: int = 0
    """The most in a row of a single instance."""
    at: str = ""
    """The time of the last crash, in Marathon's format, which sorts as text."""
    task_id: str = ""
    """The task whose output may explain it, with its agent."""
    host: str = ""
    agent_id: str = ""
    fix: str = ""


class ReplacedTask(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A task on an unreachable agent that the app no longer counts, and that may still be running."""

    id: str
    """For a pod, the id of the instance."""
    host: str = ""
    agent_id: str = ""
    unreachable_since: str = ""
    given_up: bool = False
    """Whether it gets no more requests, and will be killed if its agent returns."""


class Diagnosis(msgspec.Struct, frozen=True, omit_defaults=True):
    """Of several troubles, the first in `TROUBLED` gives the status. The details of the others are there as well."""

    id: str
    kind: str
    """`app` or `pod`."""
    status: str
    """An `AppStatus`."""
    instances: InstanceCounts
    cause: str = ""
    """For programs; empty unless the status is one of `TROUBLED`."""
    message: str = ""
    """The cause, for people. Tasks write parts of it."""
    failing: FailingInstances | None = None
    waiting: WaitingInstances | None = None
    unhealthy: UnhealthyInstances | None = None
    deploying: DeploymentProgress | None = None
    symptoms: tuple[Symptom, ...] | None = None
    """None from releases before 0.4, whose clients must observe them."""
    urls: tuple[AppUrl, ...] = ()
    """Without an ingress, only those that labels ask for. Empty from releases before 0.4."""
    absent_hosts: tuple[str, ...] = msgspec.field(name="absentHosts", default=())
    """Agents that have not come back since the masters' failover. The state of their tasks is only the last known."""
    replaced: tuple[ReplacedTask, ...] = ()
    """Empty from releases before 0.7."""

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts that the cause concerns."""
        if self.status == AppStatus.FAILING and self.failing:
            return (self.failing.host,)
        if self.status == AppStatus.WAITING:
            return self.waiting.hosts if self.waiting else self.absent_hosts
        if self.status == AppStatus.UNHEALTHY and self.unhealthy:
            return self.unhealthy.hosts
        if self.status == AppStatus.UNSERVED:
            return next((url.hosts for url in self.urls if url.required and url.reason == self.cause), ())
        return ()


class DiagnosesAnswer(msgspec.Struct, frozen=True, rename="camel"):
    """`/v2/diagnoses`."""

    diagnoses: tuple[Diagnosis, ...]
    master_connected: bool = True
