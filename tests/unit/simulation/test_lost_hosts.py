"""Quick detection in whole clusters: a lost host is replaced within seconds, and nothing else is taken for one."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.shared.marathon_model import admit, parse_app, put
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
QUICK_SECONDS, QUICK_FAILOVER_SECONDS = 16, 45
PATIENT_SECONDS = 60
"""Less than the usual timers allow an agent, however its pings fall."""
FIREWALLS = pytest.mark.parametrize("firewall", [None, *Firewall])
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}


class Site:
    """Marathon, a leading master and its successor, and an app with an instance on each host."""

    def __init__(self, world: World, folder: Path, hosts: int, app: dict[str, Any]) -> None:
        self.world, self.wait = world, world.clock.advance
        self._zookeeper = ZooKeeper(world)
        self._books = Books(self._zookeeper.registry)
        self._masters: list[MasterProcess] = []
        self.start_master()
        self.start_master()
        self.framework = MarathonFramework(world, self._zookeeper, self._books, LIMITS)
        self.framework.start_scheduler()
        self.hosts: list[Host] = []
        for number in range(hosts):
            host = Host(world, self._zookeeper, self._books, f"h{number}", folder, "cpus:4;mem:1024;disk:512")
            self.hosts.append(host)
            host.start_soon(0)
        self.wait(10)

        # A constraint would also keep replacements away. The blocker leaves room for one instance on each host.
        self._deploy(id="/blocker", cpus=2.5, instances=hosts)
        self._deploy(id="/app", cpus=1.25, instances=hosts, **app)
        self._deploy(id="/blocker", cpus=2.5, instances=0)
        assert [len(host.containers) for host in self.hosts] == [1] * hosts
        self.first_tasks = self.running()

    def _deploy(self, **fields: Any) -> None:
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
        self._masters.append(MasterProcess(self.world, self._zookeeper, self._books, name, 1))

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


@FIREWALLS
def test_a_lost_host_is_replaced_quickly(make_site: MakeSite, firewall: Firewall | None) -> None:
    site = make_site(2, firewall)
    site.power_off(site.hosts[0])
    site.wait(QUICK_SECONDS)
    assert site.replaced() == 1


def test_a_host_that_is_lost_with_the_leaders_is_replaced_quickly(make_site: MakeSite) -> None:
    site = make_site()
    site.power_off(site.hosts[0])
    site.lose_leaders()
    site.wait(QUICK_FAILOVER_SECONDS)
    assert site.replaced() == 1


def test_a_host_that_falls_silent_after_its_agent_has_stopped_is_replaced_quickly(make_site: MakeSite) -> None:
    site = make_site()
    site.hosts[0].agent.kill()
    site.wait(5)
    site.power_off(site.hosts[0])
    site.wait(QUICK_SECONDS)
    assert site.replaced() == 1


@pytest.mark.parametrize("seconds", [3, 9, 11, 200])
def test_a_host_that_reboots_has_its_task_replaced_once(make_site: MakeSite, seconds: int) -> None:
    site = make_site()
    site.power_off(site.hosts[0])
    site.wait(seconds)
    site.power_on(site.hosts[0])
    site.wait(30)
    assert (site.replaced(), site.containers(), len(site.leader.master.state.agents)) == (1, 3, 3)


@FIREWALLS
@pytest.mark.parametrize("with_failover", [False, True])
@pytest.mark.parametrize("is_frozen", [False, True])
def test_an_agent_that_restarts_or_is_busy_keeps_its_task(
    make_site: MakeSite, firewall: Firewall | None, with_failover: bool, is_frozen: bool
) -> None:
    site = make_site(3, firewall)
    host = site.hosts[0]
    if is_frozen:
        host.agent.stop()
        site.world.clock.after(PATIENT_SECONDS, host.agent.resume)
    else:
        host.agent.kill()
        host.start_soon(PATIENT_SECONDS)
    if firewall is Firewall.WHILE_CLOSED:
        site.wait(6)  # if the leader is lost before it has noticed this firewall, nothing tells it from a lost host
    if with_failover:
        site.lose_leaders()
    site.wait(PATIENT_SECONDS + 30)
    assert site.is_untouched()


def test_an_agent_that_stays_down_still_becomes_unreachable(make_site: MakeSite) -> None:
    site = make_site()
    site.hosts[0].agent.kill()
    site.wait(100)
    assert site.replaced() == 1


def test_a_short_outage_and_a_pause_of_the_master_do_not_add_up(make_site: MakeSite) -> None:
    site = make_site()
    leader = site.leader
    site.cut("h0")
    site.wait(4)
    leader.stop()
    site.wait(5)
    leader.resume()
    site.wait(1)
    site.heal("h0")
    site.wait(30)
    assert site.is_untouched()


@pytest.mark.parametrize(("hosts", "lost", "replaced"), [(2, 2, 0), (3, 2, 0), (5, 2, 0), (6, 2, 2), (6, 3, 0)])
def test_many_silent_hosts_are_left_to_the_usual_timers(
    make_site: MakeSite, hosts: int, lost: int, replaced: int
) -> None:
    site = make_site(hosts)
    site.cut(*(host.name for host in site.hosts[:lost]))
    site.wait(PATIENT_SECONDS)
    assert (site.replaced(), len(site.leader.master.state.unreachable)) == (replaced, replaced)
    site.wait(40)
    assert len(site.leader.master.state.unreachable) == lost


@pytest.mark.parametrize("hosts", [1, 3])
@pytest.mark.parametrize("with_failover", [False, True])
def test_a_master_that_is_cut_off_waits_also_for_the_last_agent(
    make_site: MakeSite, hosts: int, with_failover: bool
) -> None:
    site = make_site(hosts)
    site.cut(*(host.name for host in site.hosts))
    if with_failover:
        site.lose_leaders()
    site.wait(40 if with_failover else 7)
    for host in site.hosts[1:]:
        site.heal(host.name)
    site.wait(PATIENT_SECONDS - 10)
    assert site.is_untouched()


def test_a_starting_cluster_waits_for_its_slowest_host(make_site: MakeSite) -> None:
    site = make_site(4)
    for host in site.hosts:
        site.power_off(host)
    site.lose_leaders()
    site.wait(10)
    for host in site.hosts[1:]:
        site.power_on(host)
    site.wait(200)
    state = site.leader.master.state
    assert (len(state.agents), len(state.recovered), len(state.unreachable)) == (3, 1, 0)


def test_an_instance_with_a_volume_waits_for_its_host(make_site: MakeSite) -> None:
    site = make_site(container={"type": "MESOS", "volumes": [VOLUME]})
    site.cut("h0")
    site.wait(QUICK_SECONDS)
    assert len(site.running()) == 2
    site.wait(200)
    assert (site.replaced(), site.containers()) == (0, 3)
    site.heal("h0")
    site.wait(60)
    assert site.is_untouched()


def test_the_unreachable_strategy_counts_from_the_detection(make_site: MakeSite) -> None:
    site = make_site(unreachableStrategy={"inactiveAfterSeconds": 60, "expungeAfterSeconds": 600})
    site.cut("h0")
    site.wait(65)
    assert (len(site.running()), site.replaced()) == (2, 0)
    site.wait(QUICK_SECONDS)
    assert site.replaced() == 1


@pytest.mark.parametrize("with_failover", [False, True])
@pytest.mark.parametrize("expunge", [0, 3600])
def test_the_surplus_goes_when_the_host_returns(make_site: MakeSite, with_failover: bool, expunge: int) -> None:
    site = make_site(unreachableStrategy={"inactiveAfterSeconds": 0, "expungeAfterSeconds": expunge})
    site.cut("h0")
    if with_failover:
        site.lose_leaders()
    site.wait(QUICK_FAILOVER_SECONDS)
    assert site.containers() == 4
    site.heal("h0")
    for _ in range(30):
        site.wait(1)
        assert len(site.running()) >= 3
    assert (len(site.running()), site.containers()) == (3, 3)
