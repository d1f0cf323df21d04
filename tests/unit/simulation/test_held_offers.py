"""Marathon beside frameworks that sit on their offers, with the master's default timers."""

from __future__ import annotations

from collections.abc import Iterator
from unittest import mock

import pytest
from msgspec.structs import replace

from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.runtime.master.allocator.hierarchical import Allocator
from mesosctl.runtime.master.allocator.options import AllocatorOptions
from mesosctl.runtime.protocol.basics import TaskID
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.offers import Filters, Offer
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState
from mesosctl.runtime.resources import Resources
from tests.unit.simulation import marathons
from tests.unit.simulation.agents import Host
from tests.unit.simulation.schedulers import Framework, Scheduler
from tests.unit.simulation.small_cluster import SmallCluster, endless_tasks
from tests.unit.simulation.world import World

RESOURCES = "cpus:2;mem:1024;ports:[1-9]"
WEB = {"id": "/web", "cmd": "serve", "cpus": 0.5, "instances": 2, "constraints": [["hostname", "UNIQUE"]]}
PROMISED_SECONDS = 15


class Silent(Scheduler):
    """Never answers an offer."""

    def __init__(self, cluster: SmallCluster, name: str) -> None:
        framework = Framework(cluster.world, cluster.zookeeper, cluster.books, name)
        framework.info = replace(framework.info, roles=(name,), failover_timeout=1e6)
        framework.calm = True
        super().__init__(framework, name)

    def repeat(self, seconds: float, method: str) -> None:
        def again() -> None:
            getattr(self, method)()
            self.after(seconds, again)

        self.after(seconds, again)

    def take_over(self) -> None:
        """Subscribe again without a moment in which the framework is disconnected."""
        if self._stream:
            self._stream._to_client.cut = True
            self._subscribe()


class Idle(Silent):
    """Has no work, and declines each offer instead of suppressing offers."""

    def __init__(self, cluster: SmallCluster, name: str, *, delay: float = 0, refuse_seconds: float = 5) -> None:
        super().__init__(cluster, name)
        self._delay, self._filters = delay, Filters(refuse_seconds)

    def _consider(self, offer: Offer) -> None:
        decline = Call.Decline((offer.id,), self._filters)
        self.after(self._delay, lambda: self.call(type=Call.Type.DECLINE, decline=decline))


class Slow(Silent):
    """Launches a small task on each offer after a delay. Unless it `heeds_rescinds`, it also uses rescinded offers."""

    def __init__(self, cluster: SmallCluster, *, delay: float, heeds_rescinds: bool = False) -> None:
        super().__init__(cluster, "slow")
        self._delay, self._heeds_rescinds = delay, heeds_rescinds

    def count(self, state: TaskState) -> int:
        return [known for known, _ in self._framework.mind.values()].count(state)

    def _consider(self, offer: Offer) -> None:
        self.after(self._delay, lambda: self._launch(offer))

    def _launch(self, offer: Offer) -> None:
        if self._heeds_rescinds and offer.id.value not in self.held:
            return
        name = self._framework.new_task_id()
        task = TaskInfo(
            name=name,
            task_id=TaskID(name),
            agent_id=offer.agent_id,
            resources=Resources.parse("cpus:0.01;mem:1").to_messages(),
            command=CommandInfo(value="crunch"),
        )
        launch = Offer.Operation(type=Offer.Operation.Type.LAUNCH, launch=Offer.Operation.Launch((task,)))
        self.call(type=Call.Type.ACCEPT, accept=Call.Accept((offer.id,), (launch,), Filters(0)))


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Iterator[SmallCluster]:
    """Two agents that run WEB. Calls arrive in order, so Marathon can suppress offers as it really does."""
    world = World(1)
    world.slowness = 0
    world.master_options = {"allocation": AllocatorOptions(), "offer_timeout": None}
    monkeypatch.setattr(marathons._Effects, "suppress", lambda effects: effects._process.suppress())

    with endless_tasks(world) as folder:
        cluster = SmallCluster(world, folder, RESOURCES)
        second = Host(world, cluster.zookeeper, cluster.books, "h2", folder, RESOURCES)
        second.start_soon(0)
        cluster.submit("app", WEB)
        world.clock.advance(40)
        yield cluster
        for host in (cluster.host, second):
            host.agent.kill()


def running(cluster: SmallCluster) -> set[str]:
    """Return the ids of Marathon's running tasks."""
    return {instance.task.id for instance in cluster.marathon.instances() if instance.condition is Condition.RUNNING}


def kill_instance(cluster: SmallCluster) -> None:
    """Kill the instance on the first host, so that its resources are free before Marathon asks for any."""
    for container in list(cluster.host.containers.values()):
        if container.framework_id == cluster.framework.id.value:
            container.exit(9)


def time_replacement(cluster: SmallCluster) -> float:
    """Kill an instance, and return the seconds until a new one runs, or 100 if none does by then."""
    before = running(cluster)
    assert len(before) == 2
    kill_instance(cluster)
    began = cluster.world.seconds
    while not running(cluster) - before and cluster.world.seconds - began < 100:
        cluster.world.clock.advance(0.25)
    return cluster.world.seconds - began


