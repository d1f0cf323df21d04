"""The messages between the bundled master and its agents. Clients never see them, as in Apache Mesos.

An agent POSTs to `/internal/agent` of the leading master. The body is a RecordIO stream of `FromAgent` messages (JSON)
that begins with `Register`, the answer a stream of `ToAgent` messages. Both last as long as the agent is connected, so
an agent has one connection, and a message needs no request. A lost connection does not mean a lost agent: missed pings
do (`agent_ping_timeout` times `max_agent_ping_timeouts`), and so may a silent host (`master/host_watch.py`).

Masters and agents of neighbouring releases work together. Unknown fields are ignored, so a field with a default may be
added at any time. Any other change (a message, a value of an enum, a meaning) needs version 2 of the protocol, and may
only be sent to programs that support it. An agent names the newest and the oldest version that it supports in the
fields `protocol` and `oldest_protocol` of `Register`. The master names the version that both then use in `protocol` of
`Registered`. A program that names none supports version 1. Names on the wire are those in `tag` and `field`: classes
and attributes may be renamed.
"""

from __future__ import annotations

import msgspec
from msgspec import field

from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, FrameworkID, TaskID
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo, MasterInfo
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState, TaskStatus

PATH = "/internal/agent"
TERMINAL = frozenset(
    {
        TaskState.TASK_FINISHED,
        TaskState.TASK_FAILED,
        TaskState.TASK_KILLED,
        TaskState.TASK_ERROR,
        TaskState.TASK_LOST,
        TaskState.TASK_DROPPED,
        TaskState.TASK_GONE,
        TaskState.TASK_GONE_BY_OPERATOR,
    }
)
"""The states that a task does not leave any more, for master and agent alike."""


class IncompatibleError(Exception):
    """An agent does not support version 1 of this protocol any more."""


class Message(msgspec.Struct, frozen=True, omit_defaults=True):
    """Base class of the messages in both directions. The JSON field `type` holds the tag."""


class RunningTask(msgspec.Struct, frozen=True, omit_defaults=True):
    """A task on the agent: its TaskInfo and its newest status, acknowledged or not."""

    framework_id: FrameworkID = field(name="framework_id")
    executor_id: ExecutorID | None = field(name="executor_id")
    task: TaskInfo = field(name="task")
    status: TaskStatus = field(name="status")


class RunningExecutor(msgspec.Struct, frozen=True, omit_defaults=True):
    framework_id: FrameworkID = field(name="framework_id")
    executor: ExecutorInfo = field(name="executor")


class Withheld(msgspec.Struct, frozen=True, omit_defaults=True):
    """Resources of an agent that should not be offered for now. Earlier masters offer them; their tasks then fail."""

    disks: frozenset[str] = field(name="disks", default=frozenset())
    """The roots of MOUNT disks that hold trash."""
    ports: frozenset[int] = field(name="ports", default=frozenset())
    """Ports on which a program listens that was not given them."""
    everything: bool = field(name="everything", default=False)
    """The host is shutting down."""
    containers: bool = field(name="containers", default=False)
    """The Docker engine is down. No resource is withheld for that, but the offers say so (see `docker_down.py`)."""


class Register(Message, frozen=True, tag="Register"):
    """The first message of a stream. A new agent has no `agent.id`."""

    agent: AgentInfo = field(name="agent")
    version: str = field(name="version")
    tasks: tuple[RunningTask, ...] = field(name="tasks", default=())
    executors: tuple[RunningExecutor, ...] = field(name="executors", default=())
    frameworks: tuple[FrameworkInfo, ...] = field(name="frameworks", default=())
    checkpointed: tuple[Resource, ...] = field(name="checkpointed", default=())
    """Dynamic reservations and persistent volumes."""
    capabilities: tuple[AgentInfo.Capability, ...] = field(name="capabilities", default=())
    ip: str | None = field(name="ip", default=None)
    """The address of the agent's API. None: the address that this stream comes from."""
    order: tuple[int, int] = field(name="order", default=(0, 0))
    """Increases with each registration of an agent: how often it was started, and its attempts since then."""
    delegation_key: str | None = field(name="delegation_key", default=None)
    """Signs the requests that the master passes on to this agent (`http/delegation.py`). It is never stored."""
    withheld: Withheld = field(name="withheld", default=Withheld())
    was_registered: bool = field(name="was_registered", default=False)
    """Whether this process has been registered before. If most have not, the whole cluster is starting."""


class StatusUpdate(Message, frozen=True, tag="StatusUpdate"):
    """A new status of a task. If `status.uuid` is set, the agent repeats it until it is acknowledged."""

    framework_id: FrameworkID = field(name="framework_id")
    status: TaskStatus = field(name="status")
    latest: TaskStatus | None = field(name="latest", default=None)
    """The newest status of the task, if `status` is an older one."""


