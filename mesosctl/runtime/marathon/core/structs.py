"""The state of Marathon as immutable structs: instances, tasks, reservations, deployments and histories.

The structs have the same form in memory and in Marathon's persistent store. Times are seconds since the epoch.

An instance with persistent volumes runs on a reservation on one agent, its *site*. To move the instance, Marathon
reserves a *spare* site on another agent. A *hold* keeps the instance stopped while a client of the API copies the data.
Then comes the *switch*, in which site and spare change places.

Some structs exist in large numbers, which would lengthen the pauses of Python's garbage collector. Those structs have
`gc=False`. That is safe because they are never part of a reference cycle.
"""

from __future__ import annotations

import uuid
from enum import StrEnum
from typing import NamedTuple

import msgspec
from msgspec import field

from mesosctl.runtime.image_requests import ImageMode, UsedImage
from mesosctl.runtime.marathon.core.job_structs import StoredJobs
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Attribute
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.shared.marathon_model import App, Group, Pod, RunSpec, config_version
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState, ReleaseStatus, Symptom, WaitsFor
from mesosctl.shared.marathon_model.answers.ports import Availability
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.residents import LOST_VOLUME_HOLD
from mesosctl.shared.marathon_model.ingress import IngressClaim, IngressRoute

_INSTANCE_SEPARATOR = ".instance-"
"""The separator between the app's name and the UUID in an instance's id."""
_TASK_ID_NAMESPACE = uuid.UUID("5b0f7c3e-3a5c-4f2b-9a53-0f6f6f0f5a11")
"""The UUID namespace in which an app's task ids are derived from the instance's id and incarnation."""
MAX_MESSAGE_CHARACTERS = 4096
"""How much of an executor's status message is stored. The message itself can be of any length."""


class Condition(StrEnum):
    """The state of an instance or a task, under the names that the original Marathon uses."""

    SCHEDULED = "Scheduled"
    """Without a task, waiting in the launch queue."""
    RESERVED = "Reserved"
    """Without a task and not in the launch queue. The instance was stopped, but keeps its reservation."""
    PROVISIONED = "Provisioned"
    """The launch was sent to the master."""
    STAGING = "Staging"
    STARTING = "Starting"
    RUNNING = "Running"
    KILLING = "Killing"
    UNREACHABLE = "Unreachable"
    UNREACHABLE_INACTIVE = "UnreachableInactive"
    """Unreachable for so long that Marathon has replaced the instance."""
    FINISHED = "Finished"
    FAILED = "Failed"
    KILLED = "Killed"
    ERROR = "Error"
    DROPPED = "Dropped"
    GONE = "Gone"
    UNKNOWN = "Unknown"

    @property
    def terminal(self) -> bool:
        return self in _TERMINAL

    @property
    def unreachable(self) -> bool:
        return self in (Condition.UNREACHABLE, Condition.UNREACHABLE_INACTIVE)


_TERMINAL = frozenset(
    {
        Condition.FINISHED,
        Condition.FAILED,
        Condition.KILLED,
        Condition.ERROR,
        Condition.DROPPED,
        Condition.GONE,
        Condition.UNKNOWN,
    }
)


class Goal(StrEnum):
    """What Marathon wants to happen to an instance."""

    RUNNING = "Running"
    STOPPED = "Stopped"
    """Stop its task, but keep its reservation for a later task."""
    DECOMMISSIONED = "Decommissioned"
    """Stop its task, and remove the instance."""


class TaskAgent(msgspec.Struct, frozen=True, gc=False):
    """The agent that a task was launched on."""

    id: str
    host: str
    region: str | None = None
    zone: str | None = None
    attributes: tuple[Attribute, ...] = ()
    address: str | None = None
    """The agent's IP address.

    Health checks and port probes use the address instead of `host`. The host name may not resolve, or may later resolve
    to another machine.
    """


class InstanceTask(msgspec.Struct, frozen=True, gc=False):
    """A task of an instance."""

    id: str
    staged_at: float
    ports: tuple[int | None, ...] = ()
    """The host port of each of the app's ports, or None for a port that has no host port."""
    started_at: float | None = None
    """Time of the first TASK_RUNNING."""
    status: TaskStatus | None = None
    """The latest status."""
    container: str = ""
    """Name of the container, for tasks of pods."""
    condition: Condition = Condition.PROVISIONED
    since: float = 0.0
    """Time of the last change of `condition`."""
    agent_port: int | None = None
    """The TCP port of the task's agent, recorded at the task's first status.

    It is None in records that were written before mesosctl 0.7.
    """

    @property
    def host_ports(self) -> tuple[int, ...]:
        return tuple(port for port in self.ports if port is not None)

    @property
    def addresses(self) -> tuple[str, ...]:
        """The IP addresses of the task's container."""
        container = self.status.container_status if self.status else None
        infos = container.network_infos if container else ()
        return tuple(address.ip_address for info in infos for address in info.ip_addresses if address.ip_address)


