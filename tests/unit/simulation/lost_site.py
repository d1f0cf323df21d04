"""A simulated cluster with the usual timers and quick detection, in which hosts are lost and cut off."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.shared.marathon_model import parse_app, put
from mesosctl.shared.marathon_model.admission import admit
from tests.unit.simulation import executors
from tests.unit.simulation.agents import Host
from tests.unit.simulation.books import Books
from tests.unit.simulation.coordination import HOST as ZOOKEEPER
from tests.unit.simulation.coordination import ZooKeeper
from tests.unit.simulation.marathons import MarathonFramework
from tests.unit.simulation.masters import MasterProcess
from tests.unit.simulation.small_cluster import LIMITS, SETUP, endless_tasks
from tests.unit.simulation.world import Firewall, World

OPTIONS = {
    "watch_hosts": True,
    "watch_hosts_after_failover": True,
    "agent_ping_timeout": 15.0,
    "max_agent_ping_timeouts": 5,
    "agent_reregister_timeout": 600.0,
    "agent_removal_interval": 0.0,
    "offer_timeout": None,
}


class Site:
    """Marathon, a leading master and its successor, and an app with an instance on each host."""

    def __init__(self, world: World, folder: Path, hosts: int, app: dict[str, Any]) -> None:
        self.world, self.wait = world, world.clock.advance
        self._zookeeper = ZooKeeper(world)
        self.books = Books(self._zookeeper.registry)
        self._masters: list[MasterProcess] = []
        self.start_master()
        self.start_master()
        self.framework = MarathonFramework(world, self._zookeeper, self.books, LIMITS)
        self.framework.start_scheduler()
        self.hosts: list[Host] = []
        for number in range(hosts):
            host = Host(world, self._zookeeper, self.books, f"h{number}", folder, "cpus:4;mem:1024;disk:512")
            self.hosts.append(host)
            host.start_soon(0)
        self.wait(10)

        # A constraint would also keep replacements away. The blocker leaves room for one instance on each host.
        self.deploy(id="/blocker", cpus=2.5, instances=hosts)
        self.deploy(id="/app", cpus=1.25, instances=hosts, **app)
        self.deploy(id="/blocker", cpus=2.5, instances=0)
        assert [len(host.containers) for host in self.hosts] == [1] * hosts
        self.first_tasks = self.running()

    def deploy(self, **fields: Any) -> None:
        raw = {"cmd": "serve", "portDefinitions": []} | fields
        spec = admit("app", raw, partial(parse_app, raw), SETUP)
        self.marathon.update_root(lambda root: put(root, spec))
        self.wait(20)

    @property
    def marathon(self) -> Marathon:
        return self.framework.scheduler.core

    @property
    def leader(self) -> MasterProcess:
        return self._zookeeper.leader

    def start_master(self) -> None:
        name = f"m{len(self._masters)}"
        self._masters.append(MasterProcess(self.world, self._zookeeper, self.books, name, 1))

    def running(self) -> set[str]:
        """The tasks that Marathon takes for running."""
        return {instance.task_id for instance in self.marathon.instances() if instance.condition is Condition.RUNNING}

    def replaced(self) -> int:
        return len(self.running() - self.first_tasks)

    def containers(self) -> int:
        return sum(len(host.containers) for host in self.hosts)

    def is_untouched(self) -> bool:
        return self.running() == self.first_tasks and not self.leader.master.state.unreachable

    def cut(self, *names: str) -> None:
        """From the masters."""
        for master in self._masters:
            self.world.blocked |= {way for name in names for way in ((name, master.host), (master.host, name))}

    def heal(self, name: str) -> None:
        self.world.blocked = {way for way in self.world.blocked if name not in way}

    def power_off(self, host: Host) -> None:
        self.cut(host.name)
        host.reboot()

    def power_on(self, host: Host) -> None:
        self.heal(host.name)
        host.start_soon(0)

    def fail_over_master(self) -> None:
        """Kill the leading master, if there is one, and start another that is cut off from the same hosts."""
        if (leader := self.leader) is None or not leader.alive:
            return
        leader.kill()
        self.start_master()
        self.cut(*(host.name for host in self.hosts if (host.name, leader.host) in self.world.blocked))

    def lose_leaders(self) -> None:
        """Their host is lost, so the master's session has to expire."""
        self.world.blocked |= {(self.leader.host, ZOOKEEPER)}
        self.framework.scheduler.kill()
        self.world.clock.after(12, self.framework.start_scheduler)


MakeSite = Callable[..., Site]


@pytest.fixture(params=[1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 12))])
def make_site(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[MakeSite]:
    monkeypatch.setattr(executors, "_RECOVERY_SECONDS", 900.0)
    world = World(request.param)
    world.master_options = OPTIONS
    world.slowness = 0.2  # the goals are for a sound network
    with endless_tasks(world) as folder, ExitStack() as stack:

        def make(hosts: int = 3, firewall: Firewall | None = None, **app: Any) -> Site:
            if firewall:
                world.firewalls["h0"] = firewall
            site = Site(world, folder, hosts, app)
            for host in site.hosts:
                stack.callback(host.reboot)
            return site

        yield make
