"""The state of apps and pods, from Marathon's JSON: instances and addresses, why one is waiting, the last failure.

Status and cause are Marathon's `diagnosis`. They are derived here only for Marathons that have none.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import Any

from mesosctl.app_diagnosis import AppDiagnosis, app_diagnosis
from mesosctl.errors import UsageError
from mesosctl.frozen import frozen
from mesosctl.text import plural

Json = dict[str, Any]

EMBED = ("tasks", "counts", "deployments", "lastTaskFailure", "diagnosis")
"""What `states` needs of each app."""
WORDS = {
    "UnfulfilledRole": "the offers are for other roles",
    "UnfulfilledConstraint": "the constraints are not met",
    "NoCorrespondingReservationFound": "no matching reservation",
    "InsufficientCpus": "not enough CPUs",
    "InsufficientMemory": "not enough memory",
    "InsufficientDisk": "not enough disk",
    "InsufficientGpus": "not enough GPUs",
    "InsufficientPorts": "the ports are not free",
    "AgentMaintenance": "the agents are under maintenance",
    "DeclinedScarceResources": "only agents with GPUs are left",
}
"""Marathon's reasons for declining an offer (NoOfferMatchReason), as in the queue's summaries."""


@frozen()
class Reason:
    """Why offers were declined."""

    words: str
    declined: int
    processed: int

    def __str__(self) -> str:
        return f"{self.words} ({self.declined} of {self.processed} offers)"


@frozen()
class Waiting:
    """Instances that wait to be launched."""

    count: int
    delay: float
    """Seconds until the next attempt, after failures."""
    offers: int
    """Number of offers that were considered."""
    reasons: tuple[Reason, ...]
    diagnosis: AppDiagnosis | None = None

    @property
    def why(self) -> tuple[str, ...]:
        """The reasons without numbers, which change constantly."""
        if self.diagnosis and self.diagnosis.status == "waiting":
            return (self.diagnosis.message,)
        if self.delay:
            return ("retried after a delay, because it failed",)
        if not self.offers:
            return ("no offers received yet",)
        return tuple(reason.words for reason in self.reasons) or ("no offer matches yet",)

    def __str__(self) -> str:
        if self.diagnosis and (self.diagnosis.status == "waiting" or (self.delay and self.diagnosis.message)):
            return self.diagnosis.message
        if self.delay or not self.reasons:
            return self.why[0].replace("a delay", f"another {self.delay:.0f} s")
        return ", ".join(map(str, self.reasons))


@frozen()
class Instance:
    task: str
    state: str
    host: str
    ports: tuple[int, ...]
    agent: str
    """The agent's id."""
    healthy: bool | None
    """None without health checks, or before their first result."""
    outdated: bool
    """Whether the instance has an older configuration."""
    since: str
    version: str
    containers: tuple[str, ...] = ()
    """The ids of a pod's tasks; `task` is then the id of the instance."""

    @property
    def tasks(self) -> tuple[str, ...]:
        return self.containers or (self.task,)

    @property
    def young(self) -> bool:
        """Whether the agent may not know the task yet."""
        return self.state == "TASK_STAGING"

    @property
    def short(self) -> str:
        """A short name: the beginning of the instance's UUID."""
        found = re.search(r"(?:instance-|\.)([0-9a-f]{8})-", self.task)
        return found[1] if found else self.task

    @property
    def addresses(self) -> tuple[str, ...]:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return tuple(f"{host}:{port}" for port in self.ports)


@frozen()
class TaskFailure:
    """The last failure of a task."""

    task: str
    state: str
    message: str
    host: str
    agent: str
    """The agent's id."""
    at: str
    """A time in Marathon's format, which sorts as text."""
    version: str = ""

    def __str__(self) -> str:
        text = self.message.strip()
        return f"{self.state}{f' on {self.host}' if self.host else ''}{f': {text}' if text else ''}"

    @property
    def age(self) -> float:
        """Seconds since it happened; infinite if its time cannot be read."""
        try:
            return (datetime.now(UTC) - datetime.fromisoformat(self.at)).total_seconds()
        except (ValueError, TypeError):
            return float("inf")

    @property
    def instance(self) -> Instance:
        """The instance that failed."""
        return Instance(self.task, self.state, self.host, (), self.agent, None, False, self.at, "")


