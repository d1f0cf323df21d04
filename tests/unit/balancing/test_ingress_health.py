"""What the health URL of an ingress host answers."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.ingress import health
from mesosctl.shared.marathon_model.ingress import IngressRoute

UP, DOWN = 1, 2
"""The ports of tasks that do and do not accept connections."""


@pytest.fixture(autouse=True)
def fake_network(monkeypatch):
    connect = AsyncMock(side_effect=lambda contact: None if contact.address[1] == UP else "no answer")
    monkeypatch.setattr(health, "find_contact_error", connect)


def make_url(folder, apps, *, has_marathon=False, table=""):
    backends = [ProxyBackend(IngressRoute("/a", 0, mode="http"), True, (*tasks, None)) for tasks in apps]
    plan = Mock(backends=backends, settings=Mock(own_address="own"))
    haproxy = Mock(ask=AsyncMock(return_value=table))
    return health.HealthUrl(str(folder), haproxy, Mock(has_contact=has_marathon), lambda: plan)


def read_answer(folder, url, *, updates):
    for _ in range(updates):
        asyncio.run(url.update())
    return (folder / "health.map").read_text().split()[1]


@pytest.mark.parametrize(
    ("apps", "answer"),
    [
        pytest.param([[]], "ok", id="no tasks"),
        pytest.param([[("other", UP)], [("third", DOWN)]], "ok", id="one other host answers"),
        pytest.param([[("own", UP)], [("own", DOWN)]], "ok", id="the only agent"),
        pytest.param([[("own", UP), ("other", DOWN)]], "ok", id="serves every app alone"),
        pytest.param([[("own", UP)], [("other", DOWN)]], "cut-off", id="reaches only itself"),
        pytest.param([[("other", DOWN)]], "cut-off", id="reaches nothing"),
    ],
)
def test_the_tasks_decide_only_while_marathon_is_lost(tmp_path, apps, answer):
    assert read_answer(tmp_path, make_url(tmp_path, apps), updates=2) == "ok"
    assert read_answer(tmp_path, make_url(tmp_path, apps), updates=3) == answer
    assert read_answer(tmp_path, make_url(tmp_path, apps), updates=1) == answer, "a restart changes nothing"
    assert read_answer(tmp_path, make_url(tmp_path, apps, has_marathon=True), updates=1) == "ok"


@pytest.mark.parametrize(("table", "seconds"), [("# table: _health, used:0", 0), ("0x55: key=1 use=0", 15)])
def test_a_stop_waits_only_if_the_url_is_in_use(tmp_path, table, seconds):
    url = make_url(tmp_path, [], table=table)
    assert asyncio.run(url.announce_stop()) == seconds
    assert read_answer(tmp_path, url, updates=1) == "stopping"
    assert read_answer(tmp_path, make_url(tmp_path, []), updates=0) == "ok"
