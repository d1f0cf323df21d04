"""The internal messages between mesosctl's Mesos master and its agents. Frameworks and other clients never see them.

An agent POSTs to `/internal/agent` on the leading master. The request body is a RecordIO stream of `FromAgent` messages
in JSON, and begins with `Register`. The response is a stream of `ToAgent` messages. Both streams stay open as long as
the agent is connected, so all messages share one connection and one request.

A broken connection alone does not make the master consider an agent lost. An agent is lost when pings stay unanswered
for `agent_ping_timeout` times `max_agent_ping_timeouts`. The master may also give up on an agent whose host stops
responding (`master/host_watch.py`).

During an upgrade, masters and agents of consecutive mesosctl releases must work together. Unknown fields are ignored,
so a field with a default may be added at any time. Any other change (a new message, enum value or meaning) needs a
version 2 of the protocol, and may only be sent to programs that support version 2.

So far there is only version 1, so the messages below have no version fields. Three field names are reserved for later
versions. In `Register`, an agent will send the newest version that it supports as `protocol`, and the oldest as
`oldest_protocol`. In `Registered`, the master will send the version to use as `protocol`. A missing field means version
1.

The names on the wire are the ones given in `tag` and `field`, so classes and attributes may be renamed.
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
"""The final states of a task. Master and agent both use this definition."""


class IncompatibleError(Exception):
    """Raised for an agent that is too new for this master: it no longer supports version 1 of the protocol."""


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
    """Resources that an agent asks the master not to offer for now."""

    disks: frozenset[str] = field(name="disks", default=frozenset())
    """The root directories of MOUNT disks whose old data has not been deleted yet."""
    ports: frozenset[int] = field(name="ports", default=frozenset())
    """Ports on which some program listens, although they were not assigned to any task."""
    everything: bool = field(name="everything", default=False)
    """The host is shutting down, so none of its resources should be offered."""
    containers: bool = field(name="containers", default=False)
    """The Docker engine is down. No resources are withheld, but the offers get an attribute (see `docker_down.py`)."""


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
    """The address of the agent's API. None means the address that this stream comes from."""
    order: tuple[int, int] = field(name="order", default=(0, 0))
    """How often the agent has been started, and how often it has tried to register since its last start.

    The pair increases with each registration, so it shows which of two registrations is the newer.
    """
    delegation_key: str | None = field(name="delegation_key", default=None)
    """The key with which the master signs the HTTP requests that it forwards to this agent (`http/delegation.py`).

    The key is never written to disk.
    """
    withheld: Withheld = field(name="withheld", default=Withheld())
    was_registered: bool = field(name="was_registered", default=False)
    """Whether this agent process has registered with a master before. False means that the agent has just started.

    If most agents have just started, the master concludes that the whole cluster is starting.
    """


class StatusUpdate(Message, frozen=True, tag="StatusUpdate"):
    """A new status of a task. If `status.uuid` is set, the agent resends the update until it is acknowledged."""

    framework_id: FrameworkID = field(name="framework_id")
    status: TaskStatus = field(name="status")
    latest: TaskStatus | None = field(name="latest", default=None)
    """The newest status of the task, if the agent already has a newer status than `status`."""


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
    """The finished tasks and frameworks that the agent remembers.

    After registering with a master, the agent sends its history in one or more of these messages.
    """

    tasks: tuple[RunningTask, ...] = field(name="tasks", default=())
    """Tasks whose terminal status has been acknowledged."""
    over: tuple[FrameworkInfo, ...] = field(name="over", default=())
    """The frameworks that have ended, which means that a master has told the agent to shut them down."""


class Pong(Message, frozen=True, tag="Pong"):
    """The answer to a Ping. The agent also sends a Pong without a Ping when `withheld` may have changed."""

    withheld: Withheld = field(name="withheld", default=Withheld())


class Unregister(Message, frozen=True, tag="Unregister"):
    """The agent is shutting down permanently, because it got SIGUSR1. Its tasks are gone."""


class Registered(Message, frozen=True, tag="Registered"):
    """The master accepts the agent under this id. It sends this message after storing the agent in its registry."""

    agent_id: AgentID = field(name="agent_id")
    master: MasterInfo = field(name="master")
    ping_seconds: float = field(name="ping_seconds")
    """The seconds between two pings. An agent reconnects if it gets no ping for five such intervals."""
    cluster_size: int | None = field(name="cluster_size", default=None)
    """The number of agents in the cluster. This many agents would register at once if the leading master changed."""


class Refused(Message, frozen=True, tag="Refused"):
    """The agent must stop, because its id is no longer valid. The agent was removed or marked as gone."""

    reason: str = field(name="reason")


# The master's periodic check that the agent is alive. The agent answers with a Pong.
class Ping(Message, frozen=True, tag="Ping"):
    pass


class RunTasks(Message, frozen=True, tag="RunTasks"):
    """Launch a task, or several tasks as a group."""

    framework: FrameworkInfo = field(name="framework")
    tasks: tuple[TaskInfo, ...] = field(name="tasks")
    executor: ExecutorInfo | None = field(name="executor", default=None)
    """None means that each task gets its own command executor."""
    group: bool = field(name="group", default=False)
    launches_executor: bool = field(name="launches_executor", default=True)
    """Whether this message starts the executor.

    If so, the master counts the executor's resources as used until the agent sends `ExecutorExited`.
    """


class KillTask(Message, frozen=True, tag="KillTask"):
    framework_id: FrameworkID = field(name="framework_id")
    task_id: TaskID = field(name="task_id")
    kill_policy: KillPolicy | None = field(name="kill_policy", default=None)


class Acknowledge(Message, frozen=True, tag="Acknowledge"):
    """Acknowledge the status update with this `uuid`, so that the agent stops repeating it."""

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
    """Replace the agent's dynamic reservations and persistent volumes by `resources`, and store them on disk."""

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
    """The part of `Register` that every master must be able to read, whichever protocol version the agent uses."""

    oldest_protocol: int = field(name="oldest_protocol", default=1)


_versions_decoder = msgspec.json.Decoder(Versions)


def check_agent_protocol_version(first_message: bytes) -> None:
    """Check in an agent's first message that the agent supports version 1 of the protocol.

    Raises IncompatibleError if it does not, and msgspec.MsgspecError if the message is malformed.
    """
    oldest = _versions_decoder.decode(first_message).oldest_protocol
    if oldest > 1:
        raise IncompatibleError(
            f"The agent needs version {oldest} or later of the agent protocol, but this master has version 1: "
            "upgrade the master"
        )
