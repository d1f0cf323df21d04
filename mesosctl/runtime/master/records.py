"""The records of frameworks, tasks, executors, agents and offers in the master's memory. Ids are plain strings."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import lru_cache

import msgspec
from msgspec import Struct

from mesosctl.runtime.addresses import address_text
from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.clock import Timer
from mesosctl.runtime.protocol import offers
from mesosctl.runtime.protocol.basics import FrameworkID, TimeInfo, Unavailability
from mesosctl.runtime.protocol.cluster import AgentInfo, DrainInfo, FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.scheduler import OfferConstraints
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.resources import Form, Resources

Capability = FrameworkInfo.Capability.Type

NOTHING = Resources()
REMEMBERED_ACKNOWLEDGEMENTS = 1024
"""How many acknowledgements are remembered for each agent."""


def resources_of(resources: tuple[Resource, ...]) -> Resources:
    """Convert the resources of a message. Cached, as many tasks have the same. Raises ResourcesError."""
    try:
        return _remembered(resources)
    except TypeError:  # a volume with secrets, which cannot be hashed
        return Resources.of(resources)


_remembered = lru_cache(maxsize=4096)(Resources.of)


class MasterTask(Struct, eq=False, gc=False):
    """A task that was sent to an agent. `executor_id` is None for tasks of the command executor.

    There may be hundreds of thousands. The garbage collector ignores them and their statuses (`gc`), as they refer to
    nothing that refers back.
    """

    info: TaskInfo
    framework_id: str
    agent_id: str
    executor_id: str | None
    resources: Resources
    state: TaskState = TaskState.TASK_STAGING
    """The newest state, which the framework may not know yet."""
    statuses: tuple[TaskStatus, ...] = ()
    """The statuses that the framework got. Of consecutive ones with the same state only the newest is kept."""
    told: TaskStatus | None = None
    """The status that the framework got last."""

    @property
    def id(self) -> str:
        return self.info.task_id.value

    @property
    def told_state(self) -> TaskState:
        """The state that the framework knows."""
        return self.told.state if self.told else self.state

    @property
    def ended(self) -> bool:
        return self.state in TERMINAL


@dataclass(eq=False)
class MasterExecutor:
    info: ExecutorInfo
    framework_id: str
    agent_id: str
    resources: Resources

    @property
    def id(self) -> str:
        return self.info.executor_id.value


@dataclass(eq=False)
class MasterOffer:
    id: str
    framework_id: str
    agent_id: str
    role: str
    resources: Resources
    timeout: Timer | None = None


@dataclass(frozen=True)
class PendingInverseOffer:
    """An inverse offer that the scheduler has not answered."""

    message: offers.InverseOffer
    framework_id: str
    agent_id: str
    stream: str | None
    """The stream of the scheduler that got it."""
    made: float
    """When it was made, by the monotonic clock."""


@dataclass(eq=False)
class Framework:
    """A framework: known as long as it is subscribed, within its failover timeout, or has tasks on agents."""

    info: FrameworkInfo
    registered: float
    max_completed: int
    max_unreachable: int
    stream: str | None = None
    """The stream of the scheduler. None while it is disconnected."""
    pid: str | None = None
    """The address of the scheduler that subscribed last, if it uses libmesos' driver."""
    aborted: bool = False
    """Whether its driver was aborted: it takes no more offers."""
    recovered: bool = False
    """Whether only agents have reported it: it has not subscribed since this master leads."""
    reregistered: float = 0.0
    unregistered: float = 0.0
    suppressed: set[str] = field(default_factory=set)
    offer_constraints: OfferConstraints = field(default_factory=OfferConstraints)
    tasks: dict[str, MasterTask] = field(default_factory=dict)
    unreachable: dict[str, MasterTask] = field(default_factory=dict)
    completed: deque[MasterTask] = field(init=False)
    executors: dict[tuple[str, str], MasterExecutor] = field(default_factory=dict)
    """By agent and executor."""
    offers: dict[str, MasterOffer] = field(default_factory=dict)
    used: Resources = field(default_factory=Resources)
    counters: Counter[tuple[str, str | None]] = field(default_factory=Counter)
    """Counts by ("calls", type), ("events", type), ("terminal", state of a task), ("operations", type) and ("offers",
    "sent", "accepted", "declined" or "rescinded")."""
    heartbeat: Timer | None = None
    failover: Timer | None = None

    def __post_init__(self) -> None:
        self.completed = deque(maxlen=self.max_completed)

    @property
    def framework_id(self) -> FrameworkID:
        assert self.info.id is not None  # the master gives one to every framework
        return self.info.id

    @property
    def id(self) -> str:
        return self.framework_id.value

    @property
    def connected(self) -> bool:
        return self.stream is not None

    @property
    def active(self) -> bool:
        """Whether it gets offers."""
        return self.connected and not self.aborted

    @property
    def roles(self) -> tuple[str, ...]:
        if self.can(Capability.MULTI_ROLE):
            return self.info.roles
        return (self.info.role or "*",)

    def can(self, capability: Capability) -> bool:
        return any(own.type is capability for own in self.info.capabilities)

    @property
    def form(self) -> Form:
        """The form in which it reads and writes reservations."""
        return Form.REFINED if self.can(Capability.RESERVATION_REFINEMENT) else Form.SIMPLE

    def complete(self, task: MasterTask) -> None:
        """Move a task from the running ones to the history."""
        self.tasks.pop(task.id, None)
        self.completed.append(task)

    def remember(self, tasks: Iterable[MasterTask]) -> None:
        """Add tasks that ended before this master led. Only the newest completed tasks are kept."""
        known = {(task.agent_id, task.id) for task in self.completed}
        new = [task for task in tasks if task.id not in self.tasks and (task.agent_id, task.id) not in known]
        if new:
            self.completed = deque(sorted([*self.completed, *new], key=_last_told), maxlen=self.max_completed)

    def lose_sight_of(self, task: MasterTask) -> None:
        """Move a task to the unreachable ones. The oldest of too many are dropped."""
        self.tasks.pop(task.id, None)
        self.unreachable[task.id] = task
        while len(self.unreachable) > self.max_unreachable:
            del self.unreachable[next(iter(self.unreachable))]


