"""What the proxy's variables mean to the fetcher, and which of them a task gets."""

from __future__ import annotations

import pytest

from mesosctl.runtime.process.task_process import with_environment
from mesosctl.runtime.protocol.containers import Environment
from mesosctl.shared.no_proxy import is_exempt

NO_PROXY = "wiki, .Corp.test,*.lab.test,registry.test:5000,10.0.0.1/8,192.0.2.7,::1,fd00::/8,[2001:db8::1]:443,"


@pytest.mark.parametrize(
    "server",
    [
        *("wiki", "corp.test", "a.b.CORP.test.:81", "x.lab.test", "registry.test:5000"),
        *("10.9.9.9:81", "ann@192.0.2.7", "[::1]:5051", "[fd00::5]", "[2001:db8::1]"),
    ],
)
def test_servers_that_no_proxy_covers(server: str) -> None:
    assert is_exempt(f"https://{server}/file", NO_PROXY)
    assert is_exempt(f"https://{server}/file", "*")
    assert not is_exempt(f"https://{server}/file", "")


@pytest.mark.parametrize(
    "server", ["notcorp.test", "registry.test", "11.0.0.1", "10.example.test", "wiki@outside.test", "[2001:db8::1]:81"]
)
def test_servers_that_it_does_not_cover(server: str) -> None:
    assert not is_exempt(f"https://{server}/wiki", NO_PROXY)


@pytest.mark.parametrize(
    ("own", "lower", "upper"),
    [
        ({}, "host", "host"),
        ({"NO_PROXY": "app"}, "app", "app"),
        ({"no_proxy": ""}, "", ""),
        ({"no_proxy": "one", "NO_PROXY": "two"}, "one", "two"),
    ],
)
def test_an_apps_own_variable_wins_in_either_spelling(own: dict[str, str], lower: str, upper: str) -> None:
    inherited = {"no_proxy": "host", "NO_PROXY": "host", "http_proxy": "proxy"}
    variables = tuple(Environment.Variable(name=name, value=value) for name, value in own.items())

    result = with_environment(inherited, Environment(variables=variables))
    assert (result["no_proxy"], result["NO_PROXY"], result["http_proxy"]) == (lower, upper, "proxy")
