"""An agent whose Docker is down gets commands, but no containers."""

import pytest

from mesosctl.runtime import docker_down
from mesosctl.runtime.marathon.core.offer_matching import agent_of
from mesosctl.runtime.protocol.basics import Labels
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from tests.helpers.runtime.marathon_core import World, offer

DOWN = {"mesosctl.docker": "down"}
COMMAND = {"id": "command", "cmd": "x", "cpus": 1, "mem": 10, "portDefinitions": []}
NOT_STARTED = {"reason": TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED, "labels": Labels((docker_down.LABEL,))}


def container_app(kind="DOCKER", **fields):
    return {**COMMAND, "id": "web", "container": {"type": kind, "docker": {"image": "web"}}, **fields}


@pytest.mark.parametrize("kind", ["DOCKER", "MESOS"])
def test_containers_go_to_the_other_agents_and_commands_stay(kind):
    world = World()
    world.put(COMMAND, container_app(kind, instances=2, constraints=[["hostname", "GROUP_BY"]]))

    assert [task.name for task in world.offer("a1", attributes=DOWN)] == ["command"]
    assert [task.name for task in world.offer("a2")] == ["web", "web"]


def test_the_mark_is_not_stored_as_an_attribute_of_the_agent():
    assert agent_of(offer(attributes={"rack": "r1", **DOWN})) == agent_of(offer(attributes={"rack": "r1"}))


def test_an_app_that_fits_nowhere_else_says_where_docker_is_down_and_starts_once_it_is_back():
    world = World()
    world.put(container_app())
    world.offer("a1", attributes=DOWN)
    world.offer("a2", resources="cpus:0.5;mem:100")
    world.offer("a3", resources="cpus:0.5;mem:100", attributes=DOWN)

    (diagnosis,) = world.marathon.diagnose_all()
    assert (diagnosis.cause, diagnosis.message) == ("docker", "Docker is down on a1, and it fits on no other agent")
    assert len(world.offer("a1")) == 1


def test_containers_that_were_already_on_their_way_are_no_crashes():
    world = World()
    world.put(container_app(instances=3))
    for task in world.offer("a1"):
        world.status(task.task_id.value, TaskState.TASK_FAILED, **NOT_STARTED)

    assert [instance.crashes for instance in world.marathon.instances("/web")] == [None] * 3
    world.clock.advance(5)
    assert len(world.offer("a2")) == 3