@frozen()
class CrashLoop:
    """The crashes that Marathon has counted for instances which have not recovered."""

    in_a_row: int
    """The most crashes of a single instance."""
    last: TaskFailure


@frozen()
class AppState:
    """The state of an app or a pod."""

    id: str
    wanted: int
    instances: tuple[Instance, ...]
    checked: bool
    """Whether the app has health checks."""
    version: str
    deployments: tuple[str, ...]
    waiting: Waiting | None
    failure: TaskFailure | None
    diagnosis: AppDiagnosis | None = None
    crash_loop: CrashLoop | None = None
    warming_up: bool = False
    """Whether an instance has yet to pass its readiness check."""
    waits_for: str = ""
    """What its deployment waits for, according to Marathon: `health-check`, `other-apps` …"""
    progress: str = ""
    """The same for people."""

    def instance(self, name: str) -> Instance:
        """The one instance on this host, or whose id contains this text. Raises UsageError."""
        matches = [each for each in self.instances if name == each.host]
        matches = matches or [each for each in self.instances if any(name in task for task in each.tasks)]
        if len(matches) != 1:
            what = f"{len(matches)} instances of {self.id} match" if matches else f"{self.id} has no instance"
            choices = ", ".join(f"{each.short} on {each.host}" for each in (matches or self.instances)[:10])
            raise UsageError(f"{what} {name}", fix=f"choose one of: {choices}" if choices else None)
        return matches[0]

    def count(self, state: str) -> int:
        """Instances of the present configuration in a state."""
        return sum(each.state == state and not each.outdated for each in self.instances)

    @property
    def running(self) -> int:
        return self.count("TASK_RUNNING")

    @property
    def staged(self) -> int:
        return self.count("TASK_STAGING") + self.count("TASK_STARTING")

    @property
    def healthy(self) -> int:
        return sum(each.healthy is True and not each.outdated for each in self.instances)

    @property
    def unhealthy(self) -> int:
        return sum(each.healthy is False and not each.outdated for each in self.instances)

    @property
    def outdated(self) -> int:
        return sum(each.outdated for each in self.instances)

    @property
    def ready(self) -> bool:
        """Whether all instances run, and are healthy if there are health checks."""
        good = self.healthy if self.checked else self.running
        return good >= self.wanted and len(self.instances) == self.wanted

    @property
    def status(self) -> str:
        """The status in one word."""
        if self.diagnosis:
            return self.diagnosis.status
        if self.deployments:
            return "deploying"
        if self.waiting and self.waiting.delay:
            return "delayed"
        if self.waiting:
            return "waiting"
        if self.wanted == 0 and not self.instances:
            return "suspended"
        if self.unhealthy:
            return "unhealthy"
        return "running" if self.ready else "unsettled"

    @property
    def cause(self) -> str:
        """Why the app is failing, waiting or unhealthy; "" if it is not, or if that is unknown."""
        return self.diagnosis.message if self.diagnosis else str(self.waiting or "")

    @property
    def addresses(self) -> tuple[str, ...]:
        """Addresses of the running instances."""
        running = (each for each in self.instances if each.state == "TASK_RUNNING")
        return tuple(address for each in running for address in each.addresses)

    @property
    def summary(self) -> str:
        """`2 of 3 running, 1 healthy, 1 staged, 1 old`."""
        if not (self.wanted or self.running):
            return f"{plural(len(self.instances), 'instance')} left" if self.instances else "no instances"
        parts = [f"{self.running} of {self.wanted} running" if self.wanted else f"{self.running} still running"]
        if self.checked:
            parts.append(f"{self.healthy} healthy")
        for count, word in ((self.unhealthy, "unhealthy"), (self.staged, "staged"), (self.outdated, "old")):
            if count:
                parts.append(f"{count} {word}")
        return ", ".join(parts)


