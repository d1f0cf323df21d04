"""An agent without sockets and processes, on a simulated clock, for tests."""

from __future__ import annotations

import uuid
from collections.abc import Sequence

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.checkpoint import Store
from mesosctl.runtime.agent.core import Agent, Settings
from mesosctl.runtime.agent.records import Ending, ExecutorRecord, FrameworkRecord, UnusableVolume
from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState
from mesosctl.runtime.agent.statistics import read_process_usage
from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, FrameworkID, TaskID
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo, MasterInfo
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.protocol.statistics import ResourceStatistics
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.resources import Resources
from mesosctl.shared.acls import Acls
from tests.helpers.clock import SimulatedClock

AGENT_ID = AgentID("agent-S0")
FRAMEWORK_ID = FrameworkID("framework-0000")
MASTER = MasterInfo(id="m", ip=0, port=5050, hostname="master.corp")


def scalar(name: str, amount: float) -> Resource:
    return Resource(
        name=name,
        type=Value.Type.SCALAR,
        scalar=Value.Scalar(amount),
        allocation_info=Resource.AllocationInfo("*"),
    )


def task(name: str, command: str = "sleep 1000") -> TaskInfo:
    return TaskInfo(
        name=f"name-{name}",
        task_id=TaskID(name),
        agent_id=AGENT_ID,
        resources=(scalar("cpus", 0.1), scalar("mem", 32)),
        command=CommandInfo(value=command),
    )


CUSTOM = ExecutorInfo(executor_id=ExecutorID("custom"), command=CommandInfo(value="./executor"))


class NoStore:
    """A `Store` that writes nothing."""

    def save(self, path: str, content: bytes) -> None: ...

    def register(self, agent_id: str, info: bytes) -> None: ...

    def put(self, path: str, content: bytes) -> None: ...

    def add(self, path: str, line: bytes) -> None: ...

    def remove(self, folder: str) -> None: ...


class Bench:
    """What the agent does is collected: `send_to_master`, `send_to_executor`, `launched`, `destroyed`."""

    def __init__(
        self,
        *,
        partition_aware: bool = True,
        checkpoint: bool = False,
        store: Store | None = None,
        found: RecoveredState | None = None,
        acls: Acls | None = None,
        is_certificate_out_of_date: bool = False,
        is_registration_timeout_explicit: bool = False,
    ) -> None:
        types = FrameworkInfo.Capability.Type
        capabilities = [types.MULTI_ROLE, *([types.PARTITION_AWARE] if partition_aware else [])]
        self.framework = FrameworkInfo(
            user="root",
            name="fw",
            id=FRAMEWORK_ID,
            checkpoint=checkpoint,
            roles=("*",),
            capabilities=tuple(FrameworkInfo.Capability(each) for each in capabilities),
        )
        self.clock = SimulatedClock()
        self.sent: list[agent_protocol.FromAgent] = []
        self.events: list[tuple[str, Event]] = []
        self.launched: list[ExecutorRecord] = []
        self.destroyed: list[ExecutorRecord] = []
        self.adopted: list[ExecutorRecord] = []
        self.kept: tuple[Resource, ...] = ()
        self.updated: list[tuple[str, float]] = []
        """Executors with the memory that they hold."""
        self.exceeded: Ending | None = None
        info = AgentInfo(hostname="agent.corp", resources=(scalar("cpus", 2.0), scalar("mem", 1024)))
        self.agent = Agent(
            info,
            Settings(
                ip="10.0.0.1",
                acls=acls,
                is_certificate_out_of_date=lambda: is_certificate_out_of_date,
                is_registration_timeout_explicit=is_registration_timeout_explicit,
            ),
            self.clock,
            self,
            store or NoStore(),
        )
        if found:
            self.agent.recover(found)
        else:
            self.agent.on_registered(AGENT_ID, MASTER)

    # AgentEffects

    def send_to_master(self, message: agent_protocol.FromAgent) -> None:
        self.sent.append(message)

    def send_to_executor(self, container_id: str, event: Event) -> None:
        self.events.append((container_id, event))

    def launch(self, framework: FrameworkInfo, executor: ExecutorRecord) -> None:
        self.launched.append(executor)
        self.agent.container_launched(executor.container_id, 4711)

    def update_limits(self, executor: ExecutorRecord) -> None:
        self.updated.append((executor.id, Resources.from_messages(executor.resources()).scalar("mem")))

    def find_exceeded_limit(self, executor: ExecutorRecord) -> Ending | None:
        return self.exceeded

    def destroy(self, executor: ExecutorRecord) -> None:
        self.destroyed.append(executor)

    def adopt(self, executor: ExecutorRecord) -> None:
        self.adopted.append(executor)

    def record_destroyed_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
        pass

    def prepare_volumes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> list[UnusableVolume]:
        return []

    def finish_volume_changes(self, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
        self.kept = now

    def link_task_volumes(self, executor: ExecutorRecord) -> None:
        pass

    def get_sandbox_path(self, agent_id: AgentID, framework_id: str, executor_id: str, container_id: str) -> str:
        return f"/w/{agent_id.value}/{framework_id}/{executor_id}/{container_id}"

    # What tests do

    def run(self, *tasks: TaskInfo, executor: ExecutorInfo | None = None, group: bool = False) -> None:
        self.agent.handle_master_message(agent_protocol.RunTasks(self.framework, tasks, executor, group))

    def kill(self, name: str) -> None:
        self.agent.handle_master_message(agent_protocol.KillTask(FRAMEWORK_ID, TaskID(name)))

    def subscribe(self, index: int = -1, call: Call.Subscribe | None = None) -> None:
        framework, executor = self.records(index)
        self.agent.on_executor_subscribed(framework, executor, call or Call.Subscribe())

    def update(self, name: str, state: TaskState, index: int = -1) -> TaskStatus:
        status = TaskStatus(
            task_id=TaskID(name),
            state=state,
            uuid=uuid.uuid4().bytes,
            source=TaskStatus.Source.SOURCE_EXECUTOR,
        )
        self.agent.handle_status_update(*self.records(index), status)
        return status

    def exit(self, index: int = -1, status: int = 0) -> None:
        self.agent.container_exited(self.launched[index].container_id, status)

    def records(self, index: int = -1) -> tuple[FrameworkRecord, ExecutorRecord]:
        found = self.agent.registry.find(FRAMEWORK_ID, self.launched[index].info.executor_id)
        assert found is not None
        return found

    def acknowledge_all(self) -> list[TaskStatus]:
        """Acknowledge what was sent, and what is sent then. All the statuses, in order."""
        seen = []
        while updates := [message for message in self.sent if isinstance(message, agent_protocol.StatusUpdate)]:
            self.sent = [message for message in self.sent if not isinstance(message, agent_protocol.StatusUpdate)]
            for update in updates:
                seen.append(update.status)
                assert update.status.uuid is not None
                self.agent.handle_master_message(
                    agent_protocol.Acknowledge(FRAMEWORK_ID, update.status.task_id, update.status.uuid)
                )
        return seen

    def event_types(self) -> list[str]:
        return [str(event.type) for _, event in self.events]


async def find_first_process(executor: ExecutorRecord) -> int | None:
    return executor.pid


async def usage(executors: Sequence[ExecutorRecord]) -> dict[str, ResourceStatistics]:
    """What the processes of executors use."""
    found = read_process_usage(executor.pid for executor in executors if executor.pid is not None)
    unknown = ResourceStatistics(timestamp=0.0)
    return {executor.container_id: found.get(executor.pid or 0, unknown) for executor in executors}
