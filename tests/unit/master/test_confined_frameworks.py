"""The ways in which a task could become another user than those that the ACLs allow its framework."""

import pytest

from mesosctl.runtime import agent_protocol
from tests.helpers.runtime.master_cluster import Cluster, task
from tests.unit.servers.access import NONE, acls, some

DISK = {"name": "disk", "type": "SCALAR", "scalar": {"value": 32.0}}


def launch(operation, *, principal="batch", user="etl", allowed=("etl",)):
    """Return the messages of the refusals, and the tasks that the agent gets."""
    rules = acls(run_tasks=[(some("batch"), some(*allowed)), (some("batch"), NONE)])
    cluster = Cluster(acls=rules, confined_frameworks=frozenset({"batch"}))
    cluster.register()
    cluster.subscribe(principal=principal, user=user)
    cluster.call("s1", "ACCEPT", offer_ids=[{"value": cluster.offer()}], operations=[operation])
    refusals = [event.update.status.message for event in cluster.take("s1", "UPDATE")]
    return refusals, [task for message in cluster.messages(agent_protocol.RunTasks) for task in message.tasks]


def in_container(container):
    return {"type": "LAUNCH", "launch": {"task_infos": [task("t") | {"container": container}]}}


def docker(**fields):
    return {"type": "DOCKER", "docker": {"image": "local", **fields}}


def with_parameter(key, value):
    return docker(parameters=[{"key": key, "value": value}])


def with_mount(host_path):
    return {"type": "MESOS", "volumes": [{"container_path": "/mnt", "host_path": host_path, "mode": "RO"}]}


@pytest.mark.parametrize(
    "container",
    [
        docker(privileged=True),
        with_parameter("volume", "/:/host"),
        with_parameter("user", "etl"),  # the image may define it as root
        with_parameter("label", "mesosctl.user=1000"),
        with_mount("/var/lib/mesos/volumes/roles/marathon/db/data"),
        with_mount("link-in-the-sandbox"),
        {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": "local"}}}},
    ],
)
def test_what_reaches_the_host_needs_root(container):
    (refusal,), tasks = launch(in_container(container))
    assert refusal.startswith("Not authorized to launch as user 'root', which is needed for")
    assert not tasks
    assert launch(in_container(container), allowed=("etl", "root"))[0] == []
    assert launch(in_container(container), principal="marathon")[0] == []


def test_a_container_runs_as_the_frameworks_user_and_not_as_the_images():
    _, (confined,) = launch(in_container(docker()))
    assert confined.command.user == "etl"
    assert [(each.key, each.value) for each in confined.container.docker.parameters] == [
        ("security-opt", "no-new-privileges")
    ]

    _, (of_marathon,) = launch(in_container(docker()), principal="marathon")
    assert (of_marathon.command.user, of_marathon.container.docker.parameters) == (None, ())


@pytest.mark.parametrize(
    ("executor", "user", "refusals"),
    [
        ({"type": "DEFAULT"}, "etl", []),
        ({"type": "DEFAULT"}, "root", ["Not authorized to launch as user 'root'"]),
        (
            {"type": "CUSTOM", "command": {"value": "x", "user": "root"}},
            "etl",
            ["Not authorized to launch as user 'root'"],
        ),
    ],
)
def test_an_allowed_task_does_not_bring_an_executor_of_another_user(executor, user, refusals):
    member = task("t") | {"command": {"value": "true", "user": "etl"}}
    executor = executor | {"executor_id": {"value": "e"}, "resources": [*member["resources"], DISK]}
    operation = {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": [member]}}}
    assert launch(operation, user=user)[0] == refusals


@pytest.mark.parametrize(
    ("fields", "is_refused"),
    [
        ({"limits": {"mem": {"value": 32.0}, "cpus": {"value": 2.0}}}, False),
        ({"limits": {"mem": {"value": 4096.0}}}, True),
        ({"resources": task("t")["resources"][:1]}, True),
    ],
)
def test_a_task_gets_no_memory_that_the_quota_does_not_count(fields, is_refused):
    refusals, tasks = launch({"type": "LAUNCH", "launch": {"task_infos": [task("t") | fields]}})
    assert (["more memory" in text for text in refusals], len(tasks)) == (([True], 0) if is_refused else ([], 1))
