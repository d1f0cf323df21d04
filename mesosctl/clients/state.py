"""Converts Marathon's responses about an app or a pod into one common form, `AppState`.

With an `AppState`, commands can show, wait for and move instances without knowing whether they belong to an app or a
pod. The state includes the instances with their addresses, the reasons why instances are waiting to be launched, and
the last failure.

The Marathon that comes with mesosctl also sends a `diagnosis`, which has the app's status and the cause of that status.
Apache Marathon sends no diagnosis. In that case, this module derives the status and the cause from the other fields.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import field, replace
from datetime import datetime

from mesosctl.clients.answers import AppOrPod, DeclinedOffers, DeploymentAnswer, QueueAnswer, Spec
from mesosctl.errors import UsageError
from mesosctl.shared.marathon_model.answers.diagnosis import (
    Diagnosis,
    ReleaseState,
    ReleaseStatus,
    Symptom,
    SymptomKind,
)
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlState
from mesosctl.shared.marathon_model.answers.status import (
    AppAnswer,
    AppTask,
    LastTaskFailure,
    PodAnswer,
    PodInstanceState,
    PodTermination,
)
from mesosctl.support.frozen import frozen
from mesosctl.support.text import bracket_ipv6, plural
from mesosctl.transport.http import server_time
lazy from mesosctl.clients.master import Agent

_ENDING_STATES = ("TASK_KILLING", "TASK_UNREACHABLE", "TASK_LOST", "TASK_GONE", "TASK_UNKNOWN", "TERMINAL")
"""A task or a pod's instance in one of these states no longer serves requests."""
DECLINE_REASON_TEXTS = {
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
    "DockerDown": "Docker is down on the agents",
}
"""The wording for each of Marathon's reasons for declining an offer (NoOfferMatchReason)."""


@frozen()
class Reason:
    """One reason why Marathon declined offers. `declined` of the `processed` offers were declined for this reason."""

    words: str
    """The reason as text for the user, such as "not enough memory"."""
    declined: int
    processed: int

    def __str__(self) -> str:
        return f"{self.words} ({self.declined} of {self.processed} offers)"


@frozen()
class Waiting:
    """The instances of an app or a pod that are waiting to be launched. `str()` returns the reason for the wait."""

    count: int
    delay: float
    """The seconds until the next attempt, if Marathon is backing off after failures."""
    offers: int
    """The number of offers that Marathon has considered."""
    reasons: tuple[Reason, ...]
    diagnosis: Diagnosis | None = None

    def __str__(self) -> str:
        if self.diagnosis:
            explains_delay = self.delay and self.diagnosis.message
            if self.diagnosis.status == "waiting" or explains_delay:
                return self.diagnosis.message
        if self.delay:
            return f"retried after another {self.delay:.0f} s, because it failed"
        if self.reasons:
            return ", ".join(map(str, self.reasons))
        return "no offer matches yet" if self.offers else "no offers received yet"


@frozen()
class Instance:
    """A task of an app, or an instance of a pod."""

    task: str
    """The id of the task, or of the pod's instance."""
    state: str
    host: str
    ports: tuple[int, ...] = ()
    agent: str = ""
    """The agent's id."""
    healthy: bool | None = None
    """The result of the instance's health checks.

    The value is None if the app has no health checks, if the checks have no result yet, or if the instance is
    unreachable.
    """
    outdated: bool = False
    """Whether the instance runs an older configuration than the app's current one."""
    since: str = ""
    """When the task was started or staged. For a pod, this is when the instance's status last changed."""
    version: str = ""
    containers: tuple[str, ...] = ()
    """For a pod's instance, the task id of each container. For an app's task, this is empty."""
    ready: bool = False
    """Whether the instance runs, and has passed its latest health and readiness checks."""
    ending: bool = False
    """Whether the instance is being killed, is lost, or will not be started because the app was scaled down."""

    def is_on(self, agent: Agent) -> bool:
        # Older releases of Apache Marathon report only the host of a pod's instance, not the agent's id.
        return self.agent == agent.id if self.agent else self.host == agent.hostname

    @property
    def tasks(self) -> tuple[str, ...]:
        return self.containers or (self.task,)

    @property
    def uptime(self) -> float:
        """The seconds that have certainly passed `since`, even if this machine's clock is a little ahead."""
        try:
            return server_time.now() - server_time.NOISE_SECONDS - datetime.fromisoformat(self.since).timestamp()
        except ValueError:
            return 0.0

    @property
    def young(self) -> bool:
        """Whether the task is still staging, so that its agent may not know it yet."""
        return self.state == "TASK_STAGING"

    @property
    def short(self) -> str:
        """A short name: the beginning of the instance's UUID."""
        match = re.search(r"(?:instance-|\.)([0-9a-f]{8})-", self.task)
        return match[1] if match else self.task

    @property
    def addresses(self) -> tuple[str, ...]:
        return tuple(f"{bracket_ipv6(self.host)}:{port}" for port in self.ports)


