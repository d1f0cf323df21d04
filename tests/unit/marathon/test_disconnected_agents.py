"""What Marathon concludes when the master gives no list of agents, or lists none that is disconnected."""

import asyncio
from typing import Any
from unittest.mock import Mock

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer as Server

from mesosctl.runtime.marathon.api.disconnected_agents import find_disconnected_agents
from mesosctl.runtime.marathon.api.sandboxes import LeadingMaster

DRAINED = {"id": "S1", "hostname": "a1", "active": False, "deactivated": True}


@pytest.mark.parametrize(
    ("status", "body", "expected"),
    [(401, {}, None), (403, {}, None), (503, {}, []), (200, {}, []), (200, {"slaves": [DRAINED]}, [])],
)
def test_only_a_refusal_is_reported_and_a_drain_is_no_outage(status: int, body: Any, expected: Any) -> None:
    credentials = []

    async def list_agents(request: web.Request) -> web.Response:
        credentials.append(request.headers["Authorization"])
        return web.json_response(body, status=status)

    async def ask() -> object:
        application = web.Application()
        application.router.add_get("/slaves", list_agents)
        marathon = Mock(spec=[])  # It has no attributes, so a search for the agent's tasks would fail.
        async with Server(application) as server:
            master = LeadingMaster("", server.make_url("/"), None)
            return await find_disconnected_agents(marathon, master, "Basic dXNlcg==")

    assert asyncio.run(ask()) == expected
    assert credentials == ["Basic dXNlcg=="]