def _last_told(task: MasterTask) -> float:
    return (task.told.timestamp or 0.0) if task.told else 0.0


class Restriction(Struct, frozen=True):
    """A decision of operators: the agent is deactivated, and perhaps draining or drained."""

    drain: DrainInfo | None = msgspec.field(name="drain", default=None)


@dataclass(eq=False)
class RegisteredAgent:
    """A registered agent. It may be disconnected for a while."""

    id: str
    info: AgentInfo
    ip: str
    version: str
    total: Resources
    registered: float
    order: tuple[int, int] = (0, 0)
    """The `order` of its newest registration."""
    capabilities: tuple[AgentInfo.Capability, ...] = ()
    stream: str | None = None
    reregistered: float = 0.0
    checkpointed: tuple[Resource, ...] = ()
    tasks: dict[tuple[str, str], MasterTask] = field(default_factory=dict)
    """By framework and task."""
    executors: dict[tuple[str, str], MasterExecutor] = field(default_factory=dict)
    """By framework and executor."""
    used: dict[str, Resources] = field(default_factory=dict)
    """By framework."""
    offers: dict[str, MasterOffer] = field(default_factory=dict)
    killed: set[tuple[str, str]] = field(default_factory=set)
    """Tasks to kill, by framework and task. If the agent comes back with one, it is told to kill it again."""
    unavailability: Unavailability | None = None
    """When its machine will be maintained."""
    restriction: Restriction | None = None
    """None: operators have not deactivated it."""
    drain_started: float | None = None
    """Since when it is draining, in seconds since the epoch, as far as this master knows."""
    acknowledged: dict[bytes, None] = field(default_factory=dict)
    """The uuids of the latest acknowledged updates. If such an update comes again, the agent is told again."""
    ping: Timer | None = None
    missed_pings: int = 0
    ponged: bool = True
    answers_probes: bool = False
    """Whether a leader's probes reach its port, so that no firewall would explain their silence (`host_watch`)."""

    @property
    def connected(self) -> bool:
        return self.stream is not None

    @property
    def pid(self) -> str:
        return pid(self.ip, self.info.port)

    @property
    def active(self) -> bool:
        """Whether its resources may be offered."""
        return self.connected and self.restriction is None

    @property
    def drain(self) -> DrainInfo | None:
        return self.restriction.drain if self.restriction else None

    @property
    def machine(self) -> tuple[str, str]:
        return self.info.hostname.lower(), self.ip

    def __str__(self) -> str:
        """Describe the agent like Mesos does in messages."""
        return f"{self.id} at {self.pid} ({self.info.hostname})"

    def come_back(self, agent: RegisteredAgent) -> None:
        """Take over the data of a new registration. `AgentReconciler` handles the tasks."""
        self.info, self.ip, self.version, self.total = agent.info, agent.ip, agent.version, agent.total
        self.reregistered, self.checkpointed = agent.reregistered, agent.checkpointed
        self.capabilities, self.order = agent.capabilities, agent.order
        self.answers_probes = agent.answers_probes

    def hold(self, framework: Framework, resources: Resources) -> None:
        """Account for resources that a framework uses from now on."""
        self.used[framework.id] = self.used.get(framework.id, NOTHING) + resources
        framework.used = framework.used + resources

    def note_acknowledged(self, uuid: bytes) -> None:
        self.acknowledged[uuid] = None
        if len(self.acknowledged) > REMEMBERED_ACKNOWLEDGEMENTS:
            del self.acknowledged[next(iter(self.acknowledged))]

    def release(self, framework: Framework, resources: Resources) -> None:
        left = self.used.get(framework.id, NOTHING) - resources
        if left:
            self.used[framework.id] = left
        else:
            self.used.pop(framework.id, None)
        framework.used = framework.used - resources


def pid(ip: str, port: int) -> str:
    """Return the name of an agent process, like in Mesos."""
    return f"slave(1)@{address_text(ip, port)}"


@dataclass(frozen=True)
class Unreachable:
    """An agent that does not answer, and since when."""

    agent: RegisteredAgent
    since: TimeInfo
