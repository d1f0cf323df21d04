"""The protobuf messages that the drivers in Apache's libmesos exchange with masters and agents.

This module defines only the messages that are not also part of Mesos' HTTP APIs.

The number in each annotation is the protobuf field number. The field numbers and the class names must be the same as in
libmesos, because a message's class name is sent as its type.
"""

from __future__ import annotations

from typing import Annotated

from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, FrameworkID, OfferID, TaskID
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo, MasterInfo
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.offers import Filters, Offer
from mesosctl.runtime.protocol.resources import Request
from mesosctl.runtime.protocol.scheduler import Call, OfferConstraints
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskStatus
from mesosctl.runtime.protocol.wire import Int32, WireMessage

CALL = "mesos.scheduler.Call"
"""The type name under which a scheduler's `Call` is sent."""
INTERNAL = "mesos.internal."
"""The prefix of the type names of the messages in this module."""


class SubscribeCall(WireMessage):
    """A scheduler's SUBSCRIBE call as a driver sends it. Unlike the HTTP API's `Call`, it has the field `force`."""

    class Subscribe(WireMessage):
        framework_info: Annotated[FrameworkInfo, 1]
        force: Annotated[bool | None, 2] = None
        """Whether to take the framework over from another driver, if there is one."""
        suppressed_roles: Annotated[tuple[str, ...], 3] = ()
        offer_constraints: Annotated[OfferConstraints | None, 4] = None

    framework_id: Annotated[FrameworkID | None, 1] = None
    type: Annotated[Call.Type | None, 2] = None
    subscribe: Annotated[SubscribeCall.Subscribe | None, 3] = None


class StatusUpdateContent(WireMessage):
    framework_id: Annotated[FrameworkID, 1]
    status: Annotated[TaskStatus, 4]
    timestamp: Annotated[float, 5]
    executor_id: Annotated[ExecutorID | None, 2] = None
    agent_id: Annotated[AgentID | None, 3] = None
    uuid: Annotated[bytes | None, 6] = None
    """Empty if the update needs no acknowledgement. The field is sent even then, because drivers before 0.23 need
    it.
    """


class FrameworkRegisteredMessage(WireMessage):
    framework_id: Annotated[FrameworkID, 1]
    master_info: Annotated[MasterInfo, 2]


class FrameworkReregisteredMessage(WireMessage):
    framework_id: Annotated[FrameworkID, 1]
    master_info: Annotated[MasterInfo, 2]


class ResourceOffersMessage(WireMessage):
    offers: Annotated[tuple[Offer, ...], 1] = ()
    pids: Annotated[tuple[str, ...], 2] = ()
    """For each offer, the address of its agent. The driver uses it to send messages directly to that agent's
    executors.
    """


class RescindResourceOfferMessage(WireMessage):
    offer_id: Annotated[OfferID, 1]


class StatusUpdateMessage(WireMessage):
    update: Annotated[StatusUpdateContent, 1]
    pid: Annotated[str | None, 2] = None
    """The address for the acknowledgement. Not set if the update needs no acknowledgement."""


class ExecutorToFrameworkMessage(WireMessage):
    agent_id: Annotated[AgentID, 1]
    framework_id: Annotated[FrameworkID, 2]
    executor_id: Annotated[ExecutorID, 3]
    data: Annotated[bytes, 4]


class FrameworkToExecutorMessage(WireMessage):
    agent_id: Annotated[AgentID, 1]
    framework_id: Annotated[FrameworkID, 2]
    executor_id: Annotated[ExecutorID, 3]
    data: Annotated[bytes, 4]


class LostSlaveMessage(WireMessage):
    agent_id: Annotated[AgentID, 1]


class ExitedExecutorMessage(WireMessage):
    agent_id: Annotated[AgentID, 1]
    framework_id: Annotated[FrameworkID, 2]
    executor_id: Annotated[ExecutorID, 3]
    status: Annotated[Int32, 4]


class FrameworkErrorMessage(WireMessage):
    message: Annotated[str, 2]


class DeactivateFrameworkMessage(WireMessage):
    """The driver was aborted, and accepts no more offers."""

    framework_id: Annotated[FrameworkID, 1]


class AuthenticateMessage(WireMessage):
    """Begins the authentication of a scheduler. On success, the scheduler at `pid` counts as authenticated."""

    pid: Annotated[str, 1]


