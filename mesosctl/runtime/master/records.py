"""The Mesos master's in-memory records of frameworks, tasks, executors, agents and offers.

`state.State` holds these records, and the other modules of the master change them. Ids are plain strings here, and
times are in seconds since the epoch unless stated otherwise.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import lru_cache
from math import inf

import msgspec
from msgspec import Struct

from mesosctl.runtime.addresses import format_host_and_port
from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.clock import Timer
from mesosctl.runtime.master.volume_ledger import VolumeLedger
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
"""How many acknowledgements of status updates the master remembers for each agent."""


def resources_of(resources: tuple[Resource, ...]) -> Resources:
    """Convert the resources of a protocol message to `Resources`. Raises ResourcesError if they are invalid.

    The result is cached, because many tasks have the same resources.
    """
    try:
        return _convert_cached(resources)
    # The resources include a volume with secrets, which cannot be hashed for the cache.
    except TypeError:
        return Resources.from_messages(resources)


_convert_cached = lru_cache(maxsize=4096)(Resources.from_messages)


class MasterTask(Struct, eq=False, gc=False):
    """A task that was sent to an agent. `executor_id` is None if the task runs under the built-in command executor.

    There may be hundreds of thousands of tasks, so `gc=False` tells Python's garbage collector to ignore these objects.
    `TaskStatus` has the same setting. This is safe because neither a task nor a status is ever part of a reference
    cycle.
    """

    info: TaskInfo
    framework_id: str
    agent_id: str
    executor_id: str | None
    resources: Resources
    state: TaskState = TaskState.TASK_STAGING
    """The newest state that the agent has reported. The framework may not have been told about it yet."""
    statuses: tuple[TaskStatus, ...] = ()
    """The statuses that were sent to the framework. Of consecutive statuses with the same state, only the last is
    kept.
    """
    last_sent_status: TaskStatus | None = None
    """The last status that was sent to the framework. None until the first status has been sent."""

    @property
    def id(self) -> str:
        return self.info.task_id.value

    @property
    def last_sent_state(self) -> TaskState:
        """The state that the framework knows."""
        return self.last_sent_status.state if self.last_sent_status else self.state

    @property
    def ended(self) -> bool:
        return self.state in TERMINAL


@dataclass(eq=False)
class MasterExecutor:
    """An executor that runs on an agent. `resources` are for the executor itself, and exclude its tasks' resources."""

    info: ExecutorInfo
    framework_id: str
    agent_id: str
    resources: Resources

    @property
    def id(self) -> str:
        return self.info.executor_id.value


@dataclass(eq=False)
class MasterOffer:
    """An outstanding offer of one agent's resources to one framework."""

    id: str
    framework_id: str
    agent_id: str
    role: str
    resources: Resources
    sent_at: float
    """When the offer was made, by the monotonic clock."""
    earlier_holders: frozenset[str] = frozenset()
    """If the framework was served first because the resources were held up: the frameworks that had them before."""
    timeout: Timer | None = None


@dataclass
class Conduct:
    """How a framework has asked for offers and answered them (see `held_offers.py`), by the monotonic clock."""

    asked_at: float = -inf
    """When the framework last sent SUBSCRIBE or REVIVE."""
    revived_at: float | None = None
    is_responsive: bool = False
    """Whether the framework has answered an offer, and has not let any become overdue since."""
    silent_since: float | None = None
    """When the first offer was made that the framework has let become overdue since its last timely answer."""
    excused_until: float = -inf
    """Until when the framework may hold offers for longer, because it has shown that it is slow."""


@dataclass(frozen=True)
class PendingInverseOffer:
    """An unanswered request that a framework leave an agent, because the agent is scheduled for maintenance."""

    message: offers.InverseOffer
    framework_id: str
    agent_id: str
    stream: str | None
    """The stream on which the request was sent to the scheduler."""
    sent_at: float
    """When the request was made, by the monotonic clock."""


