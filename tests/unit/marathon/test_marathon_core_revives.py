"""Marathon against the master's allocator: launches wait for no timer, and what cannot run causes little work.

There is no allocation interval here, and time passes only where a test says so.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random
from typing import Any

import msgspec
import pytest

from mesosctl.runtime.flags.base import load
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.marathon.options import Options, make_core_options
from mesosctl.runtime.master.allocator.hierarchical import Allocator
from mesosctl.runtime.master.allocator.options import AllocatorOptions
from mesosctl.runtime.protocol.basics import DurationInfo, TimeInfo, Unavailability
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.offers import Filters, Offer
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.resources import Form, Resources
from tests.helpers.runtime.marathon_core import FakeEffects, World, offer

APP: dict[str, Any] = {"cmd": "x", "cpus": 1, "mem": 10, "portDefinitions": []}
TOO_BIG = {**APP, "id": "big", "cpus": 5000}


class Cluster(FakeEffects):
    """Answers Marathon's calls in their order. The command `false` fails, and any other runs until it is killed."""

    def __init__(self, settings: Options | None = None, agents: int = 1) -> None:
        super().__init__()
        self.world = World(settings, effects=self)
        self.offers_sent = 0
        self.unavailability: Unavailability | None = None
        self._offered: dict[str, Resources] = {}
        self._tasks: dict[str, TaskInfo] = {}
        self._allocator = Allocator(self.world.clock, AllocatorOptions(), Random(0))
        self._allocator.add_framework("marathon", FrameworkInfo(user="root", name="marathon"))
        for number in range(agents):
            total = Resources.parse("cpus:1000;mem:100000")
            self._allocator.add_agent(f"agent-{number}", AgentInfo(hostname=str(number)), total)
        self._allocate()
        self.world.clock.advance(60)
        self.offers_sent = 0

    def put(self, *apps: dict[str, Any]) -> None:
        self.world.put(*apps)
        self.world.clock.advance(0)

    def allocate_after(self, seconds: float) -> None:
        """Let time pass until the master's next allocation."""
        self.world.clock.after(seconds, self._allocate)
        self.world.clock.advance(seconds)

    def revive(self) -> None:
        super().revive()
        self._soon(lambda: self._allocator.revive("marathon"))
        self._soon(self._allocate)

    def suppress(self) -> None:
        self._soon(lambda: self._allocator.suppress("marathon"))

    def decline(self, offers: Sequence[Offer], refuse_seconds: float) -> None:
        self._soon(lambda: [self._give_back(each, [], refuse_seconds) for each in offers])

    def accept(self, offers: Sequence[Offer], operations: Sequence[Offer.Operation], refuse_seconds: float) -> None:
        super().accept(offers, operations, refuse_seconds)
        tasks = [task for operation in operations if operation.launch for task in operation.launch.task_infos]
        self._soon(lambda: self._give_back(offers[0], tasks, refuse_seconds))
        for task in tasks:
            self._soon(lambda task=task: self._start(task))

    def kill(self, task_id: str, *_: object) -> None:
        self._soon(lambda: self._end(task_id, TaskState.TASK_KILLED))

    def _soon(self, act: Callable[[], object]) -> None:
        self.world.clock.after(0, act)

    def _allocate(self, agent_ids: list[str] | None = None) -> None:
        offers = []
        for allocation in self._allocator.allocate(agent_ids):
            self.offers_sent += 1
            made = offer(allocation.agent_id.removeprefix("agent-"), f"o{len(self._offered)}")
            self._offered[made.id.value] = allocation.resources
            resources = allocation.resources.to_unallocated().to_messages(Form.SIMPLE)
            offers.append(msgspec.structs.replace(made, resources=resources, unavailability=self.unavailability))
        if offers:
            self.world.marathon.handle_offers(offers)

    def _give_back(self, used: Offer, tasks: list[TaskInfo], refuse_seconds: float) -> None:
        rest = self._offered[used.id.value]
        for task in tasks:
            rest -= _resources(task)
        self._allocator.recover_resources("marathon", used.agent_id.value, rest, Filters(refuse_seconds=refuse_seconds))

    def _start(self, task: TaskInfo) -> None:
        self._tasks[task.task_id.value] = task
        if task.command and task.command.value == "false":
            self.world.clock.after(0.05, lambda: self._end(task.task_id.value, TaskState.TASK_FAILED))
        else:
            self.world.marathon.handle_status(TaskStatus(task_id=task.task_id, state=TaskState.TASK_RUNNING))

    def _end(self, task_id: str, state: TaskState) -> None:
        task = self._tasks.pop(task_id)
        self._allocator.recover_resources("marathon", task.agent_id.value, _resources(task))
        self.world.marathon.handle_status(TaskStatus(task_id=task.task_id, state=state))
        self._soon(lambda: self._allocate([task.agent_id.value]))


def _resources(task: TaskInfo) -> Resources:
    return Resources.from_messages(task.resources).allocated_to("*")


@pytest.fixture(params=[(), (TOO_BIG,)], ids=["idle", "while an app fits nowhere"])
def cluster(request: pytest.FixtureRequest) -> Cluster:
    """Marathon has suppressed offers in the first case, and declined them in the second."""
    made = Cluster(agents=3)
    made.put(*request.param)
    made.revives = 0
    return made


