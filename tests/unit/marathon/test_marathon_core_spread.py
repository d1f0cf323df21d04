"""`GROUP_BY` judges the placement that remains after a release; the other constraints hold at every moment."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from mesosctl.runtime.protocol.tasks import TaskState
from tests.unit.marathon_core import World, offer

APP: dict[str, Any] = {"id": "/web", "cmd": "x", "cpus": 1, "mem": 10, "portDefinitions": [], "instances": 2}
ONE_AT_A_TIME = {"minimumHealthCapacity": 1, "maximumOverCapacity": 0}


def hosts(world: World) -> Counter[str]:
    return Counter(instance.agent.host for instance in world.running("/web") if instance.agent)


def settle(world: World, zones: dict[str, str]) -> None:
    """Like `World.settle`, but the offers come together, as they do after a revive."""
    for _ in range(10):
        killed, world.effects.kills = world.effects.kills, []
        for task_id, _, _ in killed:
            world.status(task_id, TaskState.TASK_KILLED)
        before = len(world.effects.tasks())
        world.marathon.offers([offer(host, host, attributes={"zone": zone}) for host, zone in zones.items()])
        world.clock.advance(6)
        for task in world.effects.tasks()[before:]:
            world.status(task.task_id.value)


@pytest.mark.parametrize("strategy", [{}, {"upgradeStrategy": ONE_AT_A_TIME}], ids=["at once", "one at a time"])
@pytest.mark.parametrize("groups", [["2"], []], ids=["two groups", "any number"])
def test_every_release_spreads_an_app_that_shared_a_host(groups: list[str], strategy: dict[str, Any]) -> None:
    world = World()
    world.put(APP | strategy)
    settle(world, {"a1": "east"})
    assert hosts(world) == {"a1": 2}

    for release in range(3):
        world.put(APP | {"cmd": f"release {release}", "constraints": [["hostname", "GROUP_BY", *groups]]})
        settle(world, {"a1": "east", "a2": "east"})
        assert hosts(world) == {"a1": 1, "a2": 1}
        assert not world.marathon.deployments


def test_a_zone_without_an_instance_comes_first() -> None:
    world = World()
    world.put(APP | {"constraints": [["zone", "GROUP_BY"]]})
    settle(world, {"a1": "east", "a2": "east", "a3": "west"})
    assert hosts(world) == {"a1": 1, "a3": 1}


def test_a_single_group_takes_all_instances_from_one_offer() -> None:
    world = World()
    world.put(APP | {"instances": 3, "constraints": [["hostname", "GROUP_BY"]]})
    assert len(world.offer()) == 3


@pytest.mark.parametrize("constraint", [["hostname", "UNIQUE"], ["hostname", "MAX_PER", "1"]])
def test_other_constraints_count_the_old_instances(constraint: list[str]) -> None:
    world = World()
    world.put(APP | {"constraints": [constraint], "upgradeStrategy": ONE_AT_A_TIME})
    world.settle(("a1", "a2"))

    world.put({"id": "/web", "cmd": "next"})

    assert [len(world.offer(host)) for host in ("a1", "a2", "a3")] == [0, 0, 1]


def test_an_instance_that_is_being_removed_does_not_count() -> None:
    world = World()
    world.put(APP | {"constraints": [["hostname", "GROUP_BY", "2"]]})
    world.settle(("a1", "a2"))
    world.put({"id": "/web", "instances": 1})
    (leaving,) = (world.marathon.instance_of(task_id) for task_id, _, _ in world.effects.kills)
    assert leaving is not None
    assert leaving.agent is not None

    world.put({"id": "/web", "instances": 2}, force=True)

    assert {host: len(world.offer(host)) for host in ("a1", "a2")} == {"a1": 0, "a2": 0} | {leaving.agent.host: 1}