@frozen(kw_only=True)
class TaskFailure:
    """The last failure of a task."""

    task: str
    state: str
    message: str
    host: str
    agent: str
    """The agent's id."""
    at: str
    """The time of the failure, in Marathon's format, which sorts correctly as text."""

    def __str__(self) -> str:
        what = f"{self.state} on {self.host}" if self.host else self.state
        message = self.message.strip()
        return f"{what}: {message}" if message else what

    @property
    def age(self) -> float:
        """The seconds since the failure, or infinity if the time of the failure cannot be parsed."""
        try:
            return server_time.now() - datetime.fromisoformat(self.at).timestamp()
        except ValueError, TypeError:
            return float("inf")

    @property
    def instance(self) -> Instance:
        """The instance that failed."""
        return Instance(task=self.task, state=self.state, host=self.host, agent=self.agent, since=self.at)


@frozen(kw_only=True)
class AppState:
    """The state of an app or a pod."""

    id: str
    spec: Spec = field(compare=False, repr=False)
    """The definition. For an app, this includes the status fields that Marathon adds, such as `tasks`."""
    desired_instances: int
    """The number of instances that the definition asks for."""
    instances: tuple[Instance, ...]
    """The instances that have been launched."""
    reserved: tuple[Instance, ...]
    """The instances that have volumes on an agent, but no task."""
    has_health_checks: bool
    """Whether the app has health checks."""
    version: str
    deployments: tuple[str, ...]
    """The ids of the deployments that affect the app."""
    actions: tuple[str, ...]
    """What each deployment is doing to the app, such as `ScaleApplication`.

    The action is `Wait` if the deployment's current step is about other apps.
    """
    waiting: Waiting | None
    failure: TaskFailure | None
    diagnosis: Diagnosis | None = None
    crash_loop: TaskFailure | None = None
    """The last crash of a series that has not ended yet, as reported in Marathon's diagnosis."""
    warming_up: bool = False
    """Whether an instance has yet to pass its readiness check."""

    @property
    def volumes(self) -> Sequence[Spec]:
        """The volumes in the definition. An app lists them under `container`, and a pod lists them at the top level."""
        return (self.spec.get("container") or self.spec).get("volumes") or ()

    @property
    def is_resident(self) -> bool:
        """Whether persistent volumes bind each instance to its agent."""
        return bool(self.spec.get("residency")) or any(volume.get("persistent") for volume in self.volumes)

    @property
    def placed(self) -> list[Instance]:
        """The instances that have a task or volumes on an agent."""
        return [instance for instance in (*self.instances, *self.reserved) if instance.host or instance.agent]

    @property
    def active(self) -> list[Instance]:
        """The instances in `placed`, without those that are `ending`."""
        return [instance for instance in self.placed if not instance.ending]

    def on(self, agent: Agent) -> list[Instance]:
        """Return the active instances on this agent."""
        return [instance for instance in self.active if instance.is_on(agent)]

    def outside(self, agent: Agent) -> list[Instance]:
        """Return the active instances on all other agents."""
        return [instance for instance in self.active if not instance.is_on(agent)]

    @property
    def ready_count(self) -> int:
        """How many instances are ready, including instances with an outdated configuration."""
        return sum(instance.ready for instance in self.placed)

    @property
    def is_scaling(self) -> bool:
        """Whether the app is being deployed, and the deployments change only its number of instances."""
        return bool(self.actions) and all(action.startswith("Scale") for action in self.actions)

    @property
    def release(self) -> ReleaseStatus | None:
        """The app's latest release, if the leading Marathon keeps a record of it."""
        return self.diagnosis.release if self.diagnosis else None

    @property
    def crash_symptom(self) -> Symptom | None:
        """The crashes of the app's present configuration, if Marathon reports any."""
        symptoms = self.diagnosis.symptoms if self.diagnosis else None
        return next((symptom for symptom in symptoms or () if symptom.kind == SymptomKind.CRASHES), None)

    @property
    def is_release_undone(self) -> bool:
        """Whether the app's latest release is being rolled back, or has been."""
        return self.release is not None and self.release.state in (ReleaseState.ROLLING_BACK, ReleaseState.ROLLED_BACK)

    @property
    def waits_for(self) -> str:
        """What the app's deployment is waiting for, as a value of the enum `WaitsFor`, or ""."""
        return self.diagnosis.deploying.waits_for if self.diagnosis and self.diagnosis.deploying else ""

    @property
    def progress(self) -> str:
        """What the app's deployment is waiting for, as a text for the user, or ""."""
        return self.diagnosis.deploying.reason if self.diagnosis and self.diagnosis.deploying else ""

    @property
    def starting(self) -> tuple[str, ...]:
        """The ids of the running instances that have yet to pass the startup check. It needs the diagnosis."""
        return self.diagnosis.deploying.starting if self.diagnosis and self.diagnosis.deploying else ()

    @property
    def urls(self) -> tuple[AppUrl, ...]:
        return self.diagnosis.urls if self.diagnosis else ()

    def required_urls(self, state: UrlState) -> list[AppUrl]:
        """Return the app's required URLs that are in this state. A URL is required if the app's labels ask for it."""
        return [url for url in self.urls if url.required and url.state == state]

    def instance(self, name: str) -> Instance:
        """Return the instance that `name` identifies.

        `name` is first tried as a host name, and then as a part of a task id. Raises UsageError unless exactly one
        instance matches.
        """
        matches = [instance for instance in self.instances if name == instance.host]
        matches = matches or [instance for instance in self.instances if any(name in task for task in instance.tasks)]
        if len(matches) != 1:
            what = f"{len(matches)} instances of {self.id} match" if matches else f"{self.id} has no instance"
            choices = ", ".join(f"{instance.short} on {instance.host}" for instance in (matches or self.instances)[:10])
            raise UsageError(f"{what} {name}", fix=f"choose one of: {choices}" if choices else None)
        return matches[0]

    def count(self, state: str) -> int:
        """Count the instances that have the current configuration and are in this state."""
        return sum(instance.state == state and not instance.outdated for instance in self.instances)

    @property
    def running(self) -> int:
        return self.count("TASK_RUNNING")

    @property
    def staged(self) -> int:
        return self.count("TASK_STAGING") + self.count("TASK_STARTING")

    @property
    def healthy(self) -> int:
        """How many of the `running` instances pass their health checks."""
        # Marathon still reports the last results of a task that is being killed, so the state matters too.
        return sum(
            instance.state == "TASK_RUNNING" and instance.healthy is True and not instance.outdated
            for instance in self.instances
        )

    @property
    def unhealthy(self) -> int:
        return sum(instance.healthy is False and not instance.outdated for instance in self.instances)

    @property
    def outdated(self) -> int:
        return sum(instance.outdated for instance in self.instances)

    @property
    def expected_instances(self) -> int:
        """The number of desired instances, without those that stay stopped until their lost volumes are restored."""
        held = self.diagnosis.awaiting_restore if self.diagnosis else ()
        return max(0, self.desired_instances - sum(not instance.suspended for instance in held))

    @property
    def ready(self) -> bool:
        """Whether all expected instances run, and are healthy if there are health checks."""
        good = self.healthy if self.has_health_checks else self.running
        return good >= self.expected_instances and len(self.instances) == self.expected_instances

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
        if self.desired_instances == 0 and not self.instances:
            return "suspended"
        if self.unhealthy:
            return "unhealthy"
        return "running" if self.ready else "unsettled"

    @property
    def cause(self) -> str:
        """Why the app is failing, waiting or unhealthy. This is "" if the app is fine, or if the cause is unknown."""
        return self.diagnosis.message if self.diagnosis else str(self.waiting or "")

    @property
    def addresses(self) -> tuple[str, ...]:
        """Addresses of the running instances."""
        running = (instance for instance in self.instances if instance.state == "TASK_RUNNING")
        return tuple(address for instance in running for address in instance.addresses)

    @property
    def summary(self) -> str:
        """The instance counts as text, such as `2 of 3 running, 1 healthy, 1 staged, 1 old`."""
        if not (self.desired_instances or self.running):
            return f"{plural(len(self.instances), 'instance')} left" if self.instances else "no instances"
        parts = [
            f"{self.running} of {self.desired_instances} running"
            if self.desired_instances
            else f"{self.running} still running"
        ]
        if self.has_health_checks:
            parts.append(f"{self.healthy} healthy")
        for count, word in ((self.unhealthy, "unhealthy"), (self.staged, "staged"), (self.outdated, "old")):
            if count:
                parts.append(f"{count} {word}")
        return ", ".join(parts)


