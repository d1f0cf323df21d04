"""Instances spread over the agents, as far as the constraints leave a choice.

`GROUP_BY` judges the placement that remains after a release; the other constraints hold at every moment.
"""

from __future__ import annotations

from collections import Counter
from itertools import permutations
from typing import Any

import pytest

from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.marathon_core import World, offer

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
        world.marathon.handle_offers([offer(host, host, attributes={"zone": zone}) for host, zone in zones.items()])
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


SPREAD = APP | {"instances": 3, "constraints": [["hostname", "GROUP_BY"]]}
OTHER = APP | {"id": "/other", "instances": 1}


def placed_on(world: World, *agents: str) -> Counter[str]:
    """Where the app's instances are after the offers of these agents, which come together."""
    world.marathon.handle_offers([offer(host, host) for host in agents])
    world.clock.advance(0)
    return Counter(instance.agent.host for instance in world.marathon.instances("/web") if instance.agent)


@pytest.mark.parametrize("others", range(1, 7))
def test_an_app_is_spread_although_another_takes_its_turn_on_an_offer(others: int) -> None:
    world = World()
    world.put(OTHER | {"instances": others}, SPREAD)
    assert placed_on(world, "a1", "a2", "a3") == {"a1": 1, "a2": 1, "a3": 1}


def test_an_instance_waits_for_the_agent_whose_offer_another_app_has_just_used() -> None:
    world = World()
    world.put(OTHER)
    world.offer("a1")
    world.put(SPREAD)

    assert placed_on(world, "a2", "a3") == {"a2": 1, "a3": 1}
    world.clock.advance(1)
    assert placed_on(world, "a1") == {"a1": 1, "a2": 1, "a3": 1}


def test_the_wait_for_an_agent_ends_with_a_revive_and_is_not_repeated() -> None:
    world = World()
    world.offer("gone")
    world.put(SPREAD)
    assert placed_on(world, "a1") == {"a1": 1}

    revives = world.effects.revives
    for _ in range(3):
        world.clock.advance(0.5)
        assert placed_on(world, "a1") == {"a1": 1}
    assert world.effects.revives == revives

    world.clock.advance(0.5)
    assert world.effects.revives == revives + 1
    assert placed_on(world, "a1") == {"a1": 3}


@pytest.mark.parametrize(("cpus", "age"), [(8, 0), (1, 6)], ids=["filled by the other app", "long ago"])
def test_no_instance_waits_for_an_agent_that_promises_nothing(cpus: int, age: int) -> None:
    world = World()
    world.put(OTHER | {"cpus": cpus})
    world.offer("a1")
    world.clock.advance(age)
    world.put(SPREAD)
    assert placed_on(world, "a2") == {"a2": 3}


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
    (leaving,) = (world.marathon.find_instance(task_id) for task_id, _, _ in world.effects.kills)
    assert leaving is not None
    assert leaving.agent is not None

    world.put({"id": "/web", "instances": 2}, force=True)

    assert {host: len(world.offer(host)) for host in ("a1", "a2")} == {"a1": 0, "a2": 0} | {leaving.agent.host: 1}


@pytest.mark.parametrize("order", list(permutations(["a1", "a2", "a3"])))
def test_each_new_instance_goes_to_the_agent_with_the_fewest(order: tuple[str, ...]) -> None:
    world = World()
    world.put(APP)
    world.settle(["a1"])
    for instances in range(3, 7):
        world.put({"id": "/web", "instances": instances}, force=True)
        placed = placed_on(world, *order)
        assert (placed["a1"], placed.total()) == (2, instances)
        assert abs(placed["a2"] - placed["a3"]) <= 1


@pytest.mark.parametrize("apps", range(1, 5))
def test_apps_without_constraints_that_start_together_are_all_spread(apps: int) -> None:
    world = World()
    ids = ["/web", *(f"/other{number}" for number in range(apps))]
    world.put(*(APP | {"id": id} for id in ids))
    placed_on(world, "a1", "a2")
    for id in ids:
        assert {instance.agent.host for instance in world.marathon.instances(id) if instance.agent} == {"a1", "a2"}


@pytest.mark.parametrize("strategy", [{}, {"upgradeStrategy": ONE_AT_A_TIME}], ids=["at once", "one at a time"])
def test_a_release_spreads_an_app_without_constraints(strategy: dict[str, Any]) -> None:
    world = World()
    world.put(APP | strategy)
    settle(world, {"a1": "east"})
    world.put({"id": "/web", "cmd": "next"})
    settle(world, {"a1": "east", "a2": "east"})
    assert hosts(world) == {"a1": 1, "a2": 1}


def test_the_emptier_agent_is_preferred_within_a_zone() -> None:
    world = World()
    world.put(APP | {"constraints": [["zone", "GROUP_BY", "2"]]})
    settle(world, {"a1": "east", "a3": "west"})
    world.put({"id": "/web", "instances": 4})
    settle(world, {"a1": "east", "a3": "west", "a2": "east", "a4": "west"})
    assert hosts(world) == {"a1": 1, "a2": 1, "a3": 1, "a4": 1}


@pytest.mark.parametrize(
    ("fields", "resources"),
    [({}, "cpus:0.5;mem:100"), ({"constraints": [["hostname", "CLUSTER"]]}, "cpus:8;mem:100")],
    ids=["too small", "forbidden"],
)
def test_an_emptier_agent_that_does_not_fit_delays_nothing(fields: dict[str, Any], resources: str) -> None:
    world = World()
    world.put(APP | fields | {"instances": 3})
    world.marathon.handle_offers([offer("a1", "a1"), offer("a2", "a2", resources)])
    assert placed_on(world) == {"a1": 3}


def test_an_app_without_constraints_does_not_wait_for_an_emptier_agent() -> None:
    world = World()
    world.offer("a2")
    world.put(APP)
    assert placed_on(world, "a1") == {"a1": 2}
