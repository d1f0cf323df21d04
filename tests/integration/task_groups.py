"""Task groups for a real agent."""

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.protocol.basics import DurationInfo, ExecutorID, TaskID
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskStatus
from tests.integration.agent import TERMINAL
from tests.integration.fake_master import AGENT_ID, FRAMEWORK, FRAMEWORK_ID, FakeMaster


def group(*tasks: TaskInfo, name: str = "pod") -> agent_protocol.RunTasks:
    executor = ExecutorInfo(
        executor_id=ExecutorID(name),
        type=ExecutorInfo.Type.DEFAULT,
        framework_id=FRAMEWORK_ID,
        shutdown_grace_period=DurationInfo(10**10),
    )
    return agent_protocol.RunTasks(FRAMEWORK, tasks, executor, group=True)


def member(name: str, command: str, **fields: object) -> TaskInfo:
    return TaskInfo(name=name, task_id=TaskID(name), agent_id=AGENT_ID, command=CommandInfo(value=command), **fields)


def ends(master: FakeMaster, count: int) -> dict[str, TaskStatus]:
    """The last statuses of so many tasks."""
    found: dict[str, TaskStatus] = {}
    while len(found) < count:
        (*_, status) = master.statuses_until(lambda status: status.state in TERMINAL)
        found[status.task_id.value] = status
    return found