def build_states(
    apps_and_pods: Iterable[AppOrPod], queue: Iterable[QueueAnswer] = (), deployments: Sequence[DeploymentAnswer] = ()
) -> dict[str, AppState]:
    """Return the state of each of these apps and pods, by id.

    `queue` is Marathon's launch queue, and `deployments` are its running deployments. The field `AppState.actions` is
    filled from `deployments`. For a pod, `AppState.deployments` is also filled from that argument.
    """
    queued = {item.id: _read_queue_item(item) for item in queue}
    actions = _collect_current_actions(deployments)

    states_by_id: dict[str, AppState] = {}
    for app_or_pod in apps_and_pods:
        id, answer = app_or_pod.id, app_or_pod.answer
        if isinstance(answer, PodAnswer):
            states_by_id[id] = _build_pod_state(app_or_pod, answer, queued.get(id), actions.get(id, {}))
        else:
            states_by_id[id] = _build_app_state(app_or_pod, answer, queued.get(id), actions.get(id, {}))
    return states_by_id


def find_waiting(queue: Iterable[QueueAnswer], id: str) -> Waiting | None:
    """Return the instances of an app or a pod that wait in the launch queue, or None if there are none."""
    return next((_read_queue_item(item) for item in queue if item.id == id), None)


def _collect_current_actions(deployments: Iterable[DeploymentAnswer]) -> dict[str, dict[str, str]]:
    """Return what the deployments are doing at the moment, by app or pod id and then by deployment id."""
    actions: dict[str, dict[str, str]] = {}
    for deployment in deployments:
        current = {action.target: action.action for action in deployment.current_actions}
        for id in deployment.affected:
            actions.setdefault(id, {})[deployment.id] = current.get(id, "Wait")
    return actions


