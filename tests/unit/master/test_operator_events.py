"""What operators who subscribed are sent: the recorded events of a real Mesos, and a stream over HTTP."""

from __future__ import annotations

import json
from typing import Any

import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.http import pieces
from mesosctl.runtime.master.actions import Change
from mesosctl.runtime.master.operator.subscribers import make_change_event
from mesosctl.runtime.protocol.codec import MediaType, decode, encode
from mesosctl.runtime.protocol.master import Event
from mesosctl.runtime.protocol.recordio import RecordDecoder
from tests.helpers.recordings.mesos_golden import exchanges
from tests.helpers.runtime.master_cluster import AGENT, FRAMEWORK
from tests.unit.master.recorded_session import CALLS, Session
from tests.unit.master.web import Running, run

RECORDED = {each.name: each.events for each in exchanges()}["operator-master/SUBSCRIBE-stream"]
FIRST = "10-accept-launch-short"
"""The first call of the recorded session that the recorded operator could see."""


def test_the_events_of_a_recorded_session() -> None:
    """The order depends on when calls were made. What schedulers did later in the recording is left out."""
    session, seen = Session(), list[Any]()

    def changed(change: Change) -> None:
        seen.append(json.loads(encode(make_change_event(change))))

    for name, exchange in CALLS.items():
        if name == FIRST:
            session.cluster.master.state.changed = changed
        session.play(name, exchange.request["body"])
    expected = [event for event in RECORDED if event["type"].startswith("TASK_")]
    expected.append(next(event for event in RECORDED if event["type"] == "FRAMEWORK_UPDATED"))
    assert sorted(map(comparable, seen)) == sorted(map(comparable, expected))


def comparable(event: dict[str, Any]) -> str:
    """Without times, and without what the test's scheduler does not tell of itself."""
    event = json.loads(json.dumps(event))
    event.get("task_updated", {}).get("status", {}).pop("timestamp", None)
    framework = event.get("framework_updated", {}).get("framework", {})
    for name in ("registered_time", "reregistered_time", "framework_info"):
        framework.pop(name, None)
    return json.dumps(event, sort_keys=True)


async def events(running: Running, media: MediaType, until: str) -> list[Event]:
    """Subscribe, register an agent and a framework, let both go: the events up to the first of one type."""
    headers = {"Content-Type": "application/json", "Accept": media.value}
    body = b'{"type": "SUBSCRIBE"}'
    async with running.session.post(running.url + "/api/v1", headers=headers, data=body) as answer:
        assert (answer.status, answer.headers["Content-Type"]) == (200, media.value)
        records, found = RecordDecoder(), list[Event]()
        while len(found) < 2:
            chunk, whole = await answer.content.readchunk()
            assert whole
            found += [decode(Event, record, media) for record in records.feed(chunk)]
        await running.register()
        async with running.subscribed():
            pass
        while until not in [event.type for event in found]:
            chunk, _ = await answer.content.readchunk()
            assert chunk
            found += [decode(Event, record, media) for record in records.feed(chunk)]
            if found[-1].type == "FRAMEWORK_ADDED":
                running.server.master.handle_agent_message("agent", agent_protocol.Unregister())
    return found


def test_a_stream() -> None:
    async def scenario(running: Running) -> None:
        found = await events(running, MediaType.PROTOBUF, "AGENT_REMOVED")
        assert [event.type for event in found] == [
            "SUBSCRIBED",
            "HEARTBEAT",
            "AGENT_ADDED",
            "FRAMEWORK_ADDED",
            "AGENT_REMOVED",
        ]
        assert found[0].subscribed
        assert found[0].subscribed.get_state
        assert found[0].subscribed.heartbeat_interval_seconds == 15
        assert found[2].agent_added
        assert found[2].agent_added.agent.agent_info.id
        assert found[2].agent_added.agent.agent_info.id.value == AGENT
        assert found[3].framework_added
        assert found[3].framework_added.framework.framework_info.id
        assert found[3].framework_added.framework.framework_info.id.value == FRAMEWORK

    run(scenario)


@pytest.mark.parametrize("media", [MediaType.JSON, MediaType.PROTOBUF])
def test_changes_during_the_first_event_follow_it(media: MediaType, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pieces, "PIECE_SECONDS", 0)

    async def scenario(running: Running) -> None:
        await running.register()
        headers = {"Content-Type": "application/json", "Accept": media.value}
        async with running.session.post(
            running.url + "/api/v1", headers=headers, data=b'{"type": "SUBSCRIBE"}'
        ) as answer:
            running.server.master.handle_agent_message("agent", agent_protocol.Unregister())
            records, found = RecordDecoder(), list[Event]()
            while len(found) < 3:
                chunk, _ = await answer.content.readchunk()
                assert chunk
                found += [decode(Event, record, media) for record in records.feed(chunk)]
        assert [event.type for event in found] == ["SUBSCRIBED", "HEARTBEAT", "AGENT_REMOVED"]
        assert found[0].subscribed
        assert found[0].subscribed.get_state
        assert found[0].subscribed.get_state.get_agents
        assert [agent.agent_info.hostname for agent in found[0].subscribed.get_state.get_agents.agents] == ["localhost"]

    run(scenario)


def test_the_oldest_of_too_many_subscribers_has_to_go() -> None:
    async def scenario(running: Running) -> None:
        headers = {"Content-Type": "application/json"}
        body = b'{"type": "SUBSCRIBE"}'
        async with running.session.post(running.url + "/api/v1", headers=headers, data=body) as first:
            await first.content.readchunk()
            async with (
                running.session.post(running.url + "/api/v1", headers=headers, data=body) as second,
                running.session.post(running.url + "/api/v1", headers=headers, data=body) as third,
            ):
                await second.content.readchunk()
                await third.content.readchunk()
                await first.content.read()  # it ends
                assert not second.content.at_eof()

    run(scenario, "--max_operator_event_stream_subscribers=2")