class VolumeState(StrEnum):
    """Whether a persistent volume has been used. This determines what happens if the volume is missing from an
    offer.
    """

    USED = "used"
    """The volume may hold data. If the volume is missing, its instance waits until the volume is offered."""
    UNUSED = "unused"
    """The volume was added to an existing reservation, and no task has used it. If missing, it is created again."""
    UNUSABLE = "unusable"
    """The volume was added to an existing reservation, but the agent could not create it.

    Normally a definition may not drop an existing volume. This volume does not count as existing, so the app can be
    rolled back to a definition without it.
    """


class VolumeRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """Marathon's record of one persistent volume."""

    path: str
    """The volume's path in the container; for a pod, the volume's name."""
    id: str
    size: int = 0
    """The size in MB. Records from mesosctl before 0.5 have neither `size` nor `root`."""
    root: str = ""
    """The directory, on the agent, of the disk that holds the volume. It is empty for the agent's default disk."""
    state: VolumeState = VolumeState.USED


class Reservation(msgspec.Struct, frozen=True):
    """Resources of an agent that are reserved for one instance."""

    id: str
    """The id that the reserved resources carry in their labels."""
    volumes: tuple[VolumeRecord, ...]
    confirmed: bool = False
    """Whether the reservation is known to exist, because a task has run on it or the master has offered it."""


class ReservationSite(msgspec.Struct, frozen=True):
    """A reservation, and the agent that has it."""

    agent: TaskAgent
    reservation: Reservation


class Hold(msgspec.Struct, frozen=True):
    """Keeps an instance stopped, even if its goal is RUNNING, while a client reads or writes the instance's volumes."""

    reason: str
    seconds: float | None = None
    """How long the hold lasts unless it is renewed. With None, it lasts until it is released."""
    host: str = ""
    """If the instance has no volumes yet: the host where they must be created, or "" for any host.

    A `LOST_VOLUME_HOLD` has the lost host here until a restore begins.
    """
    source: str = ""
    """Describes the backup from which the volumes are being filled, for whoever has to finish the restore."""


class Relocation(msgspec.Struct, frozen=True):
    """The move of an instance with volumes to another agent."""

    host: str = ""
    """The only host that the instance may move to, or "" for any."""
    switched_at: int | None = None
    """The first incarnation that may have written to the copied volumes. Despite its name, this is not a time.

    The value is None before the switch, while the original volumes are in use.
    """


class TaskPlace(msgspec.Struct, frozen=True, gc=False):
    """Where a task runs or ran: all that is needed to find its logs."""

    task_id: str = field(name="taskId")
    instance: str = field(name="instance")
    """The id by which API clients know the instance. For a pod, this is `Instance.id`. For an app, it is the task's
    id.
    """
    host: str = field(name="host")
    agent_id: str = field(name="agentId")
    version: str = field(name="version")
    staged_at: str = field(name="stagedAt")
    container: str | None = field(name="container", default=None)


class CrashKind(StrEnum):
    EXITED = "crash"
    NOT_LAUNCHED = "launch"
    UNHEALTHY = "health-check"


class CrashSeries(msgspec.Struct, frozen=True):
    """The consecutive crashes of one instance.

    `crashes` is the number of crashes, and `first_at` is the time of the first crash. Most other fields describe the
    last crash.
    """

    crashes: int
    first_at: float
    at: float
    kind: CrashKind
    message: str
    exit_status: int | None
    task: TaskPlace
    lasted: float
    """Seconds from the launch to the crash."""
    configuration: str
    """The version of the definition that crashed. Any change to the definition except scaling begins a new series."""
    exceeded_mem: float | None = None
    """The memory limit of a task that was killed for exceeding it."""
    is_mixed: bool = False
    """Whether the crashes are of different kinds."""
    is_new_cause: bool = False
    """Whether the last crash differs from the one before, in its kind or its exit status."""


