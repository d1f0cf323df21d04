"""Requests as old clients write them: more slashes, longer paths, names from before Mesos 1.8, a header twice."""

from __future__ import annotations

import json

import aiohttp
import pytest
from multidict import CIMultiDict

from tests.unit.agent.web import Web, with_web
from tests.unit.master.web import Running, run

JSON = "application/json"


@pytest.mark.parametrize(
    ("path", "like"),
    [
        ("/state/", "/state"),
        ("//state", "/state"),
        ("/master//state/", "/state"),
        ("/master/state/of/all", "/state"),
        ("/maintenance/schedule/now", "/maintenance/schedule"),
        ("/quota/a-role", "/quota"),
        ("/state.json", "/state"),
        ("/master/state.json", "/state"),
        ("/tasks.json?limit=5", "/tasks"),
        ("/roles.json", "/roles"),
        ("/files/debug.json", "/files/debug"),
    ],
)
def test_master_finds_the_longest_route_that_begins_the_path(path: str, like: str) -> None:
    async def scenario(master: Running) -> None:
        expected, body = await master.request("GET", like)
        found, same = await master.request("GET", path)
        assert (found.status, expected.status) == (200, 200)
        assert json.loads(same).keys() == json.loads(body).keys() if body.startswith(b"{") else same == body

    run(scenario)


@pytest.mark.parametrize(
    ("method", "path", "status"),
    [
        ("POST", "/quota/x", 400),
        ("GET", "/nothing/state", 404),
        ("GET", "/states", 404),
        ("GET", "/api/v1/x", 405),
        ("GET", "//nothing/", 404),
    ],
)
def test_master_answers_what_it_cannot_do(method: str, path: str, status: int) -> None:
    async def scenario(master: Running) -> None:
        answer, _ = await master.request(method, path)
        assert answer.status == status

    run(scenario)


@pytest.mark.parametrize(
    "path", ["/slave(1)/state.json", "/slave%281%29/state/", "/monitor/statistics.json", "/state//"]
)
def test_agent_answers_older_paths(path: str) -> None:
    async def check(web: Web, session: aiohttp.ClientSession) -> None:
        async with session.get(aiohttp.client.URL(web.url + path, encoded=True)) as answer:
            assert answer.status == 200

    with_web(check)


def test_last_of_two_headers_counts() -> None:
    """mesos-go and `dcos task exec` add the type that they want to the one that their HTTP library has set."""

    async def scenario(master: Running) -> None:
        for accepted, given in (
            (("text/plain", JSON), JSON),
            ((JSON, "application/x-protobuf"), "application/x-protobuf"),
        ):
            headers = CIMultiDict([("Content-Type", JSON), *(("Accept", each) for each in accepted)])
            async with master.session.post(
                f"{master.url}/api/v1", headers=headers, data='{"type":"GET_HEALTH"}'
            ) as answer:
                assert (answer.status, answer.content_type) == (200, given)

    run(scenario)
