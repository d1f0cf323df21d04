"""Destroying many apps, pods or groups at once, against Marathon's real API and core with fake agents."""

import asyncio
import json
from contextlib import closing
from pathlib import Path

import pytest

from mesosctl.apps.definitions.files import Definition
from mesosctl.apps.inspection import waiting
from mesosctl.apps.inspection.connection import ClusterConnection, MarathonSelection
from mesosctl.apps.operations.apply import ApplyApps
from mesosctl.apps.operations.destroy import DestroyApps
from mesosctl.apps.operations.events import DeploymentSent
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.clients.specs import MAX_SINGLE_LOOKUPS
from mesosctl.runtime.marathon.api.removals import RemovalRoutes
from mesosctl.shared.marathon_model import collect_run_specs
from tests.helpers.runtime.marathon_api import Api, serving
from tests.unit.marathon.logins import Run, app, ask, flags, pod, run

__all__ = ["flags", "run"]  # fixtures

KEPT = app("/g/kept", instances=0)
APPS = [f"/g/a/app-{number}" for number in range(5 * MAX_SINGLE_LOOKUPS)]
POD = "/g/b/pod"
REQUESTS_PER_POLL = 4
PRUNE = ApplyApps(definitions=[Definition("kept.json", KEPT)], options=WaitOptions(), prunes=True, pruned_groups=["/g"])
DESTROY_GROUPS = DestroyApps(names=["/g/a", "/g/b"], are_groups=True, options=WaitOptions())


@pytest.fixture(autouse=True)
def isolated(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(waiting, "POLL_SECONDS", 0.01)


async def count_work(operation: ApplyApps | DestroyApps, apps: list[str]) -> tuple[int, int]:
    """Let the operation destroy these apps and a pod. Count its deployments, and its requests apart from polls."""
    events: list[object] = []

    def carry_out(url: str) -> None:
        with closing(ClusterConnection(MarathonSelection(url=url))) as connection:
            reports = operation.apply(operation.plan(connection), connection, events.append)
        assert sorted(report.id for report in reports) == sorted([*apps, POD])

    async with serving() as api:
        await api("PUT", "/v2/apps", [KEPT, *(app(id, instances=0) for id in apps)])
        await api("POST", "/v2/pods", pod(POD) | {"scaling": {"kind": "fixed", "instances": 0}})
        await api.settle()

        before = api.context.traffic.requests
        command = asyncio.create_task(asyncio.to_thread(carry_out, api.url))
        while not command.done():
            await api.settle()
            await asyncio.sleep(0.01)
        await command
        assert list(collect_run_specs(api.context.marathon.root)) == [KEPT["id"]]

    polls = sum(isinstance(event, waiting.Snapshot) for event in events)
    deployments = sum(isinstance(event, DeploymentSent) for event in events)
    return deployments, api.context.traffic.requests - before - REQUESTS_PER_POLL * polls


@pytest.mark.parametrize(
    "operation",
    [PRUNE, DestroyApps(names=[*APPS, POD], options=WaitOptions()), DESTROY_GROUPS],
    ids=["prune", "names", "groups"],
)
def test_many_apps_cost_one_deployment_and_few_requests(operation: ApplyApps | DestroyApps) -> None:
    deployments, requests = asyncio.run(count_work(operation, APPS))
    assert deployments == 1
    assert requests <= 10


@pytest.mark.parametrize("operation", [PRUNE, DESTROY_GROUPS], ids=["prune", "groups"])
def test_a_marathon_without_the_route_destroys_one_by_one(
    operation: ApplyApps | DestroyApps, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(RemovalRoutes, "routes", lambda _: [])
    deployments, _ = asyncio.run(count_work(operation, APPS[:1]))
    assert deployments == 2


def test_a_refused_request_destroys_nothing(run: Run) -> None:
    async def test(api: Api) -> None:
        await ask(api, "deploy", "POST", "/v2/apps", app("/shop/web"))
        await ask(api, "deploy", "POST", "/v2/apps", app("/shop/stuck", cpus=999))
        await api.settle()

        root = api.context.marathon.root
        for body, status in (
            ({"apps": ["/shop/web", "/bank/web"]}, 403),
            ({"apps": ["/shop/web"], "groups": ["/missing"]}, 403),
            ({"apps": ["/shop/web", "/shop/missing"]}, 404),
            ({"apps": ["/shop"]}, 404),
            ({"pods": ["/shop/web"]}, 404),
            ({"apps": ["/shop/web", "/shop/stuck"]}, 409),
            ({"groups": [""]}, 422),
            ({"groups": ["/shop/../bank"]}, 422),
            ({}, 422),
            ({"apps": [1]}, 400),
            ({"ids": ["/shop/web"]}, 400),
        ):
            assert (await ask(api, "deploy", "POST", "/v2/removals", body)).status == status, body
        assert api.context.marathon.root is root

        forced = await ask(api, "deploy", "POST", "/v2/removals?force=true", {"apps": ["/shop/web", "/shop/stuck"]})
        assert (forced.status, list(api.context.marathon.apps)) == (200, ["/bank/web"])

    run(test)


def test_the_audit_log_has_a_line_for_each_removal(run: Run, caplog: pytest.LogCaptureFixture) -> None:
    async def test(api: Api) -> None:
        await ask(api, "admin", "POST", "/v2/removals?force=true", {"apps": ["/bank/web"], "pods": ["/bank/pod"]})

    run(test)
    lines = [json.loads(text.removeprefix("audit ")) for text in caplog.messages if text.startswith("audit ")]
    assert [(line["login"], line["address"], line["object"]) for line in lines if line["action"] == "DELETE"] == [
        ("admin", "127.0.0.1", "/v2/apps/bank/web"),
        ("admin", "127.0.0.1", "/v2/pods/bank/pod"),
    ]
