"""The agents and tasks that `nodes` and `tasks` list."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.apps.inspection.overview import Overview, filter_tasks, sort_rows
from mesosctl.clients import statistics
from mesosctl.clients.master import Master
from mesosctl.inventory.load import load_inventory
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.app_server import serving

UUID = "03d7a19b-0000-0000-0000-000000000000"
INVENTORY = """
name: t
hosts:
  m: {address: 192.0.2.100, roles: [zookeeper, master], zookeeper_id: 1}
""" + "".join(f"  a{number}: {{address: 192.0.2.{number}, roles: [agent]}}\n" for number in (1, 2, 3, 4, 10))


def agent(number: int, **fields: Any) -> dict[str, Any]:
    amounts = {"resources": {"cpus": 4, "mem": 1000}, "used_resources": {"cpus": 1, "mem": 100}}
    return {"id": f"S{number}", "hostname": f"n{number}", "pid": f"slave(1)@192.0.2.{number}:5051", **amounts, **fields}


def task(id: str, executor: str = "") -> dict[str, Any]:
    place = {"framework_id": "F", "executor_id": executor, "slave_id": "S2"}
    return {"id": id, "state": "TASK_RUNNING", "resources": {"mem": 64}, **place}


def use(executor: str) -> dict[str, Any]:
    return {"framework_id": "F", "executor_id": executor, "container_id": None, "mem_bytes": 16 * 2**20}


ANSWERS = {
    "/slaves": {
        "slaves": [
            agent(1, active=False, deactivated=True, drain_info={"state": "DRAINED"}),
            agent(2),
            agent(3, active=False),
            agent(9),
        ]
    },
    "/page/agents/unreachable": [{"id": "S4", "hostname": "a4"}, {"id": "earlier", "hostname": "a2"}],
    "/frameworks": {
        "frameworks": [
            {"id": "F", "name": "marathon", "tasks": [task(f"shop_web.{UUID}"), task(f"shopping.{UUID}")]},
            {"id": "F", "name": "batch", "tasks": [task("one", "shared"), task("two", "shared")]},
        ]
    },
    "/page/agents/usage": {
        "S1": None,
        "S2": {"cpus": {"used": 6, "total": 8}, "containers": [use(f"shop_web.{UUID}"), use("shared")]},
    },
}


@pytest.fixture
def overview(tmp_path: Path) -> Iterator[Overview]:
    (inventory := tmp_path / "inventory.yaml").write_text(INVENTORY)
    with serving(lambda _, path, *rest: (200, ANSWERS[path.partition("?")[0]])) as master:
        yield Overview(Master(HttpClient, [master.url]), load_inventory(inventory))


def test_agents_are_compared_with_the_inventory(overview: Overview) -> None:
    assert [(each.host, each.state, each.in_inventory) for each in sort_rows(overview.list_agent_rows(), "host")] == [
        ("a1", "drained", True),
        ("a2", "ready", True),
        ("a3", "disconnected", True),
        ("a4", "unreachable", True),
        ("a10", "missing", True),
        ("n9", "ready", False),
    ]


def test_the_busiest_agent_comes_first_and_a_silent_one_is_unknown(overview: Overview) -> None:
    first, second, *_ = sort_rows(overview.list_agent_rows(), "cpus")
    assert (first.host, first.tasks, first.cpus.allocated_percent, first.cpus.used_percent) == ("a2", 4, 25, 75)
    assert (second.cpus.allocated, second.cpus.used) == (1, None)


def test_a_group_selects_only_the_apps_below_it(overview: Overview) -> None:
    (web,) = overview.add_usage([*filter_tasks(overview.list_task_rows(None), ["/shop"], ["a2"], None)])
    assert (web.app, web.short, web.mem.used, web.mem.used_percent) == ("/shop/web", "03d7a19b", 16, 25)


def test_tasks_that_share_a_container_have_unknown_use(overview: Overview) -> None:
    tasks = overview.add_usage([*filter_tasks(overview.list_task_rows(None), [], [], "batch")])
    assert [(each.app, each.mem.used) for each in tasks] == [(None, None), (None, None)]


def test_apaches_agents_are_measured_by_their_tasks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(statistics, "INTERVAL_SECONDS", 0)
    seconds = iter((10, 12))

    def answer(method: str, path: str, *rest: object) -> tuple[int, Any]:
        if path == "/monitor/statistics":
            now = next(seconds)
            used = {"timestamp": now, "cpus_user_time_secs": now / 2, "mem_rss_bytes": 2**27}
            return 200, [{"framework_id": "F", "executor_id": id, "statistics": used} for id in ("one", "two")]
        system = {"cpus_total": 4, "mem_total_bytes": 2**29}
        routes = {"/slaves": {"slaves": [agent(2)]}, "/frameworks": {}, "/system/stats.json": system}
        return (200, routes[path]) if path in routes else (404, {})

    with serving(answer) as server:
        (node,) = Overview(Master(HttpClient, [server.url]), None, lambda url: HttpClient(server.url)).list_agent_rows()
    assert (node.cpus.used_percent, node.mem.used_percent, node.disk.used) == (25, 50, None)
