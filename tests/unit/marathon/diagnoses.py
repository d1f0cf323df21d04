"""Launches and crashes an app, and reads Marathon's diagnosis of it."""

from __future__ import annotations

from typing import Any

from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from tests.helpers.runtime.marathon_core import World

APP: dict[str, Any] = {"id": "a", "cmd": "x", "cpus": 1, "mem": 10, "backoffSeconds": 12, "backoffFactor": 1}
CHECK = {"protocol": "HTTP", "gracePeriodSeconds": 0, "intervalSeconds": 5, "timeoutSeconds": 1}


def diagnosis(world: World) -> Diagnosis:
    (only,) = world.marathon.diagnose_all()
    return only


def told(world: World) -> tuple[str, str, str]:
    return diagnosis(world).status, diagnosis(world).cause, diagnosis(world).message


def launch(world: World, **more: Any) -> str:
    (task,) = world.offer(**more)
    world.status(task.task_id.value)
    return task.task_id.value


def crash(world: World, task: str, message: str = "Command exited with status 3") -> None:
    world.status(task, TaskState.TASK_FAILED, message=message)


def crash_loop(times: int) -> World:
    world = World()
    world.put(APP)
    for _ in range(times):
        world.clock.advance(25)
        crash(world, launch(world))
    return world
