"""A real agent that can be killed and started again while its tasks run."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.recovery.processes import kill_orphans
from mesosctl.runtime.protocol.basics import TaskID
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo
from tests.helpers.waiting import eventually
from tests.integration.agent import AgentProcess
from tests.integration.fake_master import AGENT_ID, FRAMEWORK, FRAMEWORK_ID, FakeMaster

CHECKPOINTED = msgspec.structs.replace(FRAMEWORK, checkpoint=True)
SLEEP = f"sleep 1{os.getpid()}"


class Site:
    """A master, and one agent after the other in the same directory and at the same port."""

    def __init__(self, master: FakeMaster, folder: Path) -> None:
        folder.chmod(0o755)
        self.master = master
        self.folder = folder
        self.port: int | None = None
        self.agent: AgentProcess
        self.flags = ["--executor_reregistration_timeout=15secs", "--resources=cpus:4;mem:4096;disk:4096"]

    @property
    def meta(self) -> Path:
        return self.folder / "work" / "meta"

    def launch(self, *flags: str) -> None:
        """Start an agent."""
        self.agent = AgentProcess(self.master.address, self.folder, *self.flags, *flags, port=self.port)
        self.port = self.agent.port

    def start(self, *flags: str) -> agent_protocol.Register:
        """Start an agent and wait until it registers."""
        self.launch(*flags)
        return self.master.registrations.get(timeout=60)

    def kill(self) -> None:
        self.agent.process.kill()
        self.agent.process.wait()

    def end(self) -> None:
        """Stop the agent and all its tasks."""
        try:
            self.master.send(agent_protocol.ShutdownFramework(FRAMEWORK_ID))
            if self.agent.process.poll() is None:
                eventually(lambda: self.agent.get("/state")["frameworks"] == [])
        finally:
            self.kill()
            kill_orphans(str(self.folder / "work"), ())

    def run(self, name: str, command: str, executor: ExecutorInfo | None = None) -> None:
        task = TaskInfo(name=name, task_id=TaskID(name), agent_id=AGENT_ID, command=CommandInfo(value=command))
        if executor:
            task = msgspec.structs.replace(task, command=None, executor=executor)
        self.master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,), executor))

    def running(self, name: str, command: str) -> None:
        """Run a task until the agent has written down that its RUNNING was acknowledged."""
        self.run(name, command)
        self.master.states_until("RUNNING", name)
        eventually(lambda: self._acknowledged(name) == 2)

    def _acknowledged(self, name: str) -> int:
        """How many updates are written down as acknowledged; 0 where the agent removes something meanwhile."""
        with suppress(FileNotFoundError):
            files = self.meta.rglob(f"tasks/{name}/task.updates")
            return sum(path.read_text().count('"acknowledgement"') for path in files)
        return 0


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with FakeMaster() as master:
        site = Site(master, tmp_path)
        yield site
        site.end()
