"""The state that all parts of the Mesos master share: its records, its clock, and the means to send messages.

The methods that send a message do no I/O. They pass an action to the callback `emit`, and `server.py` carries the
action out. An *allocation* is one run of the allocator, which decides what to offer to each framework.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.clock import Clock
from mesosctl.runtime.master.actions import Change, Emit, ToAgent, ToScheduler
from mesosctl.runtime.master.allocator.hierarchical import Allocator
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.records import (
    Capability,
    Framework,
    MasterOffer,
    MasterTask,
    PendingInverseOffer,
    RegisteredAgent,
    UnreachableAgent,
)
from mesosctl.runtime.master.registrar import Registrar
from mesosctl.runtime.protocol.basics import AgentID, MachineID, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.quota import QuotaConfig
from mesosctl.runtime.protocol.scheduler import Event
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.timings import Timings

_PARTITION_AWARE_STATES = frozenset(
    {
        TaskState.TASK_DROPPED,
        TaskState.TASK_UNREACHABLE,
        TaskState.TASK_GONE,
        TaskState.TASK_GONE_BY_OPERATOR,
        TaskState.TASK_UNKNOWN,
    }
)
"""The task states that only frameworks with the PARTITION_AWARE capability understand."""


class MasterTimings:
    """Durations of the parts of the master that may take long."""

    def __init__(self) -> None:
        self.allocation = Timings()
        self.allocation_latency = Timings()
        """The time from the first request for an allocation until the allocation starts."""
        self.fetch = Timings()
        """The time to read the registry."""
        self.store = Timings()
        """The time to write a batch of changes to the registry."""


class State:
    """The records of one master. This class makes no decisions: the other modules of the master change the records."""

    def __init__(self, options: MasterOptions, clock: Clock, allocator: Allocator, emit: Emit) -> None:
        self.options = options
        self.clock = clock
        self.allocator = allocator
        self.emit = emit
        self.changed: Callable[[Change], None] = lambda change: None
        """A callback that announces a change, such as a new task, to the subscribers of the operator API."""
        self.registrar = Registrar(emit, clock)

        self.started = clock.now()
        self.running_since = clock.monotonic()
        self.elected: float | None = None
        """When this master began to lead, or None before that."""

        self.frameworks: dict[str, Framework] = {}
        self.completed: dict[str, Framework] = {}
        """The most recently removed frameworks."""
        self.histories: dict[str, deque[MasterTask]] = {}
        """The ended tasks that agents have reported for frameworks that this master does not know yet, by framework
        id.
        """

        self.agents: dict[str, RegisteredAgent] = {}
        self.agents_by_stream: dict[str, RegisteredAgent] = {}
        self.agents_by_pid: dict[str, RegisteredAgent] = {}
        """The registered agents by their PID, which is Mesos' name for the address of a process."""
        self.recovered: dict[str, RegisteredAgent] = {}
        """The agents that are in the registry from an earlier master, but have not registered with this master yet."""
        self.unreachable: dict[str, UnreachableAgent] = {}
        self.gone: dict[str, float] = {}
        """The ids of the agents that an operator has declared gone forever, each with the time of that declaration."""

        self.offers: dict[str, MasterOffer] = {}
        self.counters: Counter[str] = Counter()
        """How often each event has occurred since the start.

        The key is the name in `/metrics/snapshot` without the prefix `master/`.
        """
        self.timings = MasterTimings()
        self.inverse_offers: dict[tuple[str, str], PendingInverseOffer] = {}
        """The unanswered requests to leave an agent before its maintenance, by framework id and agent id."""

        self.quotas: dict[str, QuotaConfig] = {}
        """The quota of each role that has a guarantee or a limit."""
        self.weights: dict[str, float] = {}
        """The weights that were set for roles. Other roles have the default weight."""
        self.down: set[tuple[str, str]] = set()
        """The machines that are down for maintenance, each as its `machine_key`. Their agents may not register."""

        self.arriving: list[Callable[[RegisteredAgent], None]] = []
        """Callbacks that are called for each agent that gets a new id.

        They run before the agent's record is written to the registry. So any record that a callback writes is durable
        before the agent's registration is complete.
        """
        self.admitted: list[Callable[[RegisteredAgent], None]] = []
        """Callbacks that are called when an agent's registration is complete and the allocator knows the agent."""

        self._next_numbers = {"framework": 0, "agent": 0, "offer": 0}

    def make_permit(self, framework: FrameworkInfo) -> Permit:
        """Return the permissions of a framework."""
        return Permit(self.options.acls, framework.principal)

    def new_framework_id(self) -> str:
        """Return an unused framework id.

        A scheduler may bring its own id, which could have the same form. So ids that are in use are skipped.
        """
        while True:
            framework_id = f"{self.options.info.id}-{self._take_next_number('framework'):04d}"
            if framework_id not in self.frameworks and framework_id not in self.completed:
                return framework_id

    def new_agent_id(self) -> str:
        """Return an unused agent id. An agent may arrive with an id of the same form, so known ids are skipped."""
        while True:
            agent_id = f"{self.options.info.id}-S{self._take_next_number('agent')}"
            collections = (self.agents, self.recovered, self.unreachable, self.gone)
            if not any(agent_id in agent_ids for agent_ids in collections):
                return agent_id

    def new_offer_id(self) -> str:
        return f"{self.options.info.id}-O{self._take_next_number('offer')}"

    def send(self, framework: Framework, event: Event) -> None:
        """Send an event to the framework's scheduler, or drop it if the scheduler is disconnected."""
        if framework.stream is not None:
            framework.counters["events", event.type] += 1
            self.emit(ToScheduler(framework.stream, event))

    def send_to_agent(self, agent: RegisteredAgent, message: agent_protocol.ToAgent) -> None:
        """Send a message to the agent, or drop it if the agent is disconnected."""
        if agent.stream is not None:
            self.emit(ToAgent(agent.stream, message))

    def connect(self, agent: RegisteredAgent, stream: str) -> None:
        """Record that the agent is connected on this stream, and index it by stream and by address."""
        agent.stream = stream
        self.agents_by_stream[stream] = agent
        self.agents_by_pid[agent.pid] = agent

    def disconnect(self, agent: RegisteredAgent) -> None:
        """Forget the agent's stream, which has ended or is being replaced."""
        if agent.stream is not None:
            del self.agents_by_stream[agent.stream]
            agent.stream = None

    def send_status_update(self, framework: Framework, status: TaskStatus) -> None:
        self.send(framework, Event(type=Event.Type.UPDATE, update=Event.Update(status=status)))

    def make_status(
        self,
        framework: Framework,
        task_id: str,
        agent_id: str | None,
        state: TaskState,
        reason: TaskStatus.Reason,
        message: str,
    ) -> TaskStatus:
        """Create a task status that originates in the master.

        Unlike a status from an agent, this status needs no acknowledgement. If the framework does not understand
        `state`, the status has TASK_LOST instead.
        """
        if state in _PARTITION_AWARE_STATES and not framework.has_capability(Capability.PARTITION_AWARE):
            state = TaskState.TASK_LOST
        return TaskStatus(
            task_id=TaskID(task_id),
            state=state,
            source=TaskStatus.Source.SOURCE_MASTER,
            reason=reason,
            message=message,
            agent_id=None if agent_id is None else AgentID(agent_id),
            timestamp=self.clock.now(),
        )

    def tasks(self) -> Iterator[MasterTask]:
        """Yield the current and the unreachable tasks of all frameworks that have not been removed."""
        for framework in self.frameworks.values():
            yield from framework.tasks.values()
            yield from framework.unreachable.values()

    def agents_of(self, framework: Framework) -> Iterable[RegisteredAgent]:
        """Return the agents on which the framework has tasks or executors."""
        ids = {task.agent_id for task in framework.tasks.values()} | {agent_id for agent_id, _ in framework.executors}
        return [self.agents[agent_id] for agent_id in sorted(ids) if agent_id in self.agents]

    def _take_next_number(self, kind: str) -> int:
        number = self._next_numbers[kind]
        self._next_numbers[kind] = number + 1
        return number


def machine_key(machine_id: MachineID) -> tuple[str, str]:
    """Return the identity of a machine: its hostname in lower case, and its address."""
    return (machine_id.hostname or "").lower(), machine_id.ip or ""
