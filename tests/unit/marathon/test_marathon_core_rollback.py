"""What Marathon launches while it undoes a deployment."""

from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.marathon_core import World


def release(world, instances):
    database = {"id": "/db", "cmd": "x", "cpus": 0.1, "instances": instances}
    world.put(database, {"id": "/web", "cmd": "x", "cpus": 0.1, "instances": instances, "dependencies": ["/db"]})


def test_a_rollback_launches_nothing_that_the_release_had_not_reached():
    world = World()
    release(world, 0)
    release(world, 1)
    assert len(world.offer()) == 1, "the database, which never becomes ready"
    (progress,) = world.marathon.deployments
    world.marathon.cancel(progress.deployment.id)
    assert world.marathon.queue() == []
    assert not world.offer()


def test_a_rollback_waits_for_an_instance_that_was_launched_while_it_was_stored():
    world = World()
    web = {"id": "/web", "cmd": "good", "cpus": 0.1, "upgradeStrategy": {"minimumHealthCapacity": 0}}
    world.put(web)
    world.settle()
    release = world.put(web | {"cmd": "bad"})
    ((task_id, _, _),) = world.effects.kills
    world.status(task_id, TaskState.TASK_KILLED)
    world.clock.advance(1)

    stored = world.effects.waiting = []
    world.marathon.cancel(release.id)
    world.offer()
    world.effects.waiting = None
    for then in stored:
        then()
    world.clock.advance(0)

    (task,) = world.effects.tasks()[1:]
    assert task.command.value == "good"
    assert world.marathon.deployments
    world.status(task.task_id.value)
    assert not world.marathon.deployments