def _build_app_state(
    reported: AppOrPod, app: AppAnswer, queued: Waiting | None, actions: Mapping[str, str]
) -> AppState:
    """Return the state of an app. `actions` maps the id of each deployment to what it is doing to the app."""
    unready = {result.task_id for result in app.readiness_check_results if not result.ready}
    tasks = sorted((task for task in app.tasks if not _is_only_reserved(task)), key=lambda task: task.staged_at or "")
    reserved = [_build_app_instance(task, app, unready) for task in app.tasks if _is_only_reserved(task)]
    # If the app already runs as many tasks as it wants, the instances without a task will not be started.
    if len(tasks) >= app.instances:
        reserved = [replace(instance, ending=True) for instance in reserved]

    crash_loop = _read_crash_loop(app.diagnosis)
    failure = _read_task_failure(app.last_task_failure) if app.last_task_failure else None
    # Marathon's `lastTaskFailure` ignores tasks that exit with status 0, but the diagnosis counts such exits as
    # crashes. So the crash loop may have a more recent failure.
    if crash_loop and (not failure or (failure.task != crash_loop.task and failure.at < crash_loop.at)):
        failure = crash_loop

    return AppState(
        id=app.id,
        spec=reported.spec,
        desired_instances=app.instances,
        instances=tuple(_mark_if_host_absent(_build_app_instance(task, app, unready), app.diagnosis) for task in tasks),
        reserved=tuple(reserved),
        has_health_checks=bool(app.health_checks),
        version=app.version,
        deployments=tuple(deployment.id for deployment in app.deployments),
        actions=tuple(actions.values()),
        waiting=queued,
        failure=failure,
        diagnosis=app.diagnosis,
        crash_loop=crash_loop,
        warming_up=bool(unready),
    )


