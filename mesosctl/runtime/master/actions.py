"""The two kinds of output of the Mesos master's core, the class `Master`, which does no I/O itself.

An `Action` is I/O that the core asks for: sending a message, closing a stream, probing a host, or writing to the
registry. `server.py` carries the actions out in order.

A `Change` is an event in the cluster that is reported to the subscribers of the operator API.
"""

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
    """Find out whether an agent's host is alive, and pass a `HostAnswer` to the `Master`.

    The answer must arrive before the next round of probes, which `host_watch.py` schedules.
    """

    agent_id: str
    ip: str
    port: int
    stream: str | None
    """The agent's stream, or None if the agent is not connected.

    If the host's TCP stack has acknowledged everything sent on the stream, the host is alive. The probe then does not
    need to connect to `port`.
    """


class HostAnswer(Enum):
    """The result of a `ProbeHost`."""

    ALIVE = auto()
    """The host has acknowledged the data sent on the stream, or accepted a connection."""
    REFUSED = auto()
    """The host is alive, but the agent is not listening."""
    SILENT = auto()
    """The host has not answered."""
    UNKNOWN = auto()
    """The probe could not be sent."""


class Persist(NamedTuple):
    """Write these keys and values to the registry, and tell the `Master` when they are stored.

    Only one `Persist` is pending at a time.
    """

    changes: Changes


class Abort(NamedTuple):
    """Stop this master process. The service manager, such as systemd, then starts a new process."""

    reason: str


Action = ToScheduler | CloseScheduler | ToAgent | CloseAgent | ProbeHost | Persist | Abort
Emit = Callable[[Action], None]


class TaskAdded(NamedTuple):
    task: MasterTask


class TaskUpdated(NamedTuple):
    """A task has changed to the state in `status`."""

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
"""A change that is reported to the subscribers of the operator API.

A change refers to the master's own mutable record of the task, agent or framework, and not to a copy. A receiver must
read the record at once, before the record changes again.
"""
