"""A dry run warns of a release that will find no room."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any
from unittest import mock

import pytest

from mesosctl.runtime.marathon.api import forecast
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.basics import AgentID
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.master import Response
from mesosctl.runtime.resources import Resources
from mesosctl.shared.marathon_model import Setup, update_app
from tests.helpers.runtime.marathon_core import World

VOLUME = {"container": {"volumes": [{"containerPath": "data", "persistent": {"size": 8}}]}}


@pytest.mark.parametrize(
    ("fields", "mem", "words"),
    [
        ({}, 100, ""),
        ({}, 200, "no other would serve"),
        ({"instances": 2}, 150, ""),
        ({"instances": 2, "upgradeStrategy": {"maximumOverCapacity": 0.5}}, 150, "strategy forbids"),
        ({"upgradeStrategy": {"minimumHealthCapacity": 0}}, 200, ""),
        (VOLUME, 228, ""),
        (VOLUME, 229, "another 101 MB of memory, with 100 free"),
    ],
)
def test_a_release_on_an_agent_with_100_mb_free(fields: dict[str, Any], mem: int, words: str) -> None:
    world = World(Options(role="r", principal="marathon"))
    world.put({"id": "/a", "cmd": "run", "mem": 128, **fields})
    world.settle(("a1",))
    agent = Response.GetAgents.Agent(
        agent_info=AgentInfo(hostname="a1", id=AgentID("agent-a1")),
        active=True,
        version="",
        total_resources=Resources.parse("cpus:8;mem:1000;ports:[1-9]").to_messages(),
        allocated_resources=Resources.parse("mem:900").allocated_to("r").to_messages(),
    )
    archive = SimpleNamespace(framework_id="f")
    context = SimpleNamespace(marathon=world.marathon, master=object(), archive=archive, setup=Setup(role="r"))
    released = update_app(world.marathon.apps["/a"], {"mem": mem})
    with mock.patch.object(forecast, "_fetch_agents", return_value=[agent]):
        warnings = asyncio.run(forecast.forecast_lack_of_room(context, None, [released]))
    assert [words in warning.message for warning in warnings] == ([True] if words else [])