def _build_pod_state(
    reported: AppOrPod, pod: PodAnswer, queued: Waiting | None, actions: Mapping[str, str]
) -> AppState:
    """Return the state of a pod. `actions` maps the id of each deployment to what it is doing to the pod."""
    spec = reported.spec
    has_health_checks = any(container.get("healthCheck") for container in spec.get("containers") or ())

    # A pod gets a new version even when it is only scaled, so an instance with an old version need not be outdated. The
    # diagnosis only says how many instances are outdated. Assume that these are the oldest instances.
    launched = [instance for instance in pod.instances if instance.containers]
    launched.sort(key=lambda instance: (instance.spec_reference, instance.status_since))
    reserved = [instance for instance in pod.instances if instance.agent_hostname and not instance.containers]
    outdated_count = pod.diagnosis.instances.old if pod.diagnosis else 0

    crash_loop = _read_crash_loop(pod.diagnosis)
    return AppState(
        id=pod.id,
        spec=spec,
        desired_instances=int((spec.get("scaling") or {}).get("instances", 1)),
        instances=tuple(
            _mark_if_host_absent(
                _build_pod_instance(instance, has_health_checks=has_health_checks, outdated=number < outdated_count),
                pod.diagnosis,
            )
            for number, instance in enumerate(launched)
        ),
        reserved=tuple(
            _build_pod_instance(instance, has_health_checks=has_health_checks, outdated=False) for instance in reserved
        ),
        has_health_checks=has_health_checks,
        version=str(spec.get("version", "")),
        deployments=tuple(actions),
        actions=tuple(actions.values()),
        waiting=queued,
        failure=crash_loop or _find_last_pod_failure(pod.termination_history),
        diagnosis=pod.diagnosis,
        crash_loop=crash_loop,
    )


def _mark_if_host_absent(instance: Instance, diagnosis: Diagnosis | None) -> Instance:
    """Return the instance, marked as unreachable if its agent has not come back since a failover of the Mesos master.

    Marathon keeps reporting the last known state of such an instance, so that load balancers keep sending requests to
    the instance. But that state may be outdated, and should not be shown to users as current.
    """
    if diagnosis and instance.host in diagnosis.absent_hosts:
        return replace(instance, state="TASK_UNREACHABLE", healthy=None)
    return instance


def _is_only_reserved(task: AppTask) -> bool:
    """Check whether an entry in an app's task list stands for an instance that has volumes, but no task."""
    return bool(task.local_volumes) and not task.staged_at and not task.started_at


def _build_app_instance(task: AppTask, app: AppAnswer, unready: Collection[str]) -> Instance:
    """Convert a task of an app. `unready` has the ids of the tasks that have not passed their readiness checks."""
    configured_at = app.version_info.last_config_change_at if app.version_info else ""
    results = task.health_check_results
    passed = sum(bool(result and result.alive) for result in results)
    # Marathon keeps the last results of an unreachable task, but they say nothing about the present.
    is_health_known = bool(results) and task.state != "TASK_UNREACHABLE"

    return Instance(
        task=task.id,
        state=task.state,
        host=task.host,
        ports=task.ports,
        agent=task.agent_id,
        healthy=all(result and result.alive for result in results) if is_health_known else None,
        outdated=bool(task.version) and task.version < configured_at,
        since=task.started_at or task.staged_at or "",
        version=task.version,
        ready=task.state == "TASK_RUNNING" and passed >= len(app.health_checks) and task.id not in unready,
        ending=task.state in _ENDING_STATES,
    )