class Instance(msgspec.Struct, frozen=True, gc=False):
    """One copy of an app or a pod.

    `app` is the definition that the instance runs. During an upgrade, this may differ from the app's current
    definition.
    """

    id: str
    app: RunSpec
    since: float
    """Time of the last change of `condition`."""
    condition: Condition = Condition.SCHEDULED
    goal: Goal = Goal.RUNNING
    incarnation: int = 1
    """Identifies the current or awaited task: 1 for the instance's first task, 2 for its second, and so on."""
    agent: TaskAgent | None = None
    task: InstanceTask | None = None
    created: float = 0.0
    others: tuple[InstanceTask, ...] = ()
    """The tasks of a pod's second and later containers. The first container's task is `task`."""
    reservation: Reservation | None = None
    crashes: CrashSeries | None = None
    """The instance's consecutive crashes, up to the end of its last task.

    They are stored, so that the count survives when another Marathon server becomes the leader.
    """
    hold: Hold | None = None
    """Set while the instance is kept stopped, so that a client can read or write the instance's volumes."""
    move: Relocation | None = None
    """Set while the instance is moving to another agent."""
    spare: ReservationSite | None = None
    """A second reservation, which no task may use.

    Before the switch, the spare is the destination of a move. After the switch, the spare is the old site.
    """
    hostname: str | None = None
    """The host name that the instance's container keeps from task to task; see `resident_containers.py`."""

    @property
    def app_id(self) -> str:
        return self.app.id

    @property
    def tasks(self) -> tuple[InstanceTask, ...]:
        """All of the instance's tasks."""
        return (self.task, *self.others) if self.task else ()

    @property
    def is_running(self) -> bool:
        """Whether the instance runs, and is meant to keep running."""
        return self.condition is Condition.RUNNING and self.goal is Goal.RUNNING

    @property
    def lost_at(self) -> float:
        """When the agent of an unreachable instance was lost. That can be long before Marathon learned of the loss."""
        status = self.task.status if self.task else None
        return status.unreachable_time.nanoseconds / 1e9 if status and status.unreachable_time else self.since

    @property
    def suspended(self) -> bool:
        """Whether the instance has been stopped and has no task, but is kept so that it can run again later."""
        return self.goal is Goal.STOPPED and self.task is None

    @property
    def awaits_restore(self) -> bool:
        """Whether the instance has lost its volumes, and is held until a client restores it or starts it empty."""
        return self.hold is not None and self.hold.reason == LOST_VOLUME_HOLD

    @property
    def site(self) -> ReservationSite | None:
        """The reservation that the instance's tasks use, or None until a reservation is confirmed."""
        if self.agent and self.reservation and self.reservation.confirmed:
            return ReservationSite(self.agent, self.reservation)
        return None

    @property
    def needs_site(self) -> bool:
        """Whether volumes must be reserved for the instance without launching a task.

        This is true in two cases: the instance is moving to another agent and has no confirmed spare yet, or the
        instance is held and has no volumes yet.
        """
        if self.goal is Goal.DECOMMISSIONED or (self.spare and self.spare.reservation.confirmed):
            return False
        if self.hold and self.hold.host and self.awaits_restore:
            return False  # no restore has asked for new volumes yet
        is_held_without_volumes = self.hold is not None and self.reservation is None and self.task is None
        return self.move is not None or is_held_without_volumes

    @property
    def task_id(self) -> str:
        """The id of the instance's current task, or else of its next task. A pod uses its first container's task."""
        if self.task:
            return self.task.id
        if isinstance(self.app, Pod):
            return self.make_container_task_id(self.app.containers[0].name)
        return f"{safe_id(self.app_id)}.{uuid.uuid5(_TASK_ID_NAMESPACE, f'{self.id}.{self.incarnation}')}"

    def make_container_task_id(self, container: str) -> str:
        """Return the id of the task of one of a pod's containers in the current incarnation."""
        return f"{self.id}.{container}.{self.incarnation}"


def safe_id(app_id: str) -> str:
    """Return an app's id in the form that is used inside other ids: `/shop/db` becomes `shop_db`."""
    return app_id.strip("/").replace("/", "_")


