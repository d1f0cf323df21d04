"""A name that resolves on the host resolves in a task, with every resolver and whatever the host's servers do.

`pytest -m slow -s` prints the times.
"""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lookups.clients import CLIENTS, build, look_up
from tests.lookups.conditions import CONDITIONS
from tests.lookups.servers import ADDRESS, WARM_UP, A, Behaviour
from tests.lookups.service import MASTER, names_service

WITHOUT_TCP = ("musl", "busybox")
"""Debian 12's cannot get a large answer on the host either."""


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    return tmp_path_factory.mktemp("clients")


@pytest.mark.parametrize("client", ["glibc", "busybox"])
def test_tasks_get_past_a_failing_server_and_through_a_long_chain(client, programs):
    command = build(client, programs)
    failing, _ = CONDITIONS["first-servfail"]
    with names_service((failing, Behaviour(chain=20))) as service:
        assert look_up(command, "login.corp.example", service.task_file).addresses == {ADDRESS}
        assert look_up(command, "master.mesos", service.task_file).addresses == {MASTER}
        for server in service.servers:
            assert {name for name, _ in server.asked} - {"localhost"} == {"login.corp.example"}


@pytest.fixture(scope="class")
def service(condition, programs):
    with names_service(CONDITIONS[condition]) as service:
        for number in range(25):  # a resolver that adapts its timeouts would now expect quick answers
            look_up(build("glibc", programs), f"{WARM_UP}{number}.corp.example", service.task_file)
        yield service


@pytest.mark.slow
@pytest.mark.parametrize("condition", CONDITIONS, scope="class")
class TestMatrix:
    @pytest.mark.parametrize("client", CLIENTS)
    def test_a_task_resolves_what_the_host_does_without_further_questions(self, client, condition, service, programs):
        command, for_host, for_task = build(client, programs), f"{client}.host.example", f"{client}.task.example"
        with ThreadPoolExecutor() as pool:
            host, task = pool.map(look_up, [command] * 2, [for_host, for_task], [service.host_file, service.task_file])
        print(f"\n{condition:22} {client:8} host {host}, task {task}")

        assert task.addresses >= host.addresses
        assert ADDRESS in task.addresses or (condition.startswith("large") and client in WITHOUT_TCP)
        assert look_up(command, "master.mesos", service.task_file).addresses == {MASTER}
        for server in service.servers:
            assert not [name for name, _ in server.asked if name.endswith((".c", ".mesos"))]
        if len(service.servers) == 1:
            assert service.servers[0].asked[for_task, A] <= service.servers[0].asked[for_host, A]