def states(apps: Iterable[Json], queue: Iterable[Json]) -> dict[str, AppState]:
    """The state of apps by id, from `/v2/apps?embed=apps.tasks…` and `/v2/queue`."""
    items = {str((item.get("app") or {}).get("id")): item for item in queue}
    return {str(app["id"]): _state(app, items.get(str(app["id"]))) for app in apps if "id" in app}


def pod_state(status: Json, queue: Iterable[Json], deployments: Iterable[Json]) -> AppState:
    """The state of a pod, from `/v2/pods/ID::status`, `/v2/queue` and `/v2/deployments`."""
    id, spec, diagnosis = str(status["id"]), status["spec"], status.get("diagnosis") or {}
    checked = any(container.get("healthCheck") for container in spec.get("containers") or ())
    launched = [each for each in status.get("instances") or () if each.get("containers")]
    # A pod does not say which of its versions only scaled it, so the oldest instances are taken for the outdated ones.
    launched.sort(key=lambda each: (str(each.get("specReference")), str(each.get("statusSince"))))
    old = (diagnosis.get("instances") or {}).get("old", 0)
    crash_loop = _crash_loop(diagnosis)
    return AppState(
        id=id,
        wanted=int((spec.get("scaling") or {}).get("instances", 1)),
        instances=tuple(_pod_instance(each, checked, number < old) for number, each in enumerate(launched)),
        checked=checked,
        version=str(spec.get("version", "")),
        deployments=tuple(str(each.get("id")) for each in deployments if id in (each.get("affectedPods") or ())),
        waiting=waiting(queue, id),
        failure=crash_loop.last if crash_loop else _termination(status.get("terminationHistory") or []),
        diagnosis=app_diagnosis(diagnosis),
        crash_loop=crash_loop,
        **_progress(diagnosis),
    )


def waiting(queue: Iterable[Json], id: str) -> Waiting | None:
    """The instances of an app or a pod that wait in `/v2/queue`, None if there are none."""
    items = (item for item in queue if (item.get("app") or item.get("pod") or {}).get("id") == id)
    return next(map(_waiting, items), None)


def _state(app: Json, item: Json | None) -> AppState:
    info = app.get("versionInfo") or {}
    changed = str(info.get("lastConfigChangeAt") or "")
    there = (task for task in app.get("tasks") or () if not _suspended(task))
    tasks = sorted(there, key=lambda task: str(task.get("stagedAt", "")))
    crash_loop, failure = _crash_loop(app.get("diagnosis") or {}), _failure(app.get("lastTaskFailure"))
    if crash_loop and (not failure or (failure.task != crash_loop.last.task and failure.at < crash_loop.last.at)):
        failure = crash_loop.last  # a task that exits with 0 is not a `lastTaskFailure`
    return AppState(
        id=str(app["id"]),
        wanted=int(app.get("instances", 1)),
        instances=tuple(_instance(task, changed) for task in tasks),
        checked=bool(app.get("healthChecks")),
        version=str(app.get("version", "")),
        deployments=tuple(str(each.get("id")) for each in app.get("deployments") or ()),
        waiting=_waiting(item) if item else None,
        failure=failure,
        diagnosis=app_diagnosis(app.get("diagnosis")),
        crash_loop=crash_loop,
        warming_up=not all(each.get("ready") for each in app.get("readinessCheckResults") or ()),
        **_progress(app.get("diagnosis") or {}),
    )


def _suspended(task: Json) -> bool:
    """Whether only the volumes of an instance are left; Marathon lists these as well."""
    return bool(task.get("localVolumes")) and not task.get("stagedAt") and not task.get("startedAt")


def _instance(task: Json, changed: str) -> Instance:
    results = task.get("healthCheckResults") or ()
    version = str(task.get("version", ""))
    return Instance(
        task=str(task.get("id", "")),
        state=str(task.get("state", "")),
        host=str(task.get("host", "")),
        ports=tuple(int(port) for port in task.get("ports") or ()),
        agent=str(task.get("slaveId", "")),
        healthy=all(result.get("alive") for result in results) if results else None,
        outdated=bool(version and changed and version < changed),
        since=str(task.get("startedAt") or task.get("stagedAt") or ""),
        version=version,
    )


