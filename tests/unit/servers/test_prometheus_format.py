"""`/metrics/prometheus` of masters, agents and Marathon, read by Prometheus' own client."""

from __future__ import annotations

import json
from collections.abc import Mapping

import aiohttp
import pytest
from prometheus_client import parser

from mesosctl.runtime import prometheus
from tests.helpers.runtime.marathon_api import Api, api_test
from tests.helpers.runtime.master_cluster import FRAMEWORK, INFO
from tests.unit.agent.web import Web, with_web
from tests.unit.master.web import Running, run

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
Samples = dict[tuple[str, tuple[tuple[str, str], ...]], float]


def samples(text: str) -> Samples:
    """Samples by name and labels. Fails if a metric has no description, is there twice, or in two places."""
    found: Samples = {}
    families = list(parser.text_string_to_metric_families(text))
    assert len({family.name for family in families}) == len(families)
    for family in families:
        assert family.documentation, family.name
        assert family.type in ("gauge", "counter"), family.name
        for sample in family.samples:
            key = (sample.name, tuple(sample.labels.items()))
            assert key not in found
            found[key] = sample.value
    return found


def test_master_has_all_values_of_its_snapshot() -> None:
    async def scenario(running: Running) -> None:
        await running.register()
        async with running.subscribed() as (_, read):
            await read()
            answer, body = await running.request("GET", "/metrics/prometheus")
            snapshot = json.loads((await running.request("GET", "/metrics/snapshot"))[1])
        assert (answer.status, answer.headers["Content-Type"]) == (200, CONTENT_TYPE)
        found = samples(body.decode())
        assert len(found) == len(snapshot)
        assert found["mesos_master_slaves_active", ()] == 1
        labels = (("framework", INFO["name"]), ("framework_id", FRAMEWORK))
        assert found["mesos_master_frameworks_subscribed", labels] == 1

    run(scenario)


def test_agent_has_all_values_of_its_snapshot() -> None:
    async def check(web: Web, session: aiohttp.ClientSession) -> None:
        async with session.get(f"{web.url}/metrics/prometheus") as answer:
            found = samples(await answer.text())
        async with session.get(f"{web.url}/metrics/snapshot") as answer:
            assert len(found) == len(await answer.json())
        assert ("mesos_slave_registered", ()) in found

    with_web(check)


@api_test
async def test_marathon_serves_metrics_in_the_text_format(api: Api) -> None:
    answer = await api("GET", "/metrics/prometheus")
    assert answer.headers["Content-Type"] == CONTENT_TYPE
    assert samples(answer.body.decode())["service_mesosphere_marathon_leader", ()] == 1


@pytest.mark.parametrize(
    ("path", "name", "labels"),
    [
        ("master/slave_removals/reason_unhealthy", "mesos_master_slave_removals_reason_unhealthy_total", {}),
        (
            "master/frameworks/a%20%22b%22/1-2/roles/dev/web/suppressed",
            "mesos_master_frameworks_roles_suppressed",
            {"framework": 'a "b"', "framework_id": "1-2", "role": "dev/web"},
        ),
        (
            "allocator/mesos/offer_filters/roles/*/active",
            "mesos_allocator_mesos_offer_filters_roles_active",
            {"role": "*"},
        ),
        ("allocator/mesos/resources/x.y/total", "mesos_allocator_mesos_resources_total", {"resource": "x.y"}),
    ],
)
def test_names_and_labels(path: str, name: str, labels: Mapping[str, str]) -> None:
    assert samples(prometheus.format_mesos_metrics({path: 0.5})) == {(name, tuple(labels.items())): 0.5}


@pytest.mark.parametrize(
    ("path", "kind"),
    [
        ("master/tasks_running", "gauge"),
        ("master/tasks_failed", "counter"),
        ("master/slaves_active", "gauge"),
        ("master/slave_removals", "counter"),
        ("master/frameworks/a/1/calls/accept", "counter"),
        ("master/frameworks/a/1/tasks/active/task_running", "gauge"),
        ("slave/registered", "gauge"),
        ("slave/tasks_lost", "counter"),
    ],
)
def test_counters_are_told_from_gauges(path: str, kind: str) -> None:
    assert f" {kind}\n" in prometheus.format_mesos_metrics({path: 1})