def _build_pod_instance(instance: PodInstanceState, *, has_health_checks: bool, outdated: bool) -> Instance:
    """Convert an instance of a pod. Its state is TASK_RUNNING only if all its unfinished containers are running."""
    # Ignore the containers that have finished, such as a container that only prepares files. The pod keeps running
    # without them.
    unfinished_states = {container.status for container in instance.containers} - {"TASK_FINISHED"}
    task_states = unfinished_states or {"TASK_FINISHED"}
    # Any other state takes precedence over TASK_RUNNING. If there are several other states, any of them will do, and
    # `min` only makes the choice repeatable.
    state = min(task_states - {"TASK_RUNNING"}, default="TASK_RUNNING")
    endpoints = (endpoint for container in instance.containers for endpoint in container.endpoints)

    return Instance(
        task=instance.id,
        state=state,
        host=instance.agent_hostname,
        ports=tuple(endpoint.allocated_host_port for endpoint in endpoints if endpoint.allocated_host_port),
        agent=instance.agent_id,
        healthy=_judge_pod_health(instance, has_health_checks=has_health_checks),
        outdated=outdated,
        since=instance.status_since,
        version=instance.spec_reference.rpartition("/")[2],
        containers=tuple(container.task_id for container in instance.containers),
        ready=instance.status == "STABLE",
        ending=instance.status in _ENDING_STATES,
    )


def _judge_pod_health(instance: PodInstanceState, *, has_health_checks: bool) -> bool | None:
    """Return False if a container is unhealthy, and True if the pod is stable and has health checks.

    In all other cases the health is unknown, and the result is None.
    """
    conditions = (condition for container in instance.containers for condition in container.conditions)
    if any(condition.name == "healthy" and condition.value == "false" for condition in conditions):
        return False
    return True if has_health_checks and instance.status == "STABLE" else None


def _find_last_pod_failure(history: Sequence[PodTermination]) -> TaskFailure | None:
    """Return the last failure in a pod's termination history. The history does not record the host of a failure."""
    if not history:
        return None
    last = max(history, key=lambda termination: termination.terminated_at)
    return TaskFailure(
        task=last.instance_id, state="TASK_FAILED", message=last.message, host="", agent="", at=last.terminated_at
    )


def _read_crash_loop(diagnosis: Diagnosis | None) -> TaskFailure | None:
    """Return the last crash of the crash loop that a diagnosis reports, or None."""
    if not diagnosis or not (failing := diagnosis.failing):
        return None
    return TaskFailure(
        task=failing.task_id,
        state="TASK_FINISHED" if failing.exit_status == 0 else "TASK_FAILED",
        message=failing.error,
        host=failing.host,
        agent=failing.agent_id,
        at=failing.at,
    )


def _read_queue_item(item: QueueAnswer) -> Waiting:
    offers = item.processed_offers_summary
    reasons = offers.reject_summary_last_offers or offers.reject_summary_launch_attempt
    # `delay` must not be 0 while Marathon is backing off, even if no whole second is left.
    delay = 0.0 if item.delay.overdue else (item.delay.time_left_seconds or 1.0)
    return Waiting(
        count=item.count,
        delay=delay,
        offers=offers.processed_offers_count,
        reasons=tuple(_read_decline_reason(reason) for reason in reasons if reason.declined),
        diagnosis=item.diagnosis,
    )


def _read_decline_reason(offers: DeclinedOffers) -> Reason:
    """Put a reason for declining offers into words. An unknown reason, such as `FooBar`, becomes `foo bar`."""
    plain = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", offers.reason).lower()
    return Reason(DECLINE_REASON_TEXTS.get(offers.reason, plain), offers.declined, offers.processed)


def _read_task_failure(last: LastTaskFailure) -> TaskFailure:
    return TaskFailure(
        task=last.task_id,
        state=last.state,
        message=last.message or "",
        host=last.host or "",
        agent=last.agent_id or "",
        at=last.timestamp,
    )