def _pod_instance(instance: Json, checked: bool, outdated: bool) -> Instance:
    containers = instance["containers"]
    conditions = (condition for each in containers for condition in each.get("conditions") or ())
    is_sick = any(each.get("name") == "healthy" and each.get("value") == "false" for each in conditions)
    # A container that has finished, such as one that prepares files, does not end its pod.
    states = {str(each.get("status")) for each in containers} - {"TASK_FINISHED"} or {"TASK_FINISHED"}
    endpoints = (endpoint for each in containers for endpoint in each.get("endpoints") or ())
    return Instance(
        task=str(instance.get("id", "")),
        state=min(states - {"TASK_RUNNING"}, default="TASK_RUNNING"),
        host=str(instance.get("agentHostname", "")),
        ports=tuple(int(each["allocatedHostPort"]) for each in endpoints if each.get("allocatedHostPort")),
        agent=str(instance.get("agentId", "")),
        healthy=False if is_sick else True if checked and instance.get("status") == "STABLE" else None,
        outdated=outdated,
        since=str(instance.get("statusSince", "")),
        version=str(instance.get("specReference", "")).rpartition("/")[2],
        containers=tuple(str(each.get("containerId", "")) for each in containers),
    )


def _termination(history: list[Json]) -> TaskFailure | None:
    """The last failure of a pod. It names neither the task nor the agent."""
    if not history:
        return None
    last = max(history, key=lambda each: str(each.get("terminatedAt")))
    instance, message, at = (str(last.get(name, "")) for name in ("instanceID", "message", "terminatedAt"))
    return TaskFailure(instance, "TASK_FAILED", message, "", "", at)


def _progress(diagnosis: Json) -> Json:
    deploying = diagnosis.get("deploying") or {}
    return {"waits_for": str(deploying.get("waitsFor", "")), "progress": str(deploying.get("reason", ""))}


def _crash_loop(diagnosis: Json) -> CrashLoop | None:
    if not (failing := diagnosis.get("failing")):
        return None
    task, error, host, agent, at = (str(failing.get(key, "")) for key in ("taskId", "error", "host", "agentId", "at"))
    last = TaskFailure(
        task, "TASK_FINISHED" if failing.get("exitStatus") == 0 else "TASK_FAILED", error, host, agent, at
    )
    average = -(-failing.get("crashes", 0) // max(failing.get("instances", 1), 1))  # the previous release says no more
    return CrashLoop(failing.get("inARow", average), last)


def _waiting(item: Json) -> Waiting:
    delay = item.get("delay") or {}
    summary = item.get("processedOffersSummary") or {}
    reasons = summary.get("rejectSummaryLastOffers") or summary.get("rejectSummaryLaunchAttempt") or ()
    return Waiting(
        count=int(item.get("count", 0)),
        delay=0.0 if delay.get("overdue", True) else float(delay.get("timeLeftSeconds", 0)) or 1.0,
        offers=int(summary.get("processedOffersCount", 0)),
        reasons=tuple(_reason(each) for each in reasons if each.get("declined")),
        diagnosis=app_diagnosis(item.get("diagnosis")),
    )


def _reason(told: Mapping[str, Any]) -> Reason:
    name = str(told.get("reason", ""))
    plain = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name).lower()
    return Reason(WORDS.get(name, plain), int(told.get("declined", 0)), int(told.get("processed", 0)))


def _failure(told: Mapping[str, Any] | None) -> TaskFailure | None:
    if not told:
        return None
    fields = {name: str(told.get(key) or "") for name, key in _FAILURE.items()}
    return TaskFailure(**fields)


_FAILURE = {
    "task": "taskId",
    "state": "state",
    "message": "message",
    "host": "host",
    "agent": "slaveId",
    "at": "timestamp",
    "version": "version",
}