class AuthenticationMechanismsMessage(WireMessage):
    mechanisms: Annotated[tuple[str, ...], 1] = ()


class AuthenticationStartMessage(WireMessage):
    mechanism: Annotated[str, 1]
    data: Annotated[bytes | None, 2] = None


class AuthenticationStepMessage(WireMessage):
    data: Annotated[bytes, 1]


class AuthenticationCompletedMessage(WireMessage):
    pass


class AuthenticationFailedMessage(WireMessage):
    """Rejects a driver's credentials, which makes the driver stop."""


class AuthenticationErrorMessage(WireMessage):
    """Reports an error during authentication, after which the driver tries again later."""

    error: Annotated[str | None, 1] = None


class RegisterFrameworkMessage(WireMessage):
    framework: Annotated[FrameworkInfo, 1]


class ReregisterFrameworkMessage(WireMessage):
    framework: Annotated[FrameworkInfo, 2]
    failover: Annotated[bool, 3]
    """The same as `force` in `SubscribeCall.Subscribe`."""


class UnregisterFrameworkMessage(WireMessage):
    framework_id: Annotated[FrameworkID, 1]


class ReviveOffersMessage(WireMessage):
    framework_id: Annotated[FrameworkID, 1]
    roles: Annotated[tuple[str, ...], 2] = ()


class LaunchTasksMessage(WireMessage):
    """Launches tasks on offers. Without tasks, it declines the offers."""

    framework_id: Annotated[FrameworkID, 1]
    tasks: Annotated[tuple[TaskInfo, ...], 3] = ()
    filters: Annotated[Filters | None, 5] = None
    offer_ids: Annotated[tuple[OfferID, ...], 6] = ()


class KillTaskMessage(WireMessage):
    """Asks for a task to be killed. A scheduler sends this to the master, and an agent sends it to an executor."""

    framework_id: Annotated[FrameworkID, 1]
    task_id: Annotated[TaskID, 2]
    kill_policy: Annotated[KillPolicy | None, 3] = None


class ReconcileTasksMessage(WireMessage):
    framework_id: Annotated[FrameworkID, 1]
    statuses: Annotated[tuple[TaskStatus, ...], 2] = ()


class ResourceRequestMessage(WireMessage):
    framework_id: Annotated[FrameworkID, 1]
    requests: Annotated[tuple[Request, ...], 2] = ()


class StatusUpdateAcknowledgementMessage(WireMessage):
    agent_id: Annotated[AgentID, 1]
    framework_id: Annotated[FrameworkID, 2]
    task_id: Annotated[TaskID, 3]
    uuid: Annotated[bytes, 4]


# Between agents and executors


class RegisterExecutorMessage(WireMessage):
    framework_id: Annotated[FrameworkID, 1]
    executor_id: Annotated[ExecutorID, 2]


class ReregisterExecutorMessage(WireMessage):
    """An executor's reply to `ReconnectExecutorMessage`, with the tasks and updates not yet acknowledged."""

    executor_id: Annotated[ExecutorID, 1]
    framework_id: Annotated[FrameworkID, 2]
    tasks: Annotated[tuple[TaskInfo, ...], 3] = ()
    updates: Annotated[tuple[StatusUpdateContent, ...], 4] = ()


class ExecutorRegisteredMessage(WireMessage):
    executor_info: Annotated[ExecutorInfo, 2]
    framework_id: Annotated[FrameworkID, 3]
    framework_info: Annotated[FrameworkInfo, 4]
    agent_id: Annotated[AgentID, 5]
    agent_info: Annotated[AgentInfo, 6]


class ReconnectExecutorMessage(WireMessage):
    """The first message that a restarted agent sends to an executor."""

    agent_id: Annotated[AgentID, 1]


class ExecutorReregisteredMessage(WireMessage):
    agent_id: Annotated[AgentID, 1]
    agent_info: Annotated[AgentInfo, 2]


class RunTaskMessage(WireMessage):
    framework: Annotated[FrameworkInfo, 2]
    task: Annotated[TaskInfo, 4]
    framework_id: Annotated[FrameworkID | None, 1] = None
    """Older executors require this field, and also `pid`."""
    pid: Annotated[str | None, 3] = None
    """The scheduler's address. If it is empty, messages for the scheduler go through the agent."""


class ShutdownExecutorMessage(WireMessage):
    pass