class ExecutorExited(Message, frozen=True, tag="ExecutorExited"):
    framework_id: FrameworkID = field(name="framework_id")
    executor_id: ExecutorID = field(name="executor_id")
    status: int = field(name="status")


class ExecutorMessage(Message, frozen=True, tag="ExecutorMessage"):
    """A message from an executor to its scheduler."""

    framework_id: FrameworkID = field(name="framework_id")
    executor_id: ExecutorID = field(name="executor_id")
    data: bytes = field(name="data")


class History(Message, frozen=True, tag="History"):
    """The finished tasks and executors that the agent remembers. Sent to each master after registration, in parts."""

    tasks: tuple[RunningTask, ...] = field(name="tasks", default=())
    """Tasks whose end is acknowledged."""
    over: tuple[FrameworkInfo, ...] = field(name="over", default=())
    """Frameworks that a master has ended."""


class Pong(Message, frozen=True, tag="Pong"):
    """The answer to a Ping. Also sent unasked, when `withheld` may have changed."""

    withheld: Withheld = field(name="withheld", default=Withheld())


class Unregister(Message, frozen=True, tag="Unregister"):
    """The agent stops for good (SIGUSR1). Its tasks are gone."""


class Registered(Message, frozen=True, tag="Registered"):
    """The agent is admitted with this id. Sent once that is durable in the registry."""

    agent_id: AgentID = field(name="agent_id")
    master: MasterInfo = field(name="master")
    ping_seconds: float = field(name="ping_seconds")
    """The interval of pings. An agent that gets none for five times as long reconnects."""
    cluster_size: int | None = field(name="cluster_size", default=None)
    """How many agents would come to the next leader at once. None from releases before 0.4."""


class Refused(Message, frozen=True, tag="Refused"):
    """The agent must stop: its id is not valid any more (it was removed or marked gone)."""

    reason: str = field(name="reason")


class Ping(Message, frozen=True, tag="Ping"):
    pass


class RunTasks(Message, frozen=True, tag="RunTasks"):
    """Launch a task, or several tasks as a group."""

    framework: FrameworkInfo = field(name="framework")
    tasks: tuple[TaskInfo, ...] = field(name="tasks")
    executor: ExecutorInfo | None = field(name="executor", default=None)
    """None: each task gets a command executor."""
    group: bool = field(name="group", default=False)
    launches_executor: bool = field(name="launches_executor", default=True)
    """Whether this starts the executor. Then the master accounts for its resources until an ExecutorExited."""


class KillTask(Message, frozen=True, tag="KillTask"):
    framework_id: FrameworkID = field(name="framework_id")
    task_id: TaskID = field(name="task_id")
    kill_policy: KillPolicy | None = field(name="kill_policy", default=None)


class Acknowledge(Message, frozen=True, tag="Acknowledge"):
    framework_id: FrameworkID = field(name="framework_id")
    task_id: TaskID = field(name="task_id")
    uuid: bytes = field(name="uuid")


class ShutdownExecutor(Message, frozen=True, tag="ShutdownExecutor"):
    framework_id: FrameworkID = field(name="framework_id")
    executor_id: ExecutorID = field(name="executor_id")


class ShutdownFramework(Message, frozen=True, tag="ShutdownFramework"):
    framework_id: FrameworkID = field(name="framework_id")


class SchedulerMessage(Message, frozen=True, tag="SchedulerMessage"):
    """A message from a scheduler to an executor."""

    framework_id: FrameworkID = field(name="framework_id")
    executor_id: ExecutorID = field(name="executor_id")
    data: bytes = field(name="data")


class UpdateFramework(Message, frozen=True, tag="UpdateFramework"):
    framework: FrameworkInfo = field(name="framework")


class Checkpoint(Message, frozen=True, tag="Checkpoint"):
    """The agent's dynamic reservations and persistent volumes from now on, which it must checkpoint."""

    resources: tuple[Resource, ...] = field(name="resources")


FromAgent = Register | StatusUpdate | ExecutorExited | ExecutorMessage | History | Pong | Unregister
ToAgent = (
    Registered
    | Refused
    | Ping
    | RunTasks
    | KillTask
    | Acknowledge
    | ShutdownExecutor
    | ShutdownFramework
    | SchedulerMessage
    | UpdateFramework
    | Checkpoint
)


class Versions(msgspec.Struct, frozen=True):
    """The fields of `Register` that can be read in every version."""

    oldest_protocol: int = field(name="oldest_protocol", default=1)


_versions = msgspec.json.Decoder(Versions)


def check_agent(first: bytes) -> None:
    """Check that the sender of a first message supports version 1. Raises IncompatibleError, msgspec.MsgspecError."""
    oldest = _versions.decode(first).oldest_protocol
    if oldest > 1:
        raise IncompatibleError(
            f"The agent needs version {oldest} or later of the agent protocol, but this master has version 1: "
            "upgrade the master"
        )