@dataclass(eq=False)
class Framework:
    """A scheduler, such as Marathon, with its tasks, executors and offers.

    The master keeps a framework while the scheduler is subscribed, and after a disconnection until the framework's
    failover timeout ends. A new master also recreates the frameworks whose tasks the agents report.
    """

    info: FrameworkInfo
    registered: float
    """When the framework was added to this master."""
    max_completed: int
    max_unreachable: int
    stream: str | None = None
    """The stream of the scheduler, or None while the scheduler is disconnected."""
    pid: str | None = None
    """The address of the scheduler that subscribed last, if it uses the old libmesos driver instead of HTTP."""
    aborted: bool = False
    """Whether the scheduler's libmesos driver was aborted. An aborted framework gets no more offers."""
    recovered: bool = False
    """Whether the master knows the framework only from agents' reports. Its scheduler has not subscribed here yet."""
    reregistered: float = 0.0
    """When a scheduler last subscribed again for this framework, or 0 if that has not happened."""
    unregistered: float = 0.0
    """When the framework was removed, or 0 if it has not been."""
    suppressed: set[str] = field(default_factory=set)
    """The roles for which the framework has asked not to get offers."""
    offer_constraints: OfferConstraints = field(default_factory=OfferConstraints)
    tasks: dict[str, MasterTask] = field(default_factory=dict)
    unreachable: dict[str, MasterTask] = field(default_factory=dict)
    """The framework's tasks on unreachable agents, by task id. There are at most `max_unreachable`."""
    completed: deque[MasterTask] = field(init=False)
    """The framework's history: the last `max_completed` tasks that have ended."""
    executors: dict[tuple[str, str], MasterExecutor] = field(default_factory=dict)
    """The framework's executors, by agent id and executor id."""
    offers: dict[str, MasterOffer] = field(default_factory=dict)
    conduct: Conduct = field(default_factory=Conduct)
    used: Resources = field(default_factory=Resources)
    counters: Counter[tuple[str, str | None]] = field(default_factory=Counter)
    """Counts for the metrics, such as how many offers the framework has declined.

    The keys are `("calls", type)`, `("events", type)`, `("operations", type)`, `("terminal", task state)` and
    `("offers", outcome)`. The outcome is "sent", "accepted", "declined" or "rescinded".
    """
    heartbeat: Timer | None = None
    failover: Timer | None = None
    """The timer that removes the framework if its scheduler does not reconnect in time."""

    def __post_init__(self) -> None:
        self.completed = deque(maxlen=self.max_completed)

    @property
    def framework_id(self) -> FrameworkID:
        # The master gives every framework an id.
        assert self.info.id is not None
        return self.info.id

    @property
    def id(self) -> str:
        return self.framework_id.value

    @property
    def connected(self) -> bool:
        return self.stream is not None

    @property
    def active(self) -> bool:
        """Whether the framework gets offers."""
        return self.connected and not self.aborted

    @property
    def roles(self) -> tuple[str, ...]:
        return get_framework_roles(self.info)

    def has_capability(self, capability: Capability) -> bool:
        return any(declared.type is capability for declared in self.info.capabilities)

    @property
    def form(self) -> Form:
        """The format of reservations that the framework understands."""
        return Form.REFINED if self.has_capability(Capability.RESERVATION_REFINEMENT) else Form.SIMPLE

    def complete(self, task: MasterTask) -> None:
        """Move a task from `tasks` to the history."""
        self.tasks.pop(task.id, None)
        self.completed.append(task)

    def add_completed_tasks(self, tasks: Iterable[MasterTask]) -> None:
        """Add tasks to the history that ended before this master became the leader. Only the newest tasks are kept."""
        known_keys = {(task.agent_id, task.id) for task in self.completed}
        new_tasks = [task for task in tasks if task.id not in self.tasks and (task.agent_id, task.id) not in known_keys]
        if new_tasks:
            self.completed = deque(
                sorted([*self.completed, *new_tasks], key=_last_status_time), maxlen=self.max_completed
            )

    def mark_task_unreachable(self, task: MasterTask) -> None:
        """Move a task from `tasks` to `unreachable`. If `unreachable` grows too large, drop its oldest task."""
        self.tasks.pop(task.id, None)
        self.unreachable[task.id] = task
        while len(self.unreachable) > self.max_unreachable:
            oldest_id = next(iter(self.unreachable))
            del self.unreachable[oldest_id]


def is_multi_role(info: FrameworkInfo) -> bool:
    return any(capability.type is Capability.MULTI_ROLE for capability in info.capabilities)


def get_framework_roles(info: FrameworkInfo) -> tuple[str, ...]:
    return info.roles if is_multi_role(info) else (info.role or "*",)


def _last_status_time(task: MasterTask) -> float:
    return (task.last_sent_status.timestamp or 0.0) if task.last_sent_status else 0.0


class Restriction(Struct, frozen=True):
    """An operator's decision to deactivate an agent, so that its resources are not offered.

    If `drain` is set, the agent is also being drained of its tasks, or has been drained.
    """

    drain: DrainInfo | None = msgspec.field(name="drain", default=None)


