"""What Marathon waits for takes as long as ever where somebody sets its host's clock."""

from __future__ import annotations

from typing import Any

import pytest

from mesosctl.runtime.marathon.core.structs import Condition
from mesosctl.runtime.protocol.basics import TimeInfo
from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.marathon_core import World

SLEEP: dict[str, Any] = {"id": "sleep", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32}
CHECK = {
    "protocol": "TCP",
    "delaySeconds": 10,
    "gracePeriodSeconds": 60,
    "intervalSeconds": 10,
    "maxConsecutiveFailures": 1,
}
HOUR = 3600.0

set_by = pytest.mark.parametrize("seconds", [-HOUR, HOUR])


@set_by
def test_offers_are_asked_for_and_used(seconds: float) -> None:
    world = World()
    world.clock.advance(10)
    world.put({**SLEEP, "id": "first"})
    world.clock.set(seconds)
    revives = world.effects.revives
    world.put(SLEEP)
    world.clock.advance(5)
    assert world.effects.revives == revives + 1
    assert len(world.offer()) == 2


@set_by
def test_a_failed_app_waits_for_its_backoff_alone(seconds: float) -> None:
    world = World()
    world.put({**SLEEP, "backoffSeconds": 20})
    [task] = world.offer()
    world.status(task.task_id.value, TaskState.TASK_FAILED)
    world.clock.set(seconds)
    [item] = world.marathon.queue()
    assert item.delayed_until == pytest.approx(world.clock.now() + 20)
    world.clock.advance(19)
    assert not world.offer()
    world.clock.advance(1)
    assert world.offer()


@set_by
def test_a_launch_is_given_up_when_it_takes_too_long(seconds: float) -> None:
    world = World()
    world.put({**SLEEP, "instances": 2})
    [first, _] = world.offer()
    world.status(first.task_id.value, TaskState.TASK_STAGING)
    world.clock.set(seconds)
    world.clock.advance(270)
    assert world.effects.kills == []
    assert world.conditions("/sleep") == [Condition.STAGING, Condition.PROVISIONED]
    world.clock.advance(60)
    assert world.effects.kills[0][0] == first.task_id.value
    assert world.conditions("/sleep") == [Condition.STAGING, Condition.SCHEDULED]


@set_by
def test_a_task_has_its_grace_period(seconds: float) -> None:
    world = World()
    world.put({**SLEEP, "healthChecks": [CHECK], "portDefinitions": [{"port": 0}]})
    [task] = world.offer()
    world.clock.set(seconds)
    world.status(task.task_id.value)
    for _ in range(5):
        world.clock.advance(10)
        assert world.answer(None, connected=False) == 1
    assert world.effects.kills == []
    world.clock.advance(10)
    world.answer(None, connected=False)
    assert [kill[0] for kill in world.effects.kills] == [task.task_id.value]


def test_an_unreachable_instance_is_replaced_in_time() -> None:
    world = World()
    world.put({**SLEEP, "unreachableStrategy": {"inactiveAfterSeconds": 60, "expungeAfterSeconds": 120}})
    world.settle()
    [running] = world.running("/sleep")
    now = TimeInfo(int(world.clock.now() * 1e9))
    world.clock.set(-HOUR)
    world.status(running.task_id, TaskState.TASK_UNREACHABLE, unreachable_time=now)
    world.clock.advance(60)
    assert Condition.UNREACHABLE_INACTIVE in world.conditions("/sleep")
    assert world.offer()
