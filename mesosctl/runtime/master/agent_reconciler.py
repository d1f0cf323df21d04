"""Updates the Mesos master's records of tasks and executors from what an agent reports when it registers.

The agent is always right. If the agent no longer has a task, the master tells the task's framework that the task has
ended. If the agent has a task that the master does not know, the master adds the task. Such unknown tasks appear after
a failover to a new master, or when an unreachable agent returns.

A new master also does not know the tasks and frameworks that ended before the failover. Each agent remembers its ended
tasks and frameworks, and reports them in a separate message, the agent's *history*.

The allocator is told about the agent only after this reconciliation. So no resources must be returned to the allocator
yet. That is why tasks and executors are removed with `recover=False`.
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
        """Replace the master's records of the agent's tasks and executors with what the agent's registration lists."""
        infos = {info.id.value: info for info in message.frameworks if info.id}
        ids = {task.framework_id.value for task in message.tasks}
        ids |= {executor.framework_id.value for executor in message.executors}
        frameworks: set[Framework] = set()
        for framework_id in sorted(ids):
            if framework := self._find_or_recover_framework(agent, framework_id, infos):
                frameworks.add(framework)

        self._remove_missing_executors(agent, message)
        for framework in frameworks:
            self._add_new_executors(agent, framework, message)
        self._reconcile_tasks(agent, message.tasks, was_unreachable)

    def _remove_missing_executors(self, agent: RegisteredAgent, message: agent_protocol.Register) -> None:
        running = {(report.framework_id.value, report.executor.executor_id.value) for report in message.executors}
        for key in [key for key in agent.executors if key not in running]:
            self._tasks.remove_executor(agent.executors[key], recover=False)

    def _add_new_executors(
        self, agent: RegisteredAgent, framework: Framework, message: agent_protocol.Register
    ) -> None:
        executors = (report.executor for report in message.executors if report.framework_id == framework.framework_id)
        for executor in executors:
            if (framework.id, executor.executor_id.value) not in agent.executors:
                record = MasterExecutor(executor, framework.id, agent.id, resources_of(executor.resources))
                self._tasks.add_executor(framework, agent, record)

    def _find_or_recover_framework(
        self, agent: RegisteredAgent, framework_id: str, infos: dict[str, FrameworkInfo]
    ) -> Framework | None:
        """Return the framework of a task or executor that the agent runs.

        If the master does not know the framework, the master recreates it from the agent's description in `infos`.
        Return None if there is no such description. Also return None if the framework has been removed for good
        ("completed"), and tell the agent to shut that framework down.
        """
        if framework := self._state.frameworks.get(framework_id):
            return framework
        if completed := self._state.completed.get(framework_id):
            self._state.send_to_agent(agent, agent_protocol.ShutdownFramework(completed.framework_id))
            return None
        info = infos.get(framework_id)
        return self._frameworks.recover(info) if info else None

    def _reconcile_tasks(
        self, agent: RegisteredAgent, reported: Sequence[agent_protocol.RunningTask], was_unreachable: bool
    ) -> None:
        """Make the master's records of the agent's tasks match the `reported` tasks."""
        reports = {(report.framework_id.value, report.task.task_id.value): report for report in reported}

        # First, the tasks that the master knows. Drop a task that the agent lacks, and repeat a kill that the agent has
        # missed.
        for key, task in [*agent.tasks.items()]:
            if key not in reports:
                self._drop_missing_task(self._state.frameworks[task.framework_id], task)
            elif key in agent.kills_sent and not task.ended:
                self._state.send_to_agent(agent, agent_protocol.KillTask(reports[key].framework_id, task.info.task_id))

        # Second, add the tasks that only the agent knows.
        for key, running in reports.items():
            framework = self._state.frameworks.get(running.framework_id.value)
            if framework is not None and key not in agent.tasks and not _is_end_acknowledged(agent, running.status):
                self._add_reported_task(framework, agent, running, was_unreachable)

        # Third, end the tasks that were unreachable on this agent, and that the agent has not reported again.
        for framework in self._state.frameworks.values():
            for task in [task for task in framework.unreachable.values() if task.agent_id == agent.id]:
                self._end_unreturned_task(framework, task)

    def _drop_missing_task(self, framework: Framework, task: MasterTask) -> None:
        """Forget a task that the agent does not have, and send TASK_DROPPED unless the task had ended.

        The agent can lack a task for two reasons. Either the launch never reached the agent, or the agent has forgotten
        the task because the scheduler has acknowledged its end.
        """
        if not task.ended:
            message = "Reconciliation: Task is unknown to the agent"
            status = self._state.make_status(
                framework, task.id, task.agent_id, TaskState.TASK_DROPPED, _Reason.REASON_RECONCILIATION, message
            )
            self._state.send_status_update(framework, status)
            self._tasks.record_status(task, status, status, recover=False)
        self._tasks.mark_completed(task)

    def _end_unreturned_task(self, framework: Framework, task: MasterTask) -> None:
        """End an unreachable task whose agent has come back without it.

        Send TASK_GONE, unless the framework was already told that the task has ended.
        """
        if task.last_sent_state not in TERMINAL:
            message = "Reconciliation: Task is unknown to the agent"
            status = self._state.make_status(
                framework, task.id, task.agent_id, TaskState.TASK_GONE, _Reason.REASON_RECONCILIATION, message
            )
            self._state.send_status_update(framework, status)
            task.state, task.last_sent_status = status.state, status
            task.statuses += (status,)
        del framework.unreachable[task.id]
        framework.complete(task)

    def _add_reported_task(
        self, framework: Framework, agent: RegisteredAgent, report: agent_protocol.RunningTask, was_unreachable: bool
    ) -> None:
        """Add a task that the agent reports, but that the master does not list on that agent.

        The task may be running or may have just ended. If the task or its agent was unreachable, the framework gets a
        status update.
        """
        unreachable_task = framework.unreachable.pop(report.task.task_id.value, None)
        task = _make_reported_task(agent, report)
        task.statuses = unreachable_task.statuses if unreachable_task else (replace(report.status, data=None),)
        self._tasks.add(framework, agent, task)

        # If the agent was lost before or during a failover, this master has never known the task, so `unreachable_task`
        # is None. The framework must still be told that the task is back. Otherwise the task would run beside its
        # replacement until the framework next asks for the states of its tasks.
        if unreachable_task or was_unreachable:
            status = self._state.make_status(
                framework,
                task.id,
                agent.id,
                task.state,
                _Reason.REASON_AGENT_REREGISTERED,
                "Unreachable agent re-registered",
            )
            status = replace(status, healthy=report.status.healthy)
            # A scheduler acts on the first update that reports a task's end. So this update must already carry the
            # agent's message and labels, which explain why the task ended.
            if task.state in TERMINAL:
                status = replace(status, message=report.status.message or status.message, labels=report.status.labels)
            self._state.send_status_update(framework, status)
            task.statuses += (status,)

    def add_history(self, agent: RegisteredAgent, message: agent_protocol.History) -> None:
        """Add the tasks and frameworks that ended before this master became the leader. Known entries are not changed.

        The master's usual limits apply: `max_completed_frameworks` and `max_completed_tasks_per_framework`.
        """
        for info in message.over:
            self._frameworks.recover_completed(info)

        tasks: dict[str, list[MasterTask]] = {}
        for report in message.tasks:
            tasks.setdefault(report.framework_id.value, []).append(_make_reported_task(agent, report))
        for framework_id, ended in tasks.items():
            if framework := self._state.frameworks.get(framework_id) or self._state.completed.get(framework_id):
                framework.add_completed_tasks(ended)
            else:
                self._keep_history(framework_id, ended)

    def _keep_history(self, framework_id: str, tasks: list[MasterTask]) -> None:
        """Keep the ended tasks of a framework that this master does not know yet, in case the framework subscribes."""
        options, histories = self._state.options, self._state.histories
        kept = histories.pop(framework_id, None) or deque(maxlen=options.max_completed_tasks_per_framework)
        kept += tasks
        histories[framework_id] = kept
        while len(histories) > options.max_completed_frameworks:
            least_recently_updated = next(iter(histories))
            del histories[least_recently_updated]


def _is_end_acknowledged(agent: RegisteredAgent, status: TaskStatus) -> bool:
    """Return whether the status reports the end of a task, and the scheduler has already acknowledged that status."""
    return status.state in TERMINAL and status.uuid in agent.acknowledged


def _make_reported_task(agent: RegisteredAgent, reported: agent_protocol.RunningTask) -> MasterTask:
    return MasterTask(
        reported.task,
        reported.framework_id.value,
        agent.id,
        reported.executor_id.value if reported.executor_id else None,
        resources_of(reported.task.resources),
        state=reported.status.state,
        statuses=(reported.status,),
        last_sent_status=reported.status,
    )
