"""The structs of a diagnosis: Marathon's report of how an app or a pod is doing, and why.

Marathon sends a `Diagnosis` from `/v2/diagnoses` and for `?embed=diagnosis`. The other structs are parts of a
`Diagnosis`. docs/health.md describes them for users.

The "present configuration" is the app's latest definition, and "old" instances still run an earlier definition.
Versions such as 0.4 are releases of mesosctl, which includes its own Marathon.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from mesosctl.shared.marathon_model.answers.serving import AppUrl


class AppStatus(StrEnum):
    """The overall state of an app or a pod."""

    RUNNING = "running"
    STARTING = "starting"
    DEPLOYING = "deploying"
    SUSPENDED = "suspended"
    FAILING = "failing"
    WAITING = "waiting"
    UNHEALTHY = "unhealthy"
    UNSERVED = "unserved"
    """The app runs, but is not reachable at an address that its labels ask for.

    Either the ingress (the cluster's load balancer) does not serve one of the app's URLs, or nothing listens behind one
    of the app's virtual IPs.
    """


PROBLEM_STATUSES = (AppStatus.FAILING, AppStatus.WAITING, AppStatus.UNHEALTHY, AppStatus.UNSERVED)
"""The statuses that mean a problem. A diagnosis with such a status also reports the cause."""


class WaitsFor(StrEnum):
    """What holds up an app's deployment."""

    OTHER_APPS = "other-apps"
    CRASHES = "crashes"
    PLACEMENT = "placement"
    LAUNCH = "launch"
    HEALTH_CHECK = "health-check"
    READINESS_CHECK = "readiness-check"
    PORT = "port"
    """A new instance has yet to open a port on which the old instances listen."""
    STABLE = "stable"
    """No new instance has stayed ready for long enough yet."""
    SHUTDOWN = "shutdown"


class SymptomKind(StrEnum):
    CRASHES = "crashes"
    HEALTH_CHECK = "health-check"
    PLACEMENT = "placement"
    NOT_SERVED = "not-served"
    PORT = "port"
    READINESS_CHECK = "readiness-check"
    TIMEOUT = "timeout"


class ReleaseState(StrEnum):
    DEPLOYING = "deploying"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    """The release has failed and stays in place. It can still succeed if the cause goes away."""
    STOPPED = "stopped"
    """Its deployment was cancelled without a rollback."""
    ROLLING_BACK = "rolling-back"
    ROLLED_BACK = "rolled-back"


class InstanceCounts(msgspec.Struct, frozen=True):
    """The numbers of an app's instances. `running` and `healthy` do not include old instances."""

    desired: int = 0
    running: int = 0
    healthy: int | None = None
    """None if the app has no health checks."""
    old: int = 0

    @property
    def running_or_old(self) -> int:
        return self.running + self.old


class FailingInstances(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The details of an app whose instances keep crashing."""

    instances: int = 1
    crashes: int = 0
    seconds: int = 0
    """The time since the first of these crashes."""
    next_start_seconds: int | None = None
    """The time until the next start, or None if no instance is waiting for its backoff delay."""
    exit_status: int | None = None
    """The exit status of the last crash. The following fields, up to and including `ending`, also describe that
    crash.
    """
    error: str = ""
    """The agent's message."""
    at: str = ""
    task_id: str = ""
    host: str = ""
    agent_id: str = ""
    instance: str = ""
    """Together with `container`, this selects the crashed task's output in `/v2/logs`."""
    container: str | None = None
    out_of_memory: bool = False
    ending: str = ""
    """How the task ended, as text for users.

    Examples are `exit status 1` and `out of memory (mem: 32)`. For other causes, it is the agent's message.
    """
    in_a_row: int = 0
    """The highest number of consecutive crashes of one instance."""
    current: bool = True
    """Whether instances of the present configuration crash, and not only old instances."""
    reason: str = ""
    """A summary for users, without the time of the next start: `crashed 3 times in 8 s, out of memory (mem: 32)`."""


class ConstraintMatch(msgspec.Struct, frozen=True):
    constraint: tuple[str, ...]
    agents: int
    """How many of the agents that made an offer meet the constraint."""


class Shortage(msgspec.Struct, frozen=True, rename="camel"):
    """A resource that is too scarce: an instance needs more of it than any agent has offered."""

    resource: str
    needed: float
    largest_offer: float


class WaitingInstances(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The details of an app whose instances cannot be placed on any agent."""

    instances: int = 0
    seconds: int = 0
    agents: int = 0
    """The number of agents whose last offer was declined."""
    hosts: tuple[str, ...] = ()
    """The agents that the instances are tied to, because their volumes or their unreachable tasks are there."""
    constraints: tuple[ConstraintMatch, ...] = ()
    shortages: tuple[Shortage, ...] = ()


class UnhealthyInstances(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The details of an app whose instances fail their health checks."""

    instances: int = 0
    hosts: tuple[str, ...] = ()
    error: str = ""
    """The last error of the failing health check, on the task `task_id`."""
    task_id: str = ""


class DeploymentProgress(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """How far a deployment has got with one app."""

    id: str = ""
    version: str = ""
    previous_version: str | None = None
    seconds: int = 0
    new: int = 0
    """The number of launched instances of the present configuration."""
    ready: int = 0
    """The number of new instances that run and have passed their health and readiness checks."""
    starting: tuple[str, ...] = ()
    """The ids of the new tasks, or instances of a pod, that run but have yet to pass the startup check."""
    old: int = 0
    old_healthy: int = 0
    """The number of old instances that run and are not known to be unhealthy."""
    waits_for: str = ""
    """A `WaitsFor`."""
    health_error: str = ""
    """The last error of the health check that the deployment waits for."""
    stuck: bool = False
    """Whether the deployment counts as failed, by the default limits of `find_release_failure` in release.py."""
    reason: str = ""
    """`waits_for`, as text for users."""
    message: str = ""
    """The instance counts and the reason, as text for users."""
    cancel_version: str = ""
    """The version that `app cancel` restores, with `cancel_instances`. Empty for a new app."""
    cancel_instances: int = 0


class Symptom(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, rename="camel"):
    """A sign that an app's present configuration does not work.

    `find_release_failure` in release.py decides when a symptom has lasted long enough to count as a failure.
    """

    kind: str
    """A `SymptomKind`."""
    reason: str
    """A description for users."""
    seconds: float = 0.0
    """How long the symptom has lasted."""
    start_seconds: float = 0.0
    """How long an instance may take to start.

    For a failing health check, this is at least the longer of the check's delay and its grace period.
    """
    interval_seconds: float = 0.0
    """The time between two checks. After an instance has started, it can take this long until a check notices."""
    crashes: int = 0
    """The highest number of consecutive crashes of one instance."""
    at: str = ""
    """The time of the last crash, in Marathon's format, which sorts as text."""
    never_started: bool = False
    """Whether the last crash came before the program had started, as with a missing image."""
    task_id: str = ""
    """The task whose output may explain the symptom. `host` and `agent_id` identify its agent."""
    host: str = ""
    agent_id: str = ""
    fix: str = ""


class ReleaseStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The progress or the outcome of an app's latest release, which is a change with a `StartupCheck`."""

    id: str
    """The deployment that began the release. Later scaling and the rollback do not change this id."""
    version: str
    """The version that was released."""
    state: str
    """A `ReleaseState`."""
    rolls_back: bool = False
    """Whether Marathon has taken on the rollback."""
    is_move: bool = msgspec.field(name="move", default=False)
    deployment: str = ""
    """The latest deployment that has worked on the release or its rollback."""
    rollback_version: str = ""
    """The version that a rollback restores, or "" if there is none."""
    rollback_instances: int = 0
    """The number of instances that a rollback restores."""
    restored_version: str = ""
    """The earlier good version that this release deploys again, if a user has asked for one."""
    failed_app: str = ""
    """The app that made the release fail. It may be another app of the same request."""
    reason: str = ""
    """Text to print after `failed_app`."""
    symptom: Symptom | None = None
    note: str = ""
    """Why Marathon did not roll the app back, although it was asked to."""

    @property
    def returning_version(self) -> str:
        """The version that a rollback in progress is restoring, whoever has begun it, or ""."""
        if self.state == ReleaseState.ROLLING_BACK:
            return self.rollback_version
        return self.restored_version if self.state == ReleaseState.DEPLOYING else ""

    @property
    def may_roll_back(self) -> bool:
        """Whether Marathon would roll the app back if the release failed now."""
        return self.state == ReleaseState.DEPLOYING and self.rolls_back and bool(self.rollback_version)


class ReplacedTask(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """An unreachable task that no longer counts towards its app's instances, although it may still be running."""

    id: str
    """For a pod, the id of the instance."""
    host: str = ""
    agent_id: str = ""
    unreachable_since: str = ""
    given_up: bool = False
    """Whether the task no longer gets requests, and will be killed if its agent returns."""


class DownloadProgress(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The download of an image or of files, for which a starting instance waits."""

    host: str = ""
    subject: str = ""
    """What is being downloaded, such as `image nginx:1.28`."""
    state: str = ""
    """How far the download has got, as text for users."""
    work_bytes: int = 0
    """The bytes that have been received, plus those that have been unpacked."""


class HeldInstance(msgspec.Struct, frozen=True, kw_only=True):
    """An instance that has lost its volumes, and stays stopped until it is restored or started empty."""

    id: str
    suspended: bool
    """Whether the app has been scaled down, so that this is not one of its desired instances."""


class Diagnosis(msgspec.Struct, frozen=True, omit_defaults=True):
    """The status of one app or pod, with the cause and the details of any problems.

    If there are several problems, the order of `PROBLEM_STATUSES` decides which problem becomes the status. The details
    of the other problems are filled in as well.
    """

    id: str
    kind: str
    """`app` or `pod`."""
    status: str
    """An `AppStatus`."""
    instances: InstanceCounts
    cause: str = ""
    """A code for the cause, for programs to match. It is empty unless the status is in `PROBLEM_STATUSES`."""
    message: str = ""
    """The cause, as text for users. Parts of this text come from the tasks themselves."""
    failing: FailingInstances | None = None
    waiting: WaitingInstances | None = None
    unhealthy: UnhealthyInstances | None = None
    deploying: DeploymentProgress | None = None
    symptoms: tuple[Symptom, ...] | None = None
    """None if they have not been measured. An empty tuple is sent, or a client of 0.12.0 would guess the symptoms."""
    urls: tuple[AppUrl, ...] = ()
    """The app's URLs. If the cluster has no ingress, only the URLs that the app's labels ask for are listed."""
    absent_hosts: tuple[str, ...] = msgspec.field(name="absentHosts", default=())
    """Agents that have not reconnected since a new master was elected. The state of their tasks may be out of date."""
    replaced: tuple[ReplacedTask, ...] = ()
    """Unreachable tasks that no longer count towards the app's instances."""
    downloads: tuple[DownloadProgress, ...] = ()
    """The downloads in progress, the slowest first."""
    release: ReleaseStatus | None = None
    """None after a change without a startup check."""
    last_good: str = msgspec.field(name="lastGood", default="")
    """The last version whose instances became available, if one is known."""
    previous_good: str = msgspec.field(name="previousGood", default="")
    awaiting_restore: tuple[HeldInstance, ...] = msgspec.field(name="awaitingRestore", default=())
    within_declared_time: bool = msgspec.field(name="withinDeclaredTime", default=False)
    """Whether a change waits for an instance that starts or stops within the time that its definition allows."""
    has_mixed_routes: bool = msgspec.field(name="hasMixedRoutes", default=False)
    """Whether the instances need different routes, so that the ingress serves only some."""
    awaits_urls: bool = msgspec.field(name="awaitsUrls", default=False)
    """Whether another app still serves a URL that this one would get."""

    @property
    def is_only_awaiting_restore(self) -> bool:
        return bool(self.awaiting_restore) and self.cause == "held" and self.waiting is None

    @property
    def hosts(self) -> tuple[str, ...]:
        """The hosts on which the problem in `status` occurs. It is empty if no host is known."""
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
    """The response of `/v2/diagnoses`."""

    diagnoses: tuple[Diagnosis, ...]
    master_connected: bool = True