def derive_app_and_instance_id(task_id: str) -> tuple[str, str]:
    """Return the app id and the instance id for a task that Marathon has no record of.

    Both are derived from the task's id, which has one of two forms. An app's task id looks like `shop_db.UUID`. A pod's
    task id begins with the instance's id, as in `shop_db.instance-UUID.container.1`. Earlier releases of mesosctl used
    the second form for apps too.
    """
    name, separator, rest = task_id.partition(_INSTANCE_SEPARATOR)
    if separator:
        return f"/{name.replace('_', '/')}", f"{name}{_INSTANCE_SEPARATOR}{rest.partition('.')[0]}"
    name, _, task_uuid = task_id.rpartition(".")
    return f"/{name.replace('_', '/')}", f"{name}.marathon-{task_uuid}"


class Action(msgspec.Struct, frozen=True):
    """What a step of a deployment does to one app.

    `name` is StartApplication, StopApplication, ScaleApplication or RestartApplication.
    """

    name: str
    app: str
    pod: bool = False
    """Whether `app` is a pod."""

    def json(self) -> dict[str, str]:
        """Return the action as the API shows it. For a pod, the names are StartPod and so on."""
        if self.pod:
            return {"action": self.name.replace("Application", "Pod"), "pod": self.app}
        return {"action": self.name, "app": self.app}


class Step(msgspec.Struct, frozen=True):
    """Actions of a deployment that happen at the same time."""

    actions: tuple[Action, ...]


class Deployment(msgspec.Struct, frozen=True):
    """The steps that lead from the tree of app definitions `original` to the tree `target`.

    `version` is the version of `target`.
    """

    id: str
    version: str
    original: Group
    target: Group
    steps: tuple[Step, ...]
    kills: dict[str, tuple[str, ...]] = {}
    """Instances to kill first when an app is scaled down, by app."""
    startup_check: StartupCheck | None = None
    undoes: bool = False
    """Whether it is a rollback, whose steps wait for an app only for that app's start-up time."""

    @property
    def affected(self) -> tuple[str, ...]:
        """Ids of the apps that the deployment changes."""
        return tuple(dict.fromkeys(action.app for step in self.steps for action in step.actions))


class ReadinessResult(msgspec.Struct, frozen=True):
    """The state of one readiness check of one task.

    The HTTP response is kept only if the check sets `preserveLastResponse`.
    """

    app: str
    name: str
    task_id: str
    ready: bool
    status: int | None = None
    content_type: str | None = None
    body: str | None = None
    cause: str = ""
    """Why the last attempt failed."""


class Progress(msgspec.Struct, frozen=True):
    """A deployment in progress. `step` counts from 1; it is 0 before the first step."""

    deployment: Deployment
    step: int
    readiness: tuple[ReadinessResult, ...] = ()


class HealthResult(msgspec.Struct, frozen=True):
    """The state of one health check of one instance, as the API shows it in `healthCheckResults`."""

    alive: bool
    consecutive_failures: int = 0
    first_success: float | None = None
    last_success: float | None = None
    last_failure: float | None = None
    last_failure_cause: str | None = None


class UnusedOffer(msgspec.Struct, frozen=True):
    """An offer that was declined."""

    offer: Offer
    reasons: tuple[str, ...]
    """The reasons, under the names that `/v2/queue` shows, such as UnfulfilledRole or InsufficientCpus."""
    at: float


class QueueItem(msgspec.Struct, frozen=True):
    """The waiting instances of an app, as in `/v2/queue`."""

    app: RunSpec
    count: int
    since: float
    """Time at which the app began to wait."""
    delayed_until: float
    """The earliest time of the next launch, which is in the past if there is no delay."""
    processed: int
    """The number of offers that were examined for the app."""
    unused: int
    """The number of examined offers that were declined."""
    last_unused_at: float | None
    last_used_at: float | None
    reject_launch_attempt: dict[str, tuple[int, int]]
    """For each reason to decline an offer, two counts: the offers declined for it, and the offers checked for it.

    The reasons are in the order in which they are checked.
    """
    reject_last_offers: dict[str, tuple[int, int]]
    """Like `reject_launch_attempt`, but counting only the last offer of each agent."""
    last_unused_offers: tuple[UnusedOffer, ...]