def time_slowest_replacement(cluster: SmallCluster) -> float:
    """Kill instances after pauses that end in different phases of the master's timers."""
    times = []
    for pause in (2, 0, 7, 31):
        cluster.world.clock.advance(pause)
        times.append(time_replacement(cluster))
    return max(times)


def count_offers(cluster: SmallCluster, outcome: str) -> int:
    return sum(framework.counters["offers", outcome] for framework in cluster.master.master.state.frameworks.values())


@pytest.mark.parametrize("count", [1, 8])
def test_silent_frameworks_do_not_keep_an_instance_from_being_replaced(cluster, count):
    for number in range(count):
        Silent(cluster, f"silent{number}")
    assert time_slowest_replacement(cluster) <= PROMISED_SECONDS


@pytest.mark.parametrize("habit", ["disconnect", "take_over", "revive"])
def test_silent_frameworks_gain_nothing_by_reconnecting_or_reviving(cluster, habit):
    for number in range(8):
        Silent(cluster, f"silent{number}").repeat(3.5, habit)
    assert time_slowest_replacement(cluster) <= PROMISED_SECONDS


def test_a_new_master_replaces_an_instance_before_it_knows_who_is_silent(cluster):
    for number in range(8):
        Silent(cluster, f"silent{number}")
    cluster.restart_master()
    while len(cluster.master.master.state.agents) < 2 or len(cluster.master.master.state.frameworks) < 9:
        cluster.world.clock.advance(1)
    assert time_slowest_replacement(cluster) <= PROMISED_SECONDS


@pytest.mark.parametrize("habit", [{"refuse_seconds": 0}, {"delay": 4}], ids=["without a filter", "slowly"])
def test_frameworks_that_decline_do_not_keep_the_offers_among_themselves(cluster, habit):
    for number in range(8):
        Idle(cluster, f"idle{number}", **habit)
    assert time_slowest_replacement(cluster) <= PROMISED_SECONDS


def test_offers_stay_while_nobody_else_wants_them(cluster):
    silent = Silent(cluster, "silent")
    cluster.world.clock.advance(200)
    assert (len(silent.held), count_offers(cluster, "rescinded")) == (2, 0)


def test_offers_stay_if_marathon_has_declined_the_same_resources(cluster):
    cluster.submit("app", {"id": "/huge", "cmd": "serve", "cpus": 100})
    cluster.world.clock.advance(10)
    silent = Silent(cluster, "silent")
    cluster.world.clock.advance(60)
    assert (len(silent.held), count_offers(cluster, "rescinded")) == (2, 0)


def test_a_silent_framework_is_passed_over_for_a_while(cluster):
    silent = Silent(cluster, "silent")
    cluster.world.clock.advance(10)
    time_replacement(cluster)
    kept = set(silent.held)
    cluster.world.clock.advance(20)
    assert set(silent.held) == kept
    cluster.world.clock.advance(15)
    assert set(silent.held) > kept


def test_a_framework_that_never_revives_gets_offers_beside_a_silent_one(cluster):
    Silent(cluster, "silent")
    cluster.world.clock.advance(2)
    working = Slow(cluster, delay=0.5)
    cluster.world.clock.advance(PROMISED_SECONDS)
    assert working.count(TaskState.TASK_RUNNING)


@pytest.mark.parametrize("heeds_rescinds", [False, True])
def test_a_slow_scheduler_starts_its_tasks_beside_an_idle_one(cluster, heeds_rescinds):
    Idle(cluster, "idle")
    slow = Slow(cluster, delay=40, heeds_rescinds=heeds_rescinds)
    cluster.world.clock.advance(130)
    assert slow.count(TaskState.TASK_RUNNING) >= 2


def test_a_slow_scheduler_starts_its_tasks_while_marathon_keeps_replacing_instances(cluster):
    slow = Slow(cluster, delay=20)
    while cluster.world.seconds < 160:
        assert time_replacement(cluster) <= 20 + PROMISED_SECONDS
    assert slow.count(TaskState.TASK_RUNNING) >= 2


def test_a_slow_scheduler_that_hangs_loses_its_excuse(cluster):
    slow = Slow(cluster, delay=20)
    cluster.world.clock.advance(10)
    time_replacement(cluster)
    slow._consider = lambda offer: None
    cluster.world.clock.advance(60)
    assert slow.count(TaskState.TASK_DROPPED) + slow.count(TaskState.TASK_LOST) == 2
    assert time_replacement(cluster) <= PROMISED_SECONDS


def test_marathon_alone_causes_no_extra_cycles_and_keeps_its_offers(cluster):
    with (
        mock.patch.object(Allocator, "allocate", autospec=True, side_effect=Allocator.allocate) as allocate,
        mock.patch.object(Allocator, "would_offer") as would_offer,
    ):
        assert time_slowest_replacement(cluster) <= 3
        kill_instance(cluster)
        with mock.patch.object(cluster.marathon, "handle_offers"):
            cluster.world.clock.advance(100)

    assert not would_offer.call_args_list
    assert not [call for call in allocate.call_args_list if call.kwargs.get("only_to")]
    assert count_offers(cluster, "sent") > count_offers(cluster, "accepted") + count_offers(cluster, "declined")
    assert count_offers(cluster, "rescinded") == 0