def test_consecutive_apps_run_immediately_with_one_revive_each(cluster: Cluster) -> None:
    for number in range(1, 21):
        cluster.put({**APP, "id": f"app{number}"})
        assert (len(cluster.world.running(f"/app{number}")), cluster.revives) == (1, number)


def test_apps_that_arrive_together_share_revives(cluster: Cluster) -> None:
    cluster.put(*({**APP, "id": f"app{number}", "instances": 2} for number in range(20)))
    assert len(cluster.tasks()) == 40
    assert cluster.revives <= 2


def test_scaling_up_does_not_wait_between_batches(cluster: Cluster) -> None:
    cluster.put({**APP, "id": "a"})
    cluster.put({"id": "a", "instances": 250})
    assert len(cluster.world.running("/a")) == 250
    assert cluster.revives <= 5


def test_steps_of_a_rolling_upgrade_do_not_wait(cluster: Cluster) -> None:
    one_at_a_time = {"minimumHealthCapacity": 1, "maximumOverCapacity": 0}
    cluster.put({**APP, "id": "a", "instances": 10, "upgradeStrategy": one_at_a_time})
    cluster.put({"id": "a", "cmd": "y"})
    assert not cluster.world.marathon.list_deployment_ids("/a")
    assert len(cluster.tasks()) == 20
    assert cluster.revives <= 12


def test_killed_task_is_replaced_immediately(cluster: Cluster) -> None:
    cluster.put({**APP, "id": "a"})
    for launched in range(2, 6):
        cluster.world.marathon.kill([instance.id for instance in cluster.world.running("/a")])
        cluster.world.clock.advance(0)
        assert (len(cluster.tasks()), len(cluster.world.running("/a"))) == (launched, 1)


@pytest.mark.parametrize("interval", [None, 0.0])
def test_app_that_arrives_while_a_launch_is_being_stored_gets_the_rest_of_the_offer(interval: float | None) -> None:
    cluster = Cluster(Options(revive_seconds=interval))
    cluster.world.put({**APP, "id": "a"})
    cluster.waiting = []
    cluster.world.clock.advance(0)
    storing, cluster.waiting = cluster.waiting, None
    cluster.put({**APP, "id": "b"})
    for then in storing:
        then()
    cluster.world.clock.advance(0)
    assert [task.name for task in cluster.tasks()] == ["a", "b"]


def test_app_that_fits_nowhere_costs_one_revive() -> None:
    cluster = Cluster(agents=3)
    cluster.put(TOO_BIG)
    cluster.world.clock.advance(3600)
    assert (cluster.revives, cluster.offers_sent) == (1, 3)


@pytest.mark.parametrize(("apps", "backoff"), [(1, 0), (1, 1), (20, 1)])
def test_crash_loops_cause_one_revive_a_second_at_most(apps: int, backoff: float) -> None:
    cluster = Cluster()
    crashing = {**APP, "cmd": "false", "backoffSeconds": backoff, "backoffFactor": 1}
    for number in range(apps):
        cluster.put({**crashing, "id": f"app{number}"})
        cluster.world.clock.advance(0.04)
    cluster.revives = 0
    cluster.world.clock.advance(30)
    assert 28 <= cluster.revives <= 30
    cluster.put({**APP, "id": "sound"})
    assert cluster.world.running("/sound")


def test_stream_of_apps_in_a_large_cluster_stays_within_the_budget_of_offers() -> None:
    cluster = Cluster(agents=250)
    for number in range(50):
        cluster.put({**APP, "id": f"app{number}"})
        cluster.world.clock.advance(0.1)
    assert cluster.offers_sent <= 1000 + 5 * 200 + 250
    cluster.world.clock.advance(250 / 200)
    assert len(cluster.tasks()) == 50


def test_lost_revive_does_not_block_later_ones() -> None:
    world = World()
    world.put({**APP, "id": "a"})
    world.put({**APP, "id": "b"})
    assert world.effects.revives == 1
    world.clock.advance(5)
    assert world.effects.revives == 2


def test_explicit_interval_is_honoured() -> None:
    flags, _ = load(MarathonFlags, ["--master", "localhost:5050", "--min_revive_offers_interval", "8000"], {})
    cluster = Cluster(make_core_options(flags))
    cluster.put({**APP, "id": "a"})
    cluster.put({**APP, "id": "b"})
    cluster.world.clock.advance(7.5)
    assert (cluster.revives, len(cluster.tasks())) == (1, 1)
    cluster.world.clock.advance(0.5)
    assert (cluster.revives, len(cluster.tasks())) == (2, 2)


def test_a_waiting_app_starts_as_soon_as_the_maintenance_window_closes() -> None:
    cluster = Cluster(Options(maintenance=True))
    cluster.unavailability = Unavailability(TimeInfo(int(cluster.world.clock.now()) * 10**9), DurationInfo(30 * 10**9))
    cluster.put({**APP, "id": "web"})
    cluster.allocate_after(29)
    assert (len(cluster.world.running("/web")), cluster.offers_sent) == (0, 1)
    cluster.allocate_after(2)
    assert len(cluster.world.running("/web")) == 1
