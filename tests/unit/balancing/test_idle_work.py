"""The controllers avoid costly work while nothing happens, and still notice a change at once."""

import asyncio
from contextlib import suppress
from unittest.mock import AsyncMock, Mock

import pytest

from mesosctl.runtime.ingress import feed, listeners
from mesosctl.runtime.ingress.settings import IngressSettings
from mesosctl.runtime.names import dead_connections
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream

UNANSWERED = "  3: 0100007F:A1B2 0100007F:7919 01 00000005:00000000 01:00000014 00000002   104 0 777 2 0 20 4 0 1 7\n"


def run_hundred_rounds(loop, monkeypatch):
    monkeypatch.setattr(asyncio, "sleep", AsyncMock(side_effect=[None] * 100))
    with suppress(StopAsyncIteration):
        asyncio.run(loop)


@pytest.mark.parametrize(
    ("retries", "table", "readings"), [([7] * 100, "", 5), ([7] * 50 + [8] * 50, "", 6), ([7] * 100, UNANSWERED, 100)]
)
def test_sockets_are_read_often_only_while_packets_are_unanswered(retries, table, readings, monkeypatch):
    monkeypatch.setattr(dead_connections, "_read_retry_counters", Mock(side_effect=retries))
    monkeypatch.setattr(dead_connections, "read_tables", read := Mock(return_value=table))
    run_hundred_rounds(dead_connections.DeadConnections(Mock()).watch(), monkeypatch)
    assert len(read.call_args_list) == readings


def test_the_kernel_has_the_counters_of_retries():
    assert [value.isdigit() for value in dead_connections._read_retry_counters()] == [True] * 3


@pytest.mark.parametrize(("rounds_until_open", "readings"), [(0, 1 + 5), (50, 51 + 3), (100, 100)])
def test_the_ingress_reads_sockets_often_only_until_its_tasks_listen(
    rounds_until_open, readings, tmp_path, monkeypatch
):
    read = Mock(side_effect=[set()] * rounds_until_open + [{("0.0.0.0", 31000)}] * 100)
    monkeypatch.setattr(listeners, "listening_addresses", read)
    route = IngressRoute(
        "/web", 0, upstreams=(Upstream("own", "192.0.2.1", 31000), Upstream("far", "192.0.2.2", 31001))
    )
    routes = feed.RouteFeed(lambda: IngressSettings(marathons=(), work_dir=str(tmp_path), run_dir=""), asyncio.Event())
    routes.latest = routes._before_loopback = feed.MarathonRoutes(
        [route], problems={}, unresolved={}, local_tasks={"own": {"127.0.1.1"}}, awaits_listener=True
    )

    run_hundred_rounds(routes._watch_loopback_tasks(), monkeypatch)
    assert len(read.call_args_list) == readings
