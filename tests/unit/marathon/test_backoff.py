"""The delay before a failed instance is launched again."""

from __future__ import annotations

from typing import Any

import pytest

from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.marathon_core import World

APP: dict[str, Any] = {"id": "/web", "cmd": "x", "cpus": 0.1, "mem": 10, "portDefinitions": []}
CHOSEN = APP | {"backoffSeconds": 2, "backoffFactor": 3, "maxLaunchDelaySeconds": 200}


def read_delay(world: World) -> float:
    [item] = world.marathon.queue()
    return round(max(0.0, item.delayed_until - world.clock.now()), 3)


def launch(world: World) -> list[str]:
    """Wait for the end of the delay, and return the ids of the tasks that are then launched."""
    world.clock.advance(read_delay(world) + 0.001)
    tasks = [task.task_id.value for task in world.offer()]
    assert tasks
    return tasks


def run_and_exit(world: World, seconds: float = 0, state: TaskState = TaskState.TASK_FAILED) -> float:
    """Let all waiting instances run for this long and exit. Return the delay that follows."""
    tasks = launch(world)
    for task in tasks:
        world.status(task)
    world.clock.advance(seconds)
    for task in tasks:
        world.status(task, state)
    return read_delay(world)


def make_world(app: dict[str, Any]) -> World:
    world = World()
    world.put(app)
    return world


@pytest.mark.parametrize("instances", [1, 10])
def test_chosen_values_give_the_same_delays_for_any_number_of_instances(instances: int) -> None:
    world = make_world(CHOSEN | {"instances": instances})
    assert [run_and_exit(world) for _ in range(7)] == [2, 6, 18, 54, 162, 200, 200]


@pytest.mark.parametrize("seconds_to_crash", [0, 1, 5, 30, 90])
def test_ten_instances_are_back_within_a_minute_of_a_six_minute_outage(seconds_to_crash: float) -> None:
    world = make_world(APP | {"instances": 10})
    outage_ends = world.clock.now() + 360
    delays = []
    while world.clock.now() < outage_ends:
        delays.append(run_and_exit(world, seconds_to_crash))

    assert max(delays) < 60
    assert len(launch(world)) == 10


@pytest.mark.parametrize(
    ("seconds", "state", "delay"),
    [
        (1800, TaskState.TASK_FINISHED, 2),
        (11, TaskState.TASK_FINISHED, 2),
        (9, TaskState.TASK_FINISHED, 54),
        (61, TaskState.TASK_FAILED, 2),
        (59, TaskState.TASK_FAILED, 54),
    ],
)
def test_a_stable_run_resets_the_delay(seconds: float, state: TaskState, delay: float) -> None:
    world = make_world(CHOSEN)
    assert [run_and_exit(world) for _ in range(3)] == [2, 6, 18]
    assert run_and_exit(world, seconds, state) == delay


@pytest.mark.parametrize("agent_clock_offset", [-3600, 0, 3600])
@pytest.mark.parametrize(("download", "run", "delay"), [(100, 1, 6), (1, 100, 2)])
def test_only_the_running_time_counts(agent_clock_offset: float, download: float, run: float, delay: float) -> None:
    world = make_world(CHOSEN)
    run_and_exit(world)
    [task] = launch(world)
    for state, seconds in (
        (TaskState.TASK_STARTING, download),
        (TaskState.TASK_RUNNING, run),
        (TaskState.TASK_FAILED, 0),
    ):
        world.status(task, state, timestamp=world.clock.now() + agent_clock_offset)
        world.clock.advance(seconds)
    assert read_delay(world) == delay


def test_an_instance_that_keeps_running_does_not_shorten_the_delay_of_one_that_keeps_failing() -> None:
    world = make_world(CHOSEN | {"instances": 2})
    good, bad = launch(world)
    world.status(good)
    world.status(bad, TaskState.TASK_FAILED)
    assert [run_and_exit(world) for _ in range(5)] == [6, 18, 54, 162, 200]


def test_a_new_instance_does_not_inherit_the_delay_of_an_app_that_has_recovered() -> None:
    world = make_world(CHOSEN)
    assert [run_and_exit(world) for _ in range(3)] == [2, 6, 18]
    world.status(*launch(world))
    world.clock.advance(61)

    world.put({"id": "/web", "instances": 2})
    assert run_and_exit(world) == 2


def test_a_long_time_without_failures_resets_the_delay() -> None:
    world = make_world(CHOSEN)
    assert [run_and_exit(world) for _ in range(2)] == [2, 6]
    world.clock.advance(207)
    assert run_and_exit(world) == 2
