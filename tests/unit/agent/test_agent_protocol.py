"""Masters and agents of other releases: what both understand, and what a master says to an agent that it does not."""

from __future__ import annotations

import json
from typing import Any

import msgspec
import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.recordio import RecordDecoder, frame
from mesosctl.runtime.resources import Resources
from tests.helpers.runtime.master_cluster import MASTER, RESOURCES
from tests.unit.master.web import Running, run

INFO = AgentInfo(hostname="localhost", resources=Resources.parse(RESOURCES).to_messages())
REGISTER: dict[str, Any] = {"type": "Register", "agent": json.loads(msgspec.json.encode(INFO)), "version": "1.11.0"}


@pytest.mark.parametrize("more", [{}, {"protocol": 3, "oldest_protocol": 1, "unheard_of": {"a": [1]}}])
def test_a_master_takes_agents_that_speak_its_version(more: dict[str, Any]) -> None:
    async def scenario(running: Running) -> None:
        body = frame(json.dumps(REGISTER | more).encode())
        async with running.session.post(running.url + agent_protocol.PATH, data=body) as answer:
            (record, *_) = RecordDecoder().feed(await answer.content.readany())
            message = json.loads(record)
            assert (message["type"], message["agent_id"]) == ("Registered", {"value": f"{MASTER}-S0"})

    run(scenario)


def test_a_master_refuses_agents_that_do_not(caplog: pytest.LogCaptureFixture) -> None:
    """Not with `Refused`, which ends the agent's tasks."""

    async def scenario(running: Running) -> None:
        unreadable = {"type": "Register", "protocol": 3, "oldest_protocol": 2}
        status, body = await running.request("POST", agent_protocol.PATH, {}, frame(json.dumps(unreadable).encode()))
        assert status.status == 400
        text = "needs version 2 or later of the agent protocol, but this master has version 1: upgrade the master"
        assert text in body.decode()
        assert text in caplog.text
        assert not running.server.master.state.agents

    run(scenario)