@dataclass(eq=False)
class RegisteredAgent:
    """An agent that has registered with this master or an earlier leader. The agent may be disconnected."""

    id: str
    info: AgentInfo
    ip: str
    version: str
    total: Resources
    registered: float
    """When the agent first registered."""
    order: tuple[int, int] = (0, 0)
    """The sequence number of the agent's newest registration.

    The pair counts the starts of the agent process, and the attempts to register since that start. For example, (3, 2)
    is the second attempt after the third start. The master compares these numbers to recognize an older registration
    that arrives late.
    """
    capabilities: tuple[AgentInfo.Capability, ...] = ()
    stream: str | None = None
    reregistered: float = 0.0
    """When the agent last registered again, or 0 if it has registered only once."""
    checkpointed: tuple[Resource, ...] = ()
    """The dynamic reservations and persistent volumes that the agent must store on its disk."""
    volumes: VolumeLedger = field(default_factory=VolumeLedger)
    tasks: dict[tuple[str, str], MasterTask] = field(default_factory=dict)
    """The agent's tasks, by framework id and task id."""
    executors: dict[tuple[str, str], MasterExecutor] = field(default_factory=dict)
    """The agent's executors, by framework id and executor id."""
    used: dict[str, Resources] = field(default_factory=dict)
    """The resources in use, by framework id."""
    offers: dict[str, MasterOffer] = field(default_factory=dict)
    kills_sent: set[tuple[str, str]] = field(default_factory=set)
    """The tasks that the agent was told to kill, by framework id and task id.

    If the agent reconnects and still has such a task, the master repeats the request to kill it.
    """
    unavailability: Unavailability | None = None
    """The period in which the agent's machine is scheduled for maintenance, if any."""
    restriction: Restriction | None = None
    """Set while an operator has deactivated or drained the agent."""
    drain_started: float | None = None
    """When the draining of the agent began, as far as this master knows."""
    acknowledged: dict[bytes, None] = field(default_factory=dict)
    """An ordered set of the uuids of the latest status updates that frameworks have acknowledged.

    If the agent repeats such an update, the master repeats the acknowledgement.
    """
    ping: Timer | None = None
    missed_pings: int = 0
    ponged: bool = True
    """Whether the agent has answered the latest ping."""
    answers_probes: bool = False
    """Whether the master's test connections ("probes") reach the agent's port.

    If so, no firewall drops the probes. When probes later go unanswered, the master can conclude that the host is lost
    (see `host_watch.py`).
    """

    @property
    def connected(self) -> bool:
        return self.stream is not None

    @property
    def pid(self) -> str:
        """The address of the agent's process in the form that Apache Mesos calls a PID."""
        return f"slave(1)@{format_host_and_port(self.ip, self.info.port)}"

    @property
    def active(self) -> bool:
        """Whether the agent's resources may be offered."""
        return self.connected and self.restriction is None

    @property
    def drain(self) -> DrainInfo | None:
        return self.restriction.drain if self.restriction else None

    @property
    def machine(self) -> tuple[str, str]:
        """The key of the agent's host in the maintenance schedule: the host name in lower case, and the IP address."""
        return self.info.hostname.lower(), self.ip

    def __str__(self) -> str:
        """Describe the agent like Mesos does in messages."""
        return f"{self.id} at {self.pid} ({self.info.hostname})"

    def update_from_registration(self, agent: RegisteredAgent) -> None:
        """Copy the data of a newer registration of this agent, except for the tasks, which `AgentReconciler` merges."""
        self.info = agent.info
        self.ip = agent.ip
        self.version = agent.version
        self.total = agent.total
        self.reregistered = agent.reregistered
        self.checkpointed = agent.checkpointed
        self.capabilities = agent.capabilities
        self.order = agent.order
        self.answers_probes = agent.answers_probes

    def add_used_resources(self, framework: Framework, resources: Resources) -> None:
        """Count resources as used by a framework, both on this agent and in the framework's total."""
        self.used[framework.id] = self.used.get(framework.id, NOTHING) + resources
        framework.used = framework.used + resources

    def note_acknowledged(self, uuid: bytes) -> None:
        """Remember that a status update was acknowledged, and forget the oldest one if there are too many."""
        self.acknowledged[uuid] = None
        if len(self.acknowledged) > REMEMBERED_ACKNOWLEDGEMENTS:
            oldest_uuid = next(iter(self.acknowledged))
            del self.acknowledged[oldest_uuid]

    def subtract_used_resources(self, framework: Framework, resources: Resources) -> None:
        """Stop counting resources as used by a framework, both on this agent and in the framework's total."""
        remaining = self.used.get(framework.id, NOTHING) - resources
        if remaining:
            self.used[framework.id] = remaining
        else:
            self.used.pop(framework.id, None)
        framework.used = framework.used - resources


@dataclass(frozen=True)
class UnreachableAgent:
    """An agent that the master has marked unreachable, with the time of that decision."""

    agent: RegisteredAgent
    since: TimeInfo
