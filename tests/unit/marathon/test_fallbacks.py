"""With the default strategy, an unreachable task is replaced at once, and used until its replacement is ready."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from mesosctl.runtime.balancing.backends import select_upstreams
from mesosctl.runtime.marathon.core.effects import ProbeResult, Purpose
from mesosctl.runtime.marathon.core.fallbacks import REMEMBER_SECONDS
from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.protocol.basics import URL, Address, AgentID
from mesosctl.runtime.protocol.containers import ContainerStatus, NetworkInfo
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model.ingress import Upstream
from tests.helpers.runtime.marathon_core import World, offer
from tests.unit.marathon import pods

CHECK = {"path": "/", "intervalSeconds": 5, "maxConsecutiveFailures": 3}
APP = {"id": "web", "cmd": "serve", "cpus": 1, "mem": 32, "healthChecks": [CHECK]}
UNREACHABLE, LOST, SCHEDULED = TaskState.TASK_UNREACHABLE, Condition.UNREACHABLE_INACTIVE, Condition.SCHEDULED


def url(host: str) -> URL:
    return URL(scheme="http", address=Address(hostname=host, port=5051))


def launch(world: World, host: str, **more: Any) -> str:
    """Start one task on this host, and return its id."""
    (task,) = world.offer(host, resources="cpus:1;mem:64;ports:[31000-31009]", url=url(host), **more)
    world.status(task.task_id.value)
    return task.task_id.value


def answer(world: World, *, tasks: bool = True, agents: bool = True) -> None:
    """Let one round of health checks pass. `tasks` and `agents` say who accepts connections."""
    world.clock.advance(5)
    while world.effects.probes:
        probe = world.effects.probes.pop(0)
        is_connected = agents if probe.purpose is Purpose.HOST else tasks
        world.marathon.handle_probe_result(probe, ProbeResult(is_connected, 200 if is_connected else None))
    world.clock.advance(0)


def serving(**fields: Any) -> tuple[World, str]:
    world = World()
    world.put(APP | fields)
    task = launch(world, "a1")
    answer(world)
    return world, task


def lost(**fields: Any) -> tuple[World, str]:
    world, task = serving(**fields)
    world.status(task, UNREACHABLE)
    return world, task


def routed(world: World) -> list[str]:
    """The tasks to which a newly started ingress sends requests."""
    owned = world.marathon.routes.apps["/web"]
    upstreams = world.marathon.routes.make_live_route(owned, owned.exposure.routes[0]).route.upstreams
    return [upstream.task for upstream in select_upstreams(upstreams, set())]


def replaced(world: World, id: str = "/web") -> list[tuple[str, bool]]:
    return [(task.id, task.given_up) for task in world.marathon.diagnose(world.marathon.specs[id]).replaced]


def killed(world: World) -> list[str]:
    return [task for task, _, _ in world.effects.kills]


def fail_over(world: World) -> World:
    stored: dict[str, bytes | None] = {}
    archive = Archive({}, max_versions=5)
    for change in world.effects.changes:
        stored |= archive.record([change])
    values = {key: value for key, value in stored.items() if value is not None}
    return World(snapshot=Archive(values, max_versions=5).snapshot(), start=world.clock.now() + 1, seed=2)


@pytest.mark.parametrize("stated", [{}, {"unreachableStrategy": {"inactiveAfterSeconds": 0, "expungeAfterSeconds": 0}}])
def test_the_task_is_used_until_its_replacement_is_ready(stated: dict[str, Any]) -> None:
    world, old = lost(**stated)
    assert (world.conditions("/web"), routed(world)) == ([LOST, SCHEDULED], [old])

    new = launch(world, "a2")
    assert (routed(world), replaced(world)) == ([old], [(old, False)])
    assert {instance.task_id for instance in world.marathon.instances_in_dns("/web")} == {old, new}

    answer(world)
    assert (world.conditions("/web"), routed(world), replaced(world)) == ([Condition.RUNNING], [new], [(old, True)])
    assert [instance.task_id for instance in world.marathon.instances_in_dns("/web")] == [new]

    world.status(old)
    assert killed(world) == [old]
    world.status(old, TaskState.TASK_KILLED)
    assert replaced(world) == []


@pytest.mark.parametrize("selection", ["YOUNGEST_FIRST", "OLDEST_FIRST"])
@pytest.mark.parametrize("with_failover", [False, True])
def test_a_task_that_returns_first_stays(selection: str, with_failover: bool) -> None:
    world, old = lost(killSelection=selection)
    new = launch(world, "a2")
    if with_failover:
        world = fail_over(world)
        assert routed(world) == [old]
    world.status(old)
    if with_failover:
        assert killed(world) == [], "the new leader does not know yet which one works"
        world.clock.advance(5)
        for probe in list(world.effects.probes):
            world.marathon.handle_probe_result(probe, ProbeResult(True, 200 if probe.task_id == old else 503))
        world.clock.advance(0)
    assert killed(world) == [new]


def test_a_task_that_was_never_ready_gets_no_requests() -> None:
    world, old = lost()
    new = launch(world, "a2")
    world.status(new, UNREACHABLE)
    assert (routed(world), world.conditions("/web")) == ([old], [LOST, SCHEDULED])


def test_all_unreachable_tasks_share_the_load() -> None:
    upstreams = tuple(Upstream(task, "a1", 1, "unreachable") for task in ("first", "last"))
    assert select_upstreams(upstreams, {"last"}) == list(upstreams)


def test_a_returning_task_does_not_break_a_constraint() -> None:
    world = World()
    world.put(APP | {"instances": 2, "constraints": [["rack", "UNIQUE"]]})
    first, second = launch(world, "a1", attributes={"rack": "r1"}), launch(world, "a2", attributes={"rack": "r2"})
    answer(world)
    world.status(first, UNREACHABLE)
    world.status(second, UNREACHABLE)
    in_first_rack = launch(world, "a3", attributes={"rack": "r1"})

    world.status(first)
    assert killed(world) == [in_first_rack]


def test_a_container_keeps_its_address_through_the_loss() -> None:
    world, task = serving()
    address = ContainerStatus(
        network_infos=(NetworkInfo(ip_addresses=(NetworkInfo.IPAddress(ip_address="10.9.9.9"),)),)
    )
    world.status(task, container_status=address)
    for state in (UNREACHABLE, TaskState.TASK_RUNNING):
        world.status(task, state)
        assert world.marathon.find_instance(task).task.addresses == ("10.9.9.9",)


def test_a_pod_is_remembered_and_stays() -> None:
    site = pods.Site()
    site.put_pod(pods.shop())
    site.settle(("a1",))
    tasks = site.ids()
    for task in tasks:
        site.status(task, UNREACHABLE)
    assert site.conditions("/shop") == [LOST, SCHEDULED]
    assert site.marathon.instances_in_dns("/shop") == site.all()[:1]

    for task in tasks:
        site.status(task)
    assert (site.conditions("/shop"), site.ids(), killed(site)) == ([Condition.RUNNING], tasks, [])


@pytest.mark.parametrize("is_replaced", [False, True])
@pytest.mark.parametrize("reason", ["a day", "removal", "new agent"])
def test_the_task_is_forgotten(reason: str, is_replaced: bool) -> None:
    world, old = lost(healthChecks=[])
    if is_replaced:
        launch(world, "a2")
    world = fail_over(world)
    assert replaced(world) == [(old, is_replaced)]

    if reason == "a day":
        world.clock.advance(REMEMBER_SECONDS - 60)
        assert replaced(world) == [(old, is_replaced)]
        world.clock.advance(100)
    elif reason == "removal":
        world.effects.reconciled.clear()
        world.clock.advance(30)
        assert [(old, "agent-a1")] in world.effects.reconciled
        world.status(old, TaskState.TASK_GONE_BY_OPERATOR)
    else:
        world.marathon.handle_offers([replace(offer("a1", url=url("a1")), agent_id=AgentID("another"))])
    assert replaced(world) == []
    assert old not in routed(world)


def test_a_release_uses_the_task_but_does_not_wait_for_it() -> None:
    world, old = lost(upgradeStrategy={"minimumHealthCapacity": 1, "maximumOverCapacity": 0})
    world.put({"id": "web", "cmd": "serve better"})
    new = launch(world, "a2")
    assert routed(world) == [old]

    answer(world)
    assert (world.marathon.deployments, routed(world), world.conditions("/web")) == ([], [new], [Condition.RUNNING])


def test_a_release_that_stops_old_instances_first_gives_it_up_at_once() -> None:
    world, _ = lost(upgradeStrategy={"minimumHealthCapacity": 0, "maximumOverCapacity": 0})
    world.put({"id": "web", "cmd": "serve better"})
    assert world.conditions("/web") == [SCHEDULED]


@pytest.mark.parametrize("is_destroyed", [False, True])
def test_scaling_down_and_destroying_do_not_wait(is_destroyed: bool) -> None:
    world, _ = lost()
    if is_destroyed:
        world.delete("/web")
    else:
        world.put({"id": "web", "instances": 0})
    assert (world.marathon.deployments, world.marathon.instances()) == ([], [])


def test_another_strategy_expunges_on_time() -> None:
    world, old = lost(unreachableStrategy={"inactiveAfterSeconds": 0, "expungeAfterSeconds": 60})
    launch(world, "a2")
    answer(world)
    assert world.conditions("/web") == [LOST, Condition.RUNNING]
    world.clock.advance(60)
    assert (world.conditions("/web"), replaced(world)) == ([Condition.RUNNING], [(old, True)])


def test_checks_that_cannot_reach_the_host_neither_kill_nor_stop_requests() -> None:
    world, task = serving(healthChecks=[CHECK | {"maxConsecutiveFailures": 1}])
    for _ in range(10):
        answer(world, tasks=False, agents=False)
    answer(world, tasks=False)  # this probe was sent before the network recovered
    assert (killed(world), routed(world)) == ([], [task])

    answer(world, tasks=False)
    assert killed(world) == [task]


@pytest.mark.parametrize("has_firewall", [False, True])
def test_a_task_that_hangs_is_still_killed(has_firewall: bool) -> None:
    world = World()
    world.put(APP)
    task = launch(world, "a1")
    for is_answering in (True, True, False, False):
        answer(world, tasks=is_answering, agents=not has_firewall)
    assert (killed(world), routed(world)) == ([], [])

    answer(world, tasks=False, agents=not has_firewall)
    assert killed(world) == [task]
