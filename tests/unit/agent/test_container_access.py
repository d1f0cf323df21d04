"""Neither an executor nor a user of the kind `deploy` gains rights on the host through a container."""

import pytest
from msgspec.structs import replace

from mesosctl.runtime.agent.authorized_view import check_access_to_task, check_launch, make_authorized_view
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.http.authentication import Principal
from mesosctl.runtime.protocol.basics import ContainerID, Parameter
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo, Volume
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.shared.logins import LoginEntry
from tests.helpers.runtime.agent_bench import CUSTOM, Bench, task
from tests.unit.servers.access import ANY, NONE, acls, some

HOST_PATH = Volume(mode=Volume.Mode.RW, container_path="/host", source=Volume.Source(type=Volume.Source.Type.HOST_PATH))


def make_docker_container(*volumes, **options):
    docker = ContainerInfo.DockerInfo("nginx", ContainerInfo.DockerInfo.Network.BRIDGE, **options)
    return ContainerInfo(type=ContainerInfo.Type.DOCKER, docker=docker, volumes=volumes)


def start_executor(container):
    """Return an agent whose only executor runs as `nobody`, and the id for a container within that executor's."""
    bench = Bench()
    bench.framework = replace(bench.framework, user="nobody")
    bench.run(replace(task("web"), command=None, executor=replace(CUSTOM, container=container)))
    (executor,) = bench.launched
    return bench.agent, ContainerID("child", parent=ContainerID(executor.container_id))


def launch_as_executor(user, rules=None, container=None):
    agent, child = start_executor(container)
    caller, command = Principal("executor", child.parent.value), CommandInfo(value="id", user=user)
    check_launch(agent, Permit(rules), caller, child, command, "launch_nested_containers")


def enter_as_deploy(container):
    agent, child = start_executor(container)
    check_access_to_task(agent, Permit(login=LoginEntry("ci", "deploy", ("/shop",))), child, "nobody")


def test_an_executor_in_docker_launches_nothing_on_the_host():
    launch_as_executor("nobody")
    with pytest.raises(Refusal, match="they would run on the host"):
        launch_as_executor("nobody", container=make_docker_container())


def test_an_executor_becomes_another_user_only_if_a_rule_allows_it():
    only_daemon = acls(run_tasks=[(ANY, some("daemon")), (ANY, NONE)])
    launch_as_executor("daemon", only_daemon)

    of_another_framework = acls(run_tasks=[(some("batch"), some("etl")), (some("batch"), NONE)])
    for rules in (only_daemon, of_another_framework, acls(), None):
        with pytest.raises(Refusal, match="Not authorized to launch as user 'root'"):
            launch_as_executor("root", rules)


@pytest.mark.parametrize(
    "container",
    [
        make_docker_container(privileged=True),
        make_docker_container(parameters=(Parameter("pid", "host"),)),
        make_docker_container(HOST_PATH),
    ],
    ids=["privileged", "the host's processes", "a host path"],
)
def test_deploy_cannot_enter_its_own_task_if_that_reaches_the_host(container, monkeypatch):
    monkeypatch.setattr("mesosctl.runtime.agent.authorized_view.app_of", lambda executor: "/shop/web")
    enter_as_deploy(make_docker_container())
    with pytest.raises(Refusal, match="could act as root on the host"):
        enter_as_deploy(container)


@pytest.mark.parametrize(
    ("rules", "visible"),
    [(acls(run_tasks=[(ANY, NONE)]), 1), (acls(view_frameworks=[(ANY, NONE)]), 0), (acls(False), 0)],
    ids=["no rule about viewing", "a rule forbids it", "not permissive"],
)
def test_the_acls_decide_which_frameworks_are_visible(rules, visible):
    agent, _ = start_executor(None)

    assert len(make_authorized_view(agent, Permit(rules)).registry.frameworks) == visible
    assert len(agent.registry.frameworks) == 1
