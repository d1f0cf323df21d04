"""The tasks that `doctor` names because they still have an old proxy."""

from unittest.mock import Mock

import pytest

from mesosctl.inspection.proxy import proxy_processes
from mesosctl.inspection.proxy.proxy_processes import AgentProxy, OutdatedTask, TaskProxy

CURRENT = {"http_proxy": "http://ann:new@proxy:3128/", "no_proxy": "h1,h2,l4lb.thisdcos.directory"}
OLD_LOGIN = CURRENT | {"http_proxy": "http://ann:old@proxy:3128/"}


@pytest.mark.parametrize(
    ("of_agent", "of_task", "own", "is_named"),
    [
        pytest.param(CURRENT, CURRENT, {}, False, id="current"),
        pytest.param(CURRENT, OLD_LOGIN, {}, True, id="old login"),
        pytest.param(CURRENT, {}, {}, True, id="older than the proxy"),
        pytest.param({}, CURRENT, {}, True, id="proxy was unset"),
        pytest.param(CURRENT, CURRENT | {"no_proxy": "h1,l4lb.thisdcos.directory"}, {}, False, id="a host has joined"),
        pytest.param(CURRENT, OLD_LOGIN, {"http_proxy": "x"}, False, id="set by the app"),
        pytest.param({}, {"http_proxy": "http://own:1/"}, {}, False, id="set by its command"),
    ],
)
def test_only_tasks_that_a_restart_would_give_another_proxy_are_named(monkeypatch, of_agent, of_task, own, is_named):
    marathon = Mock(apps=lambda: [Mock(id="/web", **{"spec.get": {"env": own}.get})], pods=list)
    monkeypatch.setattr(proxy_processes, "ClusterApis", lambda *_, **__: Mock(marathon=marathon))
    task = TaskProxy(app="/web", id="web.1", in_docker=False, environments=[of_task])
    agents = {"h1": AgentProxy(variables=of_agent, containers={}, tasks=[task])}

    named = proxy_processes.find_tasks_with_old_proxy(Mock(), agents)
    assert named == ([OutdatedTask(app="/web", task="web.1", host="h1")] if is_named else [])
