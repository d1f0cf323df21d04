"""The last failure of an app's tasks, as the store keeps it for clients and the next leader."""

from __future__ import annotations

from typing import Any

from mesosctl.runtime.marathon.core.effects import LastFailureChanged
from mesosctl.runtime.marathon.core.structs import MAX_MESSAGE_CHARACTERS
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.marathon_core import World

CHECK = {"protocol": "HTTP", "path": "/", "portIndex": 0, "maxConsecutiveFailures": 1, "gracePeriodSeconds": 0}


def running(**fields: Any) -> tuple[World, dict[str, Any]]:
    """An app with one task, and what all its failures have in common."""
    world = World()
    world.put({"id": "web", "cmd": "serve", **fields})
    world.settle()
    [instance] = world.running("/web")
    about = {"appId": "/web", "taskId": instance.task_id, "host": "a1", "slaveId": "agent-a1"}
    return world, {**about, "version": instance.app.version}


def last_failure(world: World) -> dict[str, Any] | None:
    """As the next leader finds it, but for the time."""
    archive = Archive({}, 50)
    values = archive.record(world.effects.changes)
    failure = Archive({key: value for key, value in values.items() if value is not None}, 50).failures.get("/web")
    return failure and {name: value for name, value in failure.items() if name != "timestamp"}


def test_a_task_killed_by_its_health_check_is_a_failure_in_marathons_words() -> None:
    world, about = running(healthChecks=[CHECK])
    world.clock.advance(20)
    world.answer(503)
    message = "Task was killed since health check failed. Reason: HTTP status 503"
    assert last_failure(world) == {**about, "state": "TASK_KILLED", "message": message}


def test_a_task_killed_by_its_agent_as_unhealthy_is_a_failure_too() -> None:
    world, about = running(healthChecks=[{"protocol": "MESOS_HTTP", "path": "/", "portIndex": 0}])
    world.status(about["taskId"], TaskState.TASK_KILLED, healthy=False, message="503")
    message = "Task was killed since health check failed. Reason: 503"
    assert last_failure(world) == {**about, "state": "TASK_KILLED", "message": message}


def test_only_failures_are_kept() -> None:
    world, about = running()
    world.status(about["taskId"], TaskState.TASK_FAILED, message="x" * 2 * MAX_MESSAGE_CHARACTERS)
    failure = {**about, "state": "TASK_FAILED", "message": "x" * MAX_MESSAGE_CHARACTERS}
    assert last_failure(world) == failure
    world.clock.advance(10)
    world.settle()
    [instance] = world.running("/web")
    world.status(instance.task_id, TaskState.TASK_KILLED, message="")
    assert last_failure(world) == failure


def test_a_failure_is_forgotten_with_its_app() -> None:
    world, about = running()
    world.status(about["taskId"], TaskState.TASK_FAILED, message="")
    assert last_failure(world)
    world.delete("/web")
    world.settle()
    assert LastFailureChanged("/web", None) in world.effects.changes
    assert last_failure(world) is None
