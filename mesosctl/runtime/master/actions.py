"""The actions that the master emits, which `server` carries out in order, and the changes that operators hear of."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from typing import NamedTuple

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.coordination.registry import Changes
from mesosctl.runtime.master.records import Framework, MasterTask, RegisteredAgent
from mesosctl.runtime.protocol.scheduler import Event
from mesosctl.runtime.protocol.tasks import TaskStatus


class ToScheduler(NamedTuple):
    """Send an event to a scheduler."""

    stream: str
    event: Event


class CloseScheduler(NamedTuple):
    """Close the stream of a scheduler, after everything sent before."""

    stream: str


class ToAgent(NamedTuple):
    """Send a message to an agent."""

    stream: str
    message: agent_protocol.ToAgent


class CloseAgent(NamedTuple):
    """Close the stream of an agent, after everything sent before."""

    stream: str


class ProbeHost(NamedTuple):
    """Find out within a round of `host_watch` whether an agent's host is there, then call `Master.host_probed`."""

    agent_id: str
    ip: str
    port: int
    stream: str | None
    """If the host has acknowledged everything on this stream, no connection to the port is needed."""


class HostAnswer(Enum):
    """The result of a `ProbeHost`."""

    ALIVE = auto()
    """It has acknowledged the stream, or accepted a connection."""
    REFUSED = auto()
    """It is there, but the agent is not listening."""
    SILENT = auto()
    UNKNOWN = auto()
    """The probe could not be sent."""


class Persist(NamedTuple):
    """Write these changes to the registry, then call `Master.persisted`. There is one at a time."""

    changes: Changes


class Abort(NamedTuple):
    """Stop this master. Its service starts it again."""

    reason: str


Action = ToScheduler | CloseScheduler | ToAgent | CloseAgent | ProbeHost | Persist | Abort
Emit = Callable[[Action], None]


class TaskAdded(NamedTuple):
    task: MasterTask


class TaskUpdated(NamedTuple):
    """A task has a new state, that of the status."""

    task: MasterTask
    status: TaskStatus


class AgentAdded(NamedTuple):
    agent: RegisteredAgent


class AgentRemoved(NamedTuple):
    agent: RegisteredAgent


class FrameworkAdded(NamedTuple):
    framework: Framework


class FrameworkUpdated(NamedTuple):
    framework: Framework


class FrameworkRemoved(NamedTuple):
    framework: Framework


Change = TaskAdded | TaskUpdated | AgentAdded | AgentRemoved | FrameworkAdded | FrameworkUpdated | FrameworkRemoved
"""A change that is reported to subscribed operators. Read the records at once, as they keep changing."""
