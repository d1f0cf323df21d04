"""Reconciles the master's view of an agent when it registers. The agent wins.

After a failover, agents are also the only ones that remember what ended before. They report it as their history.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent_protocol import TERMINAL
from mesosctl.runtime.master.frameworks import Frameworks
from mesosctl.runtime.master.records import Framework, MasterExecutor, MasterTask, RegisteredAgent, resources_of
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.tasks import MasterTasks
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus

_Reason = TaskStatus.Reason


class AgentReconciler:
    def __init__(self, state: State, tasks: MasterTasks, frameworks: Frameworks) -> None:
        self._state = state
        self._tasks = tasks
        self._frameworks = frameworks

    def reconcile(self, agent: RegisteredAgent, message: agent_protocol.Register, *, was_unreachable: bool) -> None:
        """Replace the tasks and executors that the master assumes by those that the agent runs."""
        infos = {info.id.value: info for info in message.frameworks if info.id}
        ids = {task.framework_id.value for task in message.tasks}
        ids |= {executor.framework_id.value for executor in message.executors}
        frameworks = set(filter(None, (self._framework(agent, framework_id, infos) for framework_id in sorted(ids))))
        self._remove_missing_executors(agent, message)
        for framework in frameworks:
            self._add_new_executors(agent, framework, message)
        self._compare_tasks(agent, message.tasks, was_unreachable)

    def _remove_missing_executors(self, agent: RegisteredAgent, message: agent_protocol.Register) -> None:
        running = {(report.framework_id.value, report.executor.executor_id.value) for report in message.executors}
        for key in [key for key in agent.executors if key not in running]:
            self._tasks.remove_executor(agent.executors[key], recover=False)

    def _add_new_executors(
        self, agent: RegisteredAgent, framework: Framework, message: agent_protocol.Register
    ) -> None:
        own = (report.executor for report in message.executors if report.framework_id == framework.framework_id)
        for executor in own:
            if (framework.id, executor.executor_id.value) not in agent.executors:
                record = MasterExecutor(executor, framework.id, agent.id, resources_of(executor.resources))
                self._tasks.add_executor(framework, agent, record)

    def _framework(
        self, agent: RegisteredAgent, framework_id: str, infos: dict[str, FrameworkInfo]
    ) -> Framework | None:
        """Return the framework of a running task or executor. If it is over, the agent is told to shut it down."""
        if framework := self._state.frameworks.get(framework_id):
            return framework
        info = infos.get(framework_id)
        if framework_id in self._state.completed or info is None:
            known = self._state.completed.get(framework_id)
            identifier = known.framework_id if known else None
            if identifier is not None:
                self._state.tell(agent, agent_protocol.ShutdownFramework(identifier))
            return None
        return self._frameworks.recover(info)

    def _compare_tasks(
        self, agent: RegisteredAgent, reported: Sequence[agent_protocol.RunningTask], was_unreachable: bool
    ) -> None:
        there = {(report.framework_id.value, report.task.task_id.value): report for report in reported}
        for key, task in [*agent.tasks.items()]:
            if key not in there:
                self._missing(self._state.frameworks[task.framework_id], task)
            elif key in agent.killed and not task.ended:
                self._state.tell(agent, agent_protocol.KillTask(there[key].framework_id, task.info.task_id))
        for key, running in there.items():
            framework = self._state.frameworks.get(running.framework_id.value)
            if framework is not None and key not in agent.tasks and not _is_over(agent, running.status):
                self._bring(framework, agent, running, was_unreachable)
        for framework in self._state.frameworks.values():
            for task in [task for task in framework.unreachable.values() if task.agent_id == agent.id]:
                self._not_brought(framework, task)

    def _missing(self, framework: Framework, task: MasterTask) -> None:
        """The agent does not have this task: its launch never arrived, or its end is acknowledged already."""
        if not task.ended:
            message = "Reconciliation: Task is unknown to the agent"
            status = self._state.status(
                framework, task.id, task.agent_id, TaskState.TASK_DROPPED, _Reason.REASON_RECONCILIATION, message
            )
            self._state.update(framework, status)
            self._tasks.record(task, status, status, recover=False)
        self._tasks.forget(task)

    def _not_brought(self, framework: Framework, task: MasterTask) -> None:
        """The agent was unreachable, and came back without this task."""
        if task.told_state not in TERMINAL:
            message = "Reconciliation: Task is unknown to the agent"
            status = self._state.status(
                framework, task.id, task.agent_id, TaskState.TASK_GONE, _Reason.REASON_RECONCILIATION, message
            )
            self._state.update(framework, status)
            task.state, task.told = status.state, status
            task.statuses += (status,)
        del framework.unreachable[task.id]
        framework.complete(task)

    def _bring(
        self, framework: Framework, agent: RegisteredAgent, running: agent_protocol.RunningTask, was_unreachable: bool
    ) -> None:
        """Add a task that the master does not know: after a failover, or because the agent was unreachable."""
        before = framework.unreachable.pop(running.task.task_id.value, None)
        task = MasterTask(
            running.task,
            framework.id,
            agent.id,
            running.executor_id.value if running.executor_id else None,
            resources_of(running.task.resources),
            state=running.status.state,
            statuses=before.statuses if before else (replace(running.status, data=None),),
            told=running.status,
        )
        self._tasks.add(framework, agent, task)
        # If the agent was lost before or during a failover, this master has not known the task. The framework must
        # still hear of it, or the task would run beside its replacement until the next reconciliation.
        if before or was_unreachable:
            status = self._state.status(
                framework,
                task.id,
                agent.id,
                task.state,
                _Reason.REASON_AGENT_REREGISTERED,
                "Unreachable agent re-registered",
            )
            status = replace(status, healthy=running.status.healthy)
            if task.state in TERMINAL:  # a scheduler acts on the first news of an end, so that has to say why
                status = replace(status, message=running.status.message or status.message, labels=running.status.labels)
            self._state.update(framework, status)
            task.statuses += (status,)

    def add_history(self, agent: RegisteredAgent, message: agent_protocol.History) -> None:
        """Add tasks and frameworks that ended before this master led. What is known already stays as it is.

        The history is as long as that of the master: see `max_completed_frameworks` and
        `max_completed_tasks_per_framework`.
        """
        for info in message.over:
            self._frameworks.recover_completed(info)
        tasks: dict[str, list[MasterTask]] = {}
        for report in message.tasks:
            tasks.setdefault(report.framework_id.value, []).append(_ended(agent, report))
        for framework_id, ended in tasks.items():
            if framework := self._state.frameworks.get(framework_id) or self._state.completed.get(framework_id):
                framework.remember(ended)
            else:
                self._keep_history(framework_id, ended)

    def _keep_history(self, framework_id: str, tasks: list[MasterTask]) -> None:
        options, histories = self._state.options, self._state.histories
        kept = histories.pop(framework_id, None) or deque(maxlen=options.max_completed_tasks_per_framework)
        kept += tasks
        histories[framework_id] = kept
        while len(histories) > options.max_completed_frameworks:
            del histories[next(iter(histories))]


def _is_over(agent: RegisteredAgent, status: TaskStatus) -> bool:
    """Check whether the scheduler has acknowledged the end of a task, and the agent has not heard of it."""
    return status.state in TERMINAL and status.uuid in agent.acknowledged


def _ended(agent: RegisteredAgent, reported: agent_protocol.RunningTask) -> MasterTask:
    return MasterTask(
        reported.task,
        reported.framework_id.value,
        agent.id,
        reported.executor_id.value if reported.executor_id else None,
        resources_of(reported.task.resources),
        state=reported.status.state,
        statuses=(reported.status,),
        told=reported.status,
    )