class HistoryEvent(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """An event in the history of an app or a pod.

    Repetitions of an event share one entry. `count` and `first_at` then cover all repetitions, while `at`, `message`
    and `task` describe the last repetition.
    """

    at: float
    kind: str
    """The value of an `EventKind`.

    It is a plain string because, after a downgrade of mesosctl, the store may contain kinds that this release does not
    know.
    """
    message: str
    by: str | None
    """The user who caused the event, if there is one."""
    version: str
    deployment: str | None = None
    fields: tuple[str, ...] = ()
    """For a change of the definition, the fields that were changed."""
    task: TaskPlace | None = None
    exit_status: int | None = None
    count: int = 1
    first_at: float | None = None


class ImagePin(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The image that one configuration of an app with a moving tag runs; see `image_pins.py`."""

    configuration: str
    """The version of the definition. Any change except scaling begins a new configuration, and so does a restart."""
    mode: ImageMode
    image: UsedImage = UsedImage()
    """The image that has run. Until the mode is PINNED, it is the image of the previous configuration, if any."""
    before_restart: str = ""
    """If a restart has made this configuration, the configuration that it replaced."""
    before_change: str = ""
    """The last configuration that had another definition."""
    other_builds: tuple[str, ...] = ()
    """The agents that ran another build when this configuration was replaced, each as `SHORT_ID@HOST`."""
    is_restored: bool = False
    """Whether a rollback has returned to this image."""


class Assessment(NamedTuple):
    """Whether an instance works; see `availability.py`."""

    state: Availability
    waits_for: WaitsFor | None = None
    port: int | None = None
    """The index of the required port that the instance waits for."""
    is_protected: bool = False
    """Whether the instance runs the version that its app's release would return to."""
    may_recover: bool = False
    """Whether the instance is down only for failed health checks, and has not used up its `maxConsecutiveFailures`."""

    @property
    def closed_port(self) -> int | None:
        return self.port if self.state is Availability.STARTING else None


def has_checks(app: RunSpec) -> bool:
    return app.has_health_checks or bool(app.readinessChecks)


def has_http_check(app: RunSpec) -> bool:
    """Return whether a check needs an answer to HTTP. A TCP or COMMAND check may pass while the server hangs."""
    return isinstance(app, App) and bool(app.readinessChecks or any("HTTP" in one.protocol for one in app.healthChecks))


class KnownVersion(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A version whose definition and image are kept, with the indexes of the ports that it uses."""

    version: str
    configuration: str
    ports: tuple[int, ...] = ()
    """The ports on which all instances listen. Each replacement must open them before an old instance stops."""
    shared_ports: tuple[int, ...] = ()
    """The ports on which only some instances listen, the others being standbys. One replacement must open them."""
    http_ports: tuple[int, ...] = ()
    """The ports to which the ingress routes HTTP, and at which an instance has answered a request."""


class GroupChange(msgspec.Struct, frozen=True):
    """The dependencies of a group before and after a release. `before` is None if the release has created it."""

    id: str
    before: tuple[str, ...] | None
    after: tuple[str, ...]


class Release(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A change of one app that has a `StartupCheck`. `ReleaseStatus` describes the fields that clients see."""

    id: str
    deployment: str
    version: str
    configuration: str
    """The configuration that is being rolled out. In a rollback, it is that of `target`."""
    policy: StartupCheck
    state: str = ReleaseState.DEPLOYING
    added_since: float = 0.0
    """If the release only scales the app, when it began. Older instances are not judged."""
    target: KnownVersion | None = None
    """The version that a rollback restores, with `target_instances` instances."""
    target_instances: int = 0
    is_new: bool = False
    """Whether a rollback takes back the app's creation. It removes the app, or suspends one that has volumes."""
    groups: tuple[GroupChange, ...] = ()
    """The changes of groups that a rollback takes back. Only the first app of a release has them."""
    earlier_stable_seconds: float = 0.0
    """The longest trial of the releases that this one has overridden. Their versions must still pass it to be good."""
    undone: str = ""
    """The configuration that a rollback has begun to replace. It never becomes good, even if the rollback stops."""
    restores: KnownVersion | None = None
    """If the user has asked for an earlier good version, that version. Its ports replace those of `target`."""
    failed_app: str = ""
    reason: str = ""
    symptom: Symptom | None = None
    note: str = ""

    @property
    def may_roll_back(self) -> bool:
        return self.policy.rolls_back and self.state == ReleaseState.DEPLOYING

    def is_replacement(self, instance: Instance) -> bool:
        return config_version(instance.app) == self.configuration and instance.created >= self.added_since

    def compute_stable_seconds(self, app: RunSpec) -> float:
        """Return how long the replacements must keep working. A version that has run before mostly needs no trial."""
        has_run_before = self.state == ReleaseState.ROLLING_BACK or self.added_since > 0
        # Without checks, only time shows whether an instance works on the host that a drain has moved it to.
        is_unchecked_move = self.policy.is_move and not has_checks(app)
        return 0.0 if has_run_before and not is_unchecked_move else self.policy.stable_seconds

    def to_status(self) -> ReleaseStatus:
        return ReleaseStatus(
            id=self.id,
            version=self.version,
            state=self.state,
            rolls_back=self.policy.rolls_back,
            is_move=self.policy.is_move,
            deployment=self.deployment,
            rollback_version=self.target.version if self.target else "",
            rollback_instances=self.target_instances,
            restored_version=self.restores.version if self.restores else "",
            failed_app=self.failed_app,
            reason=self.reason,
            symptom=self.symptom,
            note=self.note,
        )


class Move(msgspec.Struct, frozen=True):
    """A drain's scaling of an app to `count` instances.

    It outlasts its release, so that an added instance which never listens cannot pass for a standby later.
    """

    since: float
    configuration: str
    count: int


class Handover(msgspec.Struct, frozen=True, omit_defaults=True):
    """A URL that an app is taking over from another; see `handovers.py`."""

    route: IngressRoute
    """The route by which the other app has served the URL. It has no other claim."""
    port_name: str | None = None
    """The name of that route's port, whose index may change with the other app's next version."""
    is_taken: bool = False

    @property
    def claim(self) -> IngressClaim:
        return min(self.route.claims)


_ENDED_STATES = (ReleaseState.SUCCEEDED, ReleaseState.ROLLED_BACK)


class ReleaseRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """An app's last good version, its latest release, and its unfinished drain."""

    last_good: KnownVersion | None = None
    release: Release | None = None
    move: Move | None = None
    earlier_good: tuple[KnownVersion, ...] = ()
    """The predecessors of `last_good`, the newest first. Only their ports are kept, for a rollback to one of them."""
    trial_task: str = ""
    """A task in a long trial, which has worked since `trial_since`. A new leader could not know that otherwise."""
    trial_since: float = 0.0
    routed: str = ""
    """The configuration whose routes the ingress gets, while instances need different ones; see `route_switch.py`."""
    handovers: tuple[Handover, ...] = ()

    @property
    def open_release(self) -> Release | None:
        """The latest release, unless it has ended with a version that works or that the user has kept for good."""
        release = self.release
        if release is None or (release.state == ReleaseState.STOPPED and release.target is None):
            return None
        return None if release.state in _ENDED_STATES else release

    @property
    def baseline(self) -> KnownVersion | None:
        """The version whose ports all instances must open."""
        release = self.open_release
        return release.target if release and release.target else self.last_good

    @property
    def known_versions(self) -> list[KnownVersion]:
        return [known for known in (self.last_good, self.baseline) if known]

    def find_good_version(self, configuration: str) -> KnownVersion | None:
        versions = filter(None, (self.last_good, *self.earlier_good))
        return next((known for known in versions if known.configuration == configuration), None)

    def is_restartable(self, instance: Instance) -> bool:
        """Return whether this is an old instance that gets a new task of the last good version when its task exits."""
        release, configuration = self.open_release, config_version(instance.app)
        if not (release and self.last_good) or instance.app.resident:
            return False
        return self.last_good.configuration == configuration != release.configuration

    def is_added_by_move(self, instance: Instance) -> bool:
        move = self.move
        return bool(move and instance.created >= move.since and config_version(instance.app) == move.configuration)


class AppHistory(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The history of an app or a pod. Each list has the oldest entry first."""

    changes: tuple[HistoryEvent, ...] = ()
    """Events that concern the app's definition and its deployments."""
    incidents: tuple[HistoryEvent, ...] = ()
    """Events that concern the app's instances."""
    ended: tuple[TaskPlace, ...] = ()
    """Where the app's most recently ended tasks ran, so that their logs can be found."""
    images: tuple[ImagePin, ...] = ()
    releases: ReleaseRecord = ReleaseRecord()
    end_times: tuple[float, ...] = ()
    """When the tasks in `ended` did end, and the one before them. Releases before 0.9 did not store this."""


class Snapshot(msgspec.Struct, frozen=True):
    """The whole content of the store, as a new leader loads it."""

    root: Group
    instances: tuple[Instance, ...] = ()
    deployments: tuple[Deployment, ...] = ()
    histories: dict[str, AppHistory] = {}
    jobs: StoredJobs = field(default_factory=StoredJobs)
    kept_definitions: tuple[RunSpec, ...] = ()
    """The definitions that the histories' release records refer to."""
