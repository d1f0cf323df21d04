"""The state that all parts of the master share: its records, its clock, and functions that send events and messages."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.master.actions import Change, Emit, ToAgent, ToScheduler
from mesosctl.runtime.master.allocator import Allocator
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.records import (
    Capability,
    Framework,
    MasterOffer,
    MasterTask,
    PendingInverseOffer,
    RegisteredAgent,
    Unreachable,
)
from mesosctl.runtime.master.registrar import Registrar
from mesosctl.runtime.protocol.basics import AgentID, MachineID, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.quota import QuotaConfig
from mesosctl.runtime.protocol.scheduler import Event
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.timings import Timings


class MasterTimings:
    """Durations of the parts of the master that may take long."""

    def __init__(self) -> None:
        self.allocation = Timings()
        self.allocation_latency = Timings()
        """From the first reason for an allocation to its beginning."""
        self.fetch = Timings()
        self.store = Timings()
        """Both timings of the registry."""


class State:
    """The records of one master. The other modules change them; nothing here decides anything."""

    def __init__(self, options: MasterOptions, clock: Clock, allocator: Allocator, emit: Emit) -> None:
        self.options = options
        self.clock = clock
        self.allocator = allocator
        self.emit = emit
        self.changed: Callable[[Change], None] = _pass_over
        """Called with each change that operators may subscribe to."""
        self.registrar = Registrar(emit, clock)
        self.started = clock.now()
        self.running_since = clock.monotonic()
        self.elected: float | None = None
        """Since when this master leads."""
        self.frameworks: dict[str, Framework] = {}
        self.completed: dict[str, Framework] = {}
        self.histories: dict[str, deque[MasterTask]] = {}
        """Tasks that ended on agents, by framework, for frameworks that are not subscribed (yet)."""
        self.agents: dict[str, RegisteredAgent] = {}
        self.agents_by_stream: dict[str, RegisteredAgent] = {}
        self.agents_by_pid: dict[str, RegisteredAgent] = {}
        self.recovered: dict[str, RegisteredAgent] = {}
        """Agents that an earlier master admitted, and that have not reregistered yet."""
        self.unreachable: dict[str, Unreachable] = {}
        self.gone: dict[str, float] = {}
        """Agents that will not come back under this id, with the time when they were marked."""
        self.offers: dict[str, MasterOffer] = {}
        self.counters: Counter[str] = Counter()
        """Numbers of events since the start, by the name after `master/` in `/metrics/snapshot`."""
        self.timings = MasterTimings()
        self.inverse_offers: dict[tuple[str, str], PendingInverseOffer] = {}
        """By framework and agent."""
        self.quotas: dict[str, QuotaConfig] = {}
        """By role. Roles with neither guarantees nor limits are missing."""
        self.weights: dict[str, float] = {}
        """By role, if they were ever set."""
        self.down: set[tuple[str, str]] = set()
        """Machines whose agents may not register (see `machine_key`)."""
        self.arriving: list[Callable[[RegisteredAgent], None]] = []
        """Called for an agent with a new id. What they write to the registry is durable before it is admitted."""
        self.admitted: list[Callable[[RegisteredAgent], None]] = []
        """Called with every agent that has registered, after the allocator knows it."""
        self._next = {"framework": 0, "agent": 0, "offer": 0}

    def permit(self, framework: FrameworkInfo) -> Permit:
        """Return the permissions of a framework."""
        return Permit(self.options.acls, framework.principal)

    def new_framework_id(self) -> str:
        """Return a new id. Schedulers may choose ids of this form themselves, so taken ones are skipped."""
        while True:
            framework_id = f"{self.options.info.id}-{self._count('framework'):04d}"
            if framework_id not in self.frameworks and framework_id not in self.completed:
                return framework_id

    def new_agent_id(self) -> str:
        """Return a new id. Agents may bring their own, so known ones are skipped."""
        while True:
            agent_id = f"{self.options.info.id}-S{self._count('agent')}"
            known = (self.agents, self.recovered, self.unreachable, self.gone)
            if not any(agent_id in agent_ids for agent_ids in known):
                return agent_id

    def new_offer_id(self) -> str:
        return f"{self.options.info.id}-O{self._count('offer')}"

    def send(self, framework: Framework, event: Event) -> None:
        """Send an event to the framework's scheduler. Dropped while it is disconnected."""
        if framework.stream is not None:
            framework.counters["events", event.type] += 1
            self.emit(ToScheduler(framework.stream, event))

    def tell(self, agent: RegisteredAgent, message: agent_protocol.ToAgent) -> None:
        """Send a message to the agent. Dropped while it is disconnected."""
        if agent.stream is not None:
            self.emit(ToAgent(agent.stream, message))

    def connect(self, agent: RegisteredAgent, stream: str) -> None:
        """The agent is connected by this stream, and has this address."""
        agent.stream = stream
        self.agents_by_stream[stream] = self.agents_by_pid[agent.pid] = agent

    def disconnect(self, agent: RegisteredAgent) -> None:
        """The agent's stream has ended, or another one has replaced it."""
        if agent.stream is not None:
            del self.agents_by_stream[agent.stream]
            agent.stream = None

    def update(self, framework: Framework, status: TaskStatus) -> None:
        self.send(framework, Event(type=Event.Type.UPDATE, update=Event.Update(status=status)))

    def status(
        self,
        framework: Framework,
        task_id: str,
        agent_id: str | None,
        state: TaskState,
        reason: TaskStatus.Reason,
        message: str,
    ) -> TaskStatus:
        """Create a status of the master's own, which needs no acknowledgement, with a state that the framework
        supports."""
        return TaskStatus(
            task_id=TaskID(task_id),
            state=state_for(framework, state),
            source=TaskStatus.Source.SOURCE_MASTER,
            reason=reason,
            message=message,
            agent_id=None if agent_id is None else AgentID(agent_id),
            timestamp=self.clock.now(),
        )

    def tasks(self) -> Iterator[MasterTask]:
        """Yield the tasks of all frameworks that are not completed, including unreachable ones."""
        for framework in self.frameworks.values():
            yield from framework.tasks.values()
            yield from framework.unreachable.values()

    def agents_of(self, framework: Framework) -> Iterable[RegisteredAgent]:
        """Return the agents on which the framework has tasks or executors."""
        ids = {task.agent_id for task in framework.tasks.values()} | {agent_id for agent_id, _ in framework.executors}
        return [self.agents[agent_id] for agent_id in sorted(ids) if agent_id in self.agents]

    def _count(self, kind: str) -> int:
        number = self._next[kind]
        self._next[kind] = number + 1
        return number


def _pass_over(change: Change) -> None:
    """Ignore a change, because no operator is subscribed."""


def machine_key(machine_id: MachineID) -> tuple[str, str]:
    """Return the identity of a machine: its hostname in lower case, and its address."""
    return (machine_id.hostname or "").lower(), machine_id.ip or ""


_NEW_STATES = frozenset(
    {
        TaskState.TASK_DROPPED,
        TaskState.TASK_UNREACHABLE,
        TaskState.TASK_GONE,
        TaskState.TASK_GONE_BY_OPERATOR,
        TaskState.TASK_UNKNOWN,
    }
)


def state_for(framework: Framework, state: TaskState) -> TaskState:
    """Return TASK_LOST instead of the states that only PARTITION_AWARE frameworks support."""
    if state in _NEW_STATES and not framework.can(Capability.PARTITION_AWARE):
        return TaskState.TASK_LOST
    return state
