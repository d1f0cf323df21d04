"""The tasks that `doctor` names because they still have an old proxy."""

from unittest.mock import Mock

import pytest

from mesosctl.inspection.proxy import proxy_processes
from mesosctl.inspection.proxy.proxy_processes import AgentProxy, OutdatedTask, TaskProxy
from mesosctl.shared.proxy_variables import override_variables

CURRENT = {"http_proxy": "http://ann:new@proxy:3128/", "no_proxy": "h1,h2,l4lb.thisdcos.directory"}
OLD_LOGIN = CURRENT | {"http_proxy": "http://ann:old@proxy:3128/"}
OWN_EXCEPTIONS = {
    name: value for name, value in override_variables(CURRENT, {"NO_PROXY": "wiki"}).items() if name != "NO_PROXY"
}


@pytest.mark.parametrize(
    ("of_agent", "of_task", "own", "is_named"),
    [
        pytest.param(CURRENT, CURRENT, {}, False, id="current"),
        pytest.param(CURRENT, OLD_LOGIN, {}, True, id="old login"),
        pytest.param(CURRENT, {}, {}, True, id="older than the proxy"),
        pytest.param({}, CURRENT, {}, True, id="proxy was unset"),
        pytest.param(CURRENT, CURRENT | {"no_proxy": "h1,l4lb.thisdcos.directory"}, {}, False, id="a host has joined"),
        pytest.param(CURRENT, OLD_LOGIN, {"http_proxy": "x"}, False, id="set by the app"),
        pytest.param(CURRENT, OLD_LOGIN, {"HTTP_PROXY": "x"}, False, id="set by the app in upper case"),
        pytest.param(CURRENT, OWN_EXCEPTIONS, {"NO_PROXY": "wiki"}, False, id="own exceptions"),
        pytest.param({}, OWN_EXCEPTIONS, {"NO_PROXY": "wiki"}, True, id="own exceptions, and the proxy was unset"),
        pytest.param({}, {"http_proxy": "http://own:1/"}, {}, False, id="set by its command"),
    ],
)
@pytest.mark.parametrize("in_docker", [False, True])
def test_only_tasks_that_a_restart_would_give_another_proxy_are_named(
    monkeypatch, of_agent, of_task, own, is_named, in_docker
):
    marathon = Mock(apps=lambda: [Mock(id="/web", **{"spec.get": {"env": own}.get})], pods=list)
    monkeypatch.setattr(proxy_processes, "ClusterApis", lambda *_, **__: Mock(marathon=marathon))
    task = TaskProxy(app="/web", id="web.1", in_docker=in_docker, environments=[of_task])
    agents = {"h1": AgentProxy(variables=of_agent, containers=of_agent, tasks=[task])}

    named = proxy_processes.find_tasks_with_old_proxy(Mock(), agents)
    assert named == ([OutdatedTask(app="/web", task="web.1", host="h1")] if is_named else [])
