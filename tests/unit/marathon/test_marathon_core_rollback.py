"""What Marathon launches while it undoes a deployment."""

from tests.unit.marathon_core import World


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
