"""Keeps the Mesos master's records of tasks and executors, and relays messages between agents and schedulers.

An agent repeats each status update of a task until the scheduler has acknowledged the update. The master forwards both
the update and the acknowledgement, and records the task's state as it does so.

A task's resources are given back to the allocator as soon as the task ends. But the task moves to its framework's
completed tasks only when the scheduler has acknowledged the final status.
"""

from __future__ import annotations

import msgspec

from mesosctl.runtime import agent_news, agent_protocol
from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.master.actions import TaskAdded, TaskUpdated
from mesosctl.runtime.master.records import Capability, Framework, MasterExecutor, MasterTask, RegisteredAgent
from mesosctl.runtime.master.state import State
from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, TaskID
from mesosctl.runtime.protocol.scheduler import Call, Event
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus


class MasterTasks:
    def __init__(self, state: State) -> None:
        self._state = state

    # Records.

    def add(self, framework: Framework, agent: RegisteredAgent, task: MasterTask) -> None:
        """Add a task that the agent has or is about to get.

        The caller must already have told the allocator that the task's resources are in use.
        """
        framework.tasks[task.id] = task
        agent.tasks[framework.id, task.id] = task
        if not task.ended:
            agent.add_used_resources(framework, task.resources)
        self._state.changed(TaskAdded(task))

    def add_executor(self, framework: Framework, agent: RegisteredAgent, executor: MasterExecutor) -> None:
        framework.executors[agent.id, executor.id] = executor
        agent.executors[framework.id, executor.id] = executor
        agent.add_used_resources(framework, executor.resources)

    def mark_completed(self, task: MasterTask) -> None:
        """Move a task to its framework's completed tasks. Call this once the scheduler knows of the task's end."""
        agent = self._state.agents[task.agent_id]
        agent.tasks.pop((task.framework_id, task.id), None)
        agent.kills_sent.discard((task.framework_id, task.id))
        self._state.frameworks[task.framework_id].complete(task)

    def remove_executor(self, executor: MasterExecutor, *, recover: bool = True) -> None:
        """Forget an executor and free its resources.

        With `recover`, the resources are given back to the allocator. Pass False if the allocator does not currently
        know the executor's agent.
        """
        framework, agent = self._state.frameworks[executor.framework_id], self._state.agents[executor.agent_id]
        framework.executors.pop((agent.id, executor.id), None)
        agent.executors.pop((framework.id, executor.id), None)
        agent.subtract_used_resources(framework, executor.resources)
        if recover and executor.resources:
            self._state.allocator.recover_resources(framework.id, agent.id, executor.resources)

    # Messages of agents.

    def on_status_update(self, agent: RegisteredAgent, message: agent_protocol.StatusUpdate) -> None:
        """Forward an agent's status update to the scheduler, and record the task's new state."""
        framework = self._state.frameworks.get(message.framework_id.value)
        self._count_message("status_update", is_valid=framework is not None)
        if framework is None:
            return

        uuid = message.status.uuid
        # The scheduler has already acknowledged this update, but the acknowledgement has not reached the agent. So only
        # repeat the acknowledgement.
        if uuid is not None and uuid in agent.acknowledged:
            self._forward_acknowledgement(framework, agent, message.status.task_id, uuid)
            return

        status = _adjust_for_draining(message.status, framework, agent)
        self._state.send_status_update(framework, status)
        task = agent.tasks.get((framework.id, status.task_id.value))
        if task is not None:
            latest = _adjust_for_draining(message.latest, framework, agent) if message.latest else status
            self.record_status(task, status, latest)
            if agent.checkpointed and status.state in (TaskState.TASK_RUNNING, TaskState.TASK_FINISHED):
                # The volumes of a pod belong to its executor.
                executor = agent.executors.get((framework.id, task.executor_id or ""))
                agent.volumes.note_use(task.resources + executor.resources if executor else task.resources)

    def record_status(self, task: MasterTask, status: TaskStatus, latest: TaskStatus, *, recover: bool = True) -> None:
        """Record a task's status, and free the task's resources if it has just ended or become unreachable.

        `status` was just sent to the scheduler. `latest` is the task's newest status on the agent. The two can differ,
        because an agent holds back each update until the previous update is acknowledged.

        With `recover`, the resources are given back to the allocator. Pass False if the allocator does not currently
        know the task's agent.
        """
        was_running = not task.ended
        previous_state = task.state
        if was_running:
            task.state = latest.state

        task.last_sent_status = status
        repeats_last_state = task.statuses and task.statuses[-1].state is status.state
        earlier_statuses = task.statuses[:-1] if repeats_last_state else task.statuses
        task.statuses = (*earlier_statuses, msgspec.structs.replace(status, data=None))

        if was_running and (task.ended or task.state is TaskState.TASK_UNREACHABLE):
            framework, agent = self._state.frameworks[task.framework_id], self._state.agents[task.agent_id]
            agent.subtract_used_resources(framework, task.resources)
            if recover:
                self._state.allocator.recover_resources(framework.id, agent.id, task.resources)
        if was_running and task.ended:
            self.count_end(self._state.frameworks[task.framework_id], latest)
        if task.state is not previous_state:
            self._state.changed(TaskUpdated(task, status))

    def on_executor_exited(self, agent: RegisteredAgent, message: agent_protocol.ExecutorExited) -> None:
        """Forget an executor that has exited, and send its scheduler a FAILURE event with the exit status."""
        executor = agent.executors.get((message.framework_id.value, message.executor_id.value))
        self._state.counters["messages_exited_executor"] += 1
        if executor is None:
            return

        self.remove_executor(executor)
        failure = Event.Failure(agent_id=AgentID(agent.id), executor_id=ExecutorID(executor.id), status=message.status)
        self._state.send(self._state.frameworks[executor.framework_id], Event(type=Event.Type.FAILURE, failure=failure))

    def forward_executor_message(self, agent: RegisteredAgent, message: agent_protocol.ExecutorMessage) -> None:
        """Forward an executor's message to its scheduler."""
        # This executor id is reserved. The master itself uses the id for messages that tell schedulers of an agent's
        # new host name or zone. Drop an agent's message with this id. Otherwise the agent could announce a host name
        # that its credentials do not allow.
        if message.executor_id == agent_news.EXECUTOR_ID:
            return

        framework = self._state.frameworks.get(message.framework_id.value)
        self._count_message("executor_to_framework_message", is_valid=framework is not None)
        if framework is not None:
            event = Event.Message(agent_id=AgentID(agent.id), executor_id=message.executor_id, data=message.data)
            self._state.send(framework, Event(type=Event.Type.MESSAGE, message=event))

    # Calls of schedulers.

    def acknowledge(self, framework: Framework, call: Call.Acknowledge) -> None:
        """Forward a scheduler's acknowledgement of a status update to the agent.

        A disconnected agent misses the acknowledgement, and repeats the update later. So the master remembers the
        acknowledgement, in order to answer the repeated update itself.
        """
        agent = self._state.agents.get(call.agent_id.value)
        self._count_message("status_update_acknowledgement", is_valid=agent is not None)
        if agent is None and (unreachable := self._state.unreachable.get(call.agent_id.value)):
            agent = unreachable.agent
        if agent is not None:
            agent.note_acknowledged(call.uuid)
            self._forward_acknowledgement(framework, agent, call.task_id, call.uuid)

    def _forward_acknowledgement(
        self, framework: Framework, agent: RegisteredAgent, task_id: TaskID, uuid: bytes
    ) -> None:
        """Send an acknowledgement to the agent. If the task's final status is acknowledged, list the task as
        completed.
        """
        task = agent.tasks.get((framework.id, task_id.value))
        if task and task.last_sent_status:
            acknowledges_end = task.last_sent_status.state in TERMINAL and task.last_sent_status.uuid == uuid
            if acknowledges_end:
                self.mark_completed(task)
        self._state.send_to_agent(agent, agent_protocol.Acknowledge(framework.framework_id, task_id, uuid))

    def forward_scheduler_message(self, framework: Framework, call: Call.Message) -> None:
        """Forward a scheduler's message to the agent that runs the executor."""
        agent = self._state.agents.get(call.agent_id.value)
        self._count_message("framework_to_executor_message", is_valid=agent is not None)
        if agent is not None:
            self._state.send_to_agent(
                agent, agent_protocol.SchedulerMessage(framework.framework_id, call.executor_id, call.data)
            )

    def shutdown_executor(self, framework: Framework, call: Call.Shutdown) -> None:
        if agent := self._state.agents.get(call.agent_id.value):
            self._state.send_to_agent(agent, agent_protocol.ShutdownExecutor(framework.framework_id, call.executor_id))

    def _count_message(self, message_kind: str, *, is_valid: bool) -> None:
        """Count a message for the metrics, under a name such as `valid_status_updates`."""
        validity = "valid" if is_valid else "invalid"
        self._state.counters[f"{validity}_{message_kind}s"] += 1

    def count_end(self, framework: Framework, status: TaskStatus) -> None:
        """Count a task's final status in the metrics. This is also used for tasks that were never launched."""
        state = status.state.lower()
        framework.counters["terminal", status.state] += 1
        self._state.counters[state.replace("task_", "tasks_")] += 1
        if status.source and status.reason:
            # The names of the metrics use the old word "slave".
            cause = f"{status.source}/{status.reason}".lower().replace("agent", "slave")
            self._state.counters[f"{state}/{cause}"] += 1


def _adjust_for_draining(status: TaskStatus, framework: Framework, agent: RegisteredAgent) -> TaskStatus:
    """Return the status to send to the scheduler, which differs from `status` only on a draining agent.

    An operator *drains* an agent to have all its tasks killed. TASK_KILLING and TASK_KILLED then get the reason
    REASON_AGENT_DRAINING. If the agent will be marked gone after the drain, TASK_KILLED also becomes
    TASK_GONE_BY_OPERATOR for frameworks that understand that state.
    """
    if agent.drain is None or status.state not in (TaskState.TASK_KILLING, TaskState.TASK_KILLED):
        return status

    reports_gone = agent.drain.config.mark_gone and framework.has_capability(Capability.PARTITION_AWARE)
    becomes_gone = reports_gone and status.state is TaskState.TASK_KILLED
    state = TaskState.TASK_GONE_BY_OPERATOR if becomes_gone else status.state
    return msgspec.structs.replace(status, state=state, reason=TaskStatus.Reason.REASON_AGENT_DRAINING)
