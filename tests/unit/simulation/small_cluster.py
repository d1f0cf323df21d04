"""A simulated cluster of one Marathon, one master and one agent, whose tasks run for ever."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any
from unittest import mock

from msgspec.structs import replace

from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import TaskInfo
from mesosctl.shared.limits import ServerLimits
from mesosctl.shared.marathon_model import Setup, parse_app, parse_pod, put
from mesosctl.shared.marathon_model.admission import admit
from mesosctl.shared.marathon_model.job_admission import admit_job
from tests.unit.simulation import executors
from tests.unit.simulation.agents import Host
from tests.unit.simulation.books import Books
from tests.unit.simulation.coordination import ZooKeeper
from tests.unit.simulation.marathons import ROLE, MarathonFramework
from tests.unit.simulation.masters import MasterProcess
from tests.unit.simulation.run import simulated
from tests.unit.simulation.world import World

Json = dict[str, Any]
LIMITS = ServerLimits((("instances", 12),))
"""Each running instance costs a simulated executor. The other limits are the real ones."""
SETUP = Setup(role=ROLE)
_RESOURCES = "cpus:8;mem:8192;disk:4096;ports:[1-300]"
SETTLE_SECONDS = 20


class _EndlessCommand(executors._Command):
    """Whatever the task's command is."""

    def __init__(self, container: executors.Container, task: TaskInfo) -> None:
        super().__init__(container, replace(task, command=CommandInfo(value="1e9 0 0")))


class _SilentProber:
    """The agent's checks get no answer."""

    def probe(self, target: object, done: object) -> Callable[[], None]:
        return lambda: None


class SmallCluster:
    """One Marathon, one master and one agent. An exception in any of them fails the test."""

    def __init__(self, world: World, folder: Path, resources: str) -> None:
        self.world = world
        self.zookeeper = ZooKeeper(world)
        self.books = Books(self.zookeeper.registry)
        self.master = MasterProcess(world, self.zookeeper, self.books, "master", 1)
        self.host = Host(world, self.zookeeper, self.books, "h1", folder, resources)
        self.framework = MarathonFramework(world, self.zookeeper, self.books, LIMITS)
        self._masters = 1
        self.host.start_soon(0)
        self.framework.start_scheduler()

    @property
    def marathon(self) -> Marathon:
        return self.framework.scheduler.core

    def submit(self, kind: str, raw: Json) -> None:
        """Raises ModelError."""
        if kind == "job":
            job = admit_job(raw, SETUP)
            self.marathon.jobs.put(job)
            self.marathon.jobs.run(job.id)
            return
        spec = admit(kind, raw, partial(parse_app if kind == "app" else parse_pod, raw), SETUP)
        self.marathon.update_root(lambda root: put(root, spec))

    def restart(self) -> None:
        self.restart_master()
        self.restart_agent()
        self.restart_marathon()

    def restart_marathon(self) -> None:
        self.framework.scheduler.kill()
        self.framework.start_scheduler()

    def restart_master(self) -> None:
        self.master.kill()
        self._masters += 1
        self.master = MasterProcess(self.world, self.zookeeper, self.books, "master", self._masters)

    def restart_agent(self) -> None:
        self.host.agent.kill()
        self.host.start_soon(0)

    def wait_for_bystander(self) -> None:
        for _ in range(30):
            self.world.clock.advance(SETTLE_SECONDS)
            if [instance.condition for instance in self.marathon.instances("/bystander")] == [Condition.RUNNING]:
                return
        raise AssertionError(self.marathon.diagnose_all())


@contextmanager
def endless_tasks(world: World) -> Iterator[Path]:
    """Like `simulated`, with tasks that run until they are killed."""
    with (
        simulated(world) as folder,
        mock.patch.object(executors, "_Command", _EndlessCommand),
        mock.patch.object(_EndlessCommand, "prober", _SilentProber, create=True),
        mock.patch.object(executors._Outside, "prober", _SilentProber, create=True),
    ):
        yield folder


@contextmanager
def small_cluster(seed: int = 1, resources: str = _RESOURCES) -> Iterator[SmallCluster]:
    world = World(seed)
    with endless_tasks(world) as folder:
        cluster = SmallCluster(world, folder, resources)
        try:
            yield cluster
        finally:
            if cluster.host.agent:
                cluster.host.agent.kill()
