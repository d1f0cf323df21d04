"""Sends the agent's events to an executor that uses the libmesos driver.

The agent produces the events of the executor HTTP API for every executor. The driver only understands the messages of
libprocess, Mesos' older transport, so each event is translated here. `receiver.py` handles the opposite direction.
"""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.runtime.agent.records import FrameworkRecord
from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.libprocess.link import Link
from mesosctl.runtime.protocol.basics import AgentID, ExecutorID
from mesosctl.runtime.protocol.executor import Event
from mesosctl.runtime.protocol.tasks import TaskInfo
from mesosctl.runtime.protocol.wire import WireMessage


class ExecutorLink:
    """The event stream of one executor, carried by a libprocess connection (`Link`)."""

    def __init__(
        self,
        link: Link,
        agent_id: AgentID,
        framework: FrameworkRecord,
        executor_id: ExecutorID,
        *,
        is_reregistration: bool,
    ) -> None:
        self.link = link
        self._agent_id = agent_id
        self._framework = framework
        self._executor_id = executor_id
        self._is_reregistration = is_reregistration

    def tell(self, event: Event) -> None:
        for message in self._translate_event(event):
            self.link.send(message)

    def close(self) -> None:
        self.link.close()

    def _translate_event(self, event: Event) -> Iterator[WireMessage]:
        """Yield the libprocess messages that are equivalent to an event. An event without an equivalent is dropped."""
        framework_id = self._framework.info_id
        if event.subscribed and self._is_reregistration:
            yield messages.ExecutorReregisteredMessage(self._agent_id, event.subscribed.agent_info)
        elif event.subscribed:
            subscribed = event.subscribed
            yield messages.ExecutorRegisteredMessage(
                subscribed.executor_info, framework_id, subscribed.framework_info, self._agent_id, subscribed.agent_info
            )
        elif event.launch:
            yield self._make_run_message(event.launch.task)
        elif event.launch_group:
            # The driver has no message for task groups, so the tasks are sent one by one.
            yield from map(self._make_run_message, event.launch_group.task_group.tasks)
        elif event.kill:
            yield messages.KillTaskMessage(framework_id, event.kill.task_id, event.kill.kill_policy)
        elif event.acknowledged:
            task_id, uuid = event.acknowledged.task_id, event.acknowledged.uuid
            yield messages.StatusUpdateAcknowledgementMessage(self._agent_id, framework_id, task_id, uuid)
        elif event.message:
            data = event.message.data
            yield messages.FrameworkToExecutorMessage(self._agent_id, framework_id, self._executor_id, data)
        elif event.type is Event.Type.SHUTDOWN:
            yield messages.ShutdownExecutorMessage()

    def _make_run_message(self, task: TaskInfo) -> WireMessage:
        return messages.RunTaskMessage(self._framework.info, task, self._framework.info_id, pid="")
