"""Translates the Mesos master's scheduler events into the messages that libmesos' scheduler driver understands.

The master produces the events of the HTTP scheduler API. But the driver, which is the client in Apache Mesos' C++
library, speaks an older protocol. In that protocol, an address is called a `pid`. `stream.py` sends the translated
messages to the driver.
"""

from __future__ import annotations

from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.scheduler import Event
from mesosctl.runtime.protocol.tasks import TaskStatus
from mesosctl.runtime.protocol.wire import WireMessage


def translate_event(event: Event, framework_id: FrameworkID, master_pid: str) -> WireMessage | None:
    """Return the driver's message for an event, or None if drivers have no such message.

    `master_pid` is this master's own address, to which the driver will send its replies.
    """
    if event.offers:
        # Each offer comes with an address, to which the driver sends its messages for executors. Apache Mesos gives the
        # agent's address. This master forwards such messages itself, so it gives its own address.
        pids = (master_pid,) * len(event.offers.offers)
        return messages.ResourceOffersMessage(offers=event.offers.offers, pids=pids)

    if event.rescind:
        return messages.RescindResourceOfferMessage(offer_id=event.rescind.offer_id)

    if event.update:
        return _translate_status_update(event.update.status, framework_id, master_pid)

    if event.message:
        return messages.ExecutorToFrameworkMessage(
            agent_id=event.message.agent_id,
            framework_id=framework_id,
            executor_id=event.message.executor_id,
            data=event.message.data,
        )

    if event.failure:
        return _translate_failure(event.failure, framework_id)

    if event.error:
        return messages.FrameworkErrorMessage(message=event.error.message)
    return None


def _translate_status_update(status: TaskStatus, framework_id: FrameworkID, master_pid: str) -> WireMessage:
    """Return the message for a task's status update.

    A status needs an acknowledgement if it has a uuid. A driver sends the acknowledgement only if the message has both
    a uuid and an address. So the master's address is included if, and only if, the status has a uuid.
    """
    update = messages.StatusUpdateContent(
        framework_id=framework_id,
        status=status,
        timestamp=status.timestamp or 0.0,
        executor_id=status.executor_id,
        agent_id=status.agent_id,
        uuid=status.uuid or b"",
    )
    return messages.StatusUpdateMessage(update=update, pid=master_pid if status.uuid else None)


def _translate_failure(failure: Event.Failure, framework_id: FrameworkID) -> WireMessage | None:
    """Return the message for a lost agent or an exited executor, or None if the event names no agent."""
    if failure.agent_id is None:
        return None
    if failure.executor_id is None:
        return messages.LostSlaveMessage(agent_id=failure.agent_id)
    return messages.ExitedExecutorMessage(
        agent_id=failure.agent_id,
        framework_id=framework_id,
        executor_id=failure.executor_id,
        status=failure.status or 0,
    )
