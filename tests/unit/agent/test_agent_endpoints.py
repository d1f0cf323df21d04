"""The HTTP of an agent: the executor API in both encodings."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import msgspec
import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent import host
from mesosctl.runtime.agent.core import Settings
from mesosctl.runtime.agent.program import ROUTE_PREFIX
from mesosctl.runtime.agent.views import state_view
from mesosctl.runtime.protocol.basics import ExecutorID, FrameworkID
from mesosctl.runtime.protocol.codec import MediaType, decode, encode
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.recordio import RecordDecoder
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import CheckInfo, CheckStatusInfo, TaskState, TaskStatus
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.server_address import ServerAddress
from tests.helpers.runtime.agent_bench import Bench, task
from tests.unit.agent.web import Web, subscribe, update, with_web

JSON, PROTOBUF = MediaType.JSON, MediaType.PROTOBUF


PREFIX_OF_INVALID = "Failed to validate executor::Call: "


@pytest.mark.parametrize(
    ("body", "headers", "status", "text"),
    [
        (subscribe(), {}, 400, "Expecting 'Content-Type' to be present"),
        (subscribe(), {"Content_Type": "text/plain"}, 415, None),
        (subscribe(), {"Content_Type": JSON, "Accept": "text/plain"}, 406, None),
        (b"{nope", {"Content_Type": JSON}, 400, "Failed to parse body into JSON: syntax error at line 1 near: nope"),
        (b"\xff\xff", {"Content_Type": PROTOBUF}, 400, "Failed to parse body into Call protobuf"),
        (b'{"type":"UPDATE"}', {"Content_Type": JSON}, 400, None),
        (subscribe("other"), {"Content_Type": JSON}, 400, "Executor cannot be found"),
        (subscribe(framework=FrameworkID("x")), {"Content_Type": JSON}, 400, "Framework cannot be found"),
        (update(), {"Content_Type": JSON}, 403, "Executor is not subscribed"),
        (update(uuid=None), {"Content_Type": JSON}, 400, f"{PREFIX_OF_INVALID}Expecting 'uuid' to be present"),
        (
            update(check_status=CheckStatusInfo()),
            {"Content_Type": JSON},
            400,
            f"{PREFIX_OF_INVALID}CheckStatusInfo must specify 'type'",
        ),
        (
            update(check_status=CheckStatusInfo(type=CheckInfo.Type.TCP)),
            {"Content_Type": JSON},
            400,
            f"{PREFIX_OF_INVALID}Expecting 'tcp' to be set for TCP check's status",
        ),
        (update(uuid=b"x"), {"Content_Type": JSON}, 400, f"{PREFIX_OF_INVALID}Not a valid UUID"),
        (update(state=TaskState.TASK_STAGING), {"Content_Type": JSON}, 400, None),
        (update(source=TaskStatus.Source.SOURCE_AGENT), {"Content_Type": JSON}, 400, None),
        (update(executor_id=ExecutorID("b")), {"Content_Type": JSON}, 400, None),
    ],
)
def test_bad_calls(body: Call | bytes, headers: dict[str, str], status: int, text: str | None) -> None:
    async def check(web: Web, session: aiohttp.ClientSession) -> None:
        web.run(task("a"))
        answered, answer, _ = await web.post(session, body, **headers)
        assert answered == status
        assert answer
        assert text in (None, answer)

    with_web(check)


@pytest.mark.parametrize("media_type", [JSON, PROTOBUF])
def test_an_executor_from_subscription_to_shutdown(media_type: MediaType) -> None:
    async def check(web: Web, session: aiohttp.ClientSession) -> None:
        web.run(task("a"))
        headers = {"Content-Type": media_type.value, "Accept": media_type.value}
        url = f"{web.url}{ROUTE_PREFIX}/api/v1/executor"
        async with session.post(url, data=encode(subscribe(), media_type), headers=headers) as stream:
            assert (stream.status, stream.headers["Content-Type"]) == (200, media_type.value)
            events = event_stream(stream, media_type)
            others = (event async for event in events if event.type is not Event.Type.HEARTBEAT)
            assert [(await anext(others)).type for _ in range(2)] == [Event.Type.SUBSCRIBED, Event.Type.LAUNCH]
            sent = update()
            async with session.post(url, data=encode(sent, media_type), headers=headers) as answer:
                assert (answer.status, await answer.read()) == (202, b"")
            acknowledged = (await anext(others)).acknowledged
            assert acknowledged is not None
            assert sent.update is not None
            assert acknowledged.uuid == sent.update.status.uuid
            assert (await anext(events)).type is Event.Type.HEARTBEAT
            web.streams.close(web.launched[0].container_id)
            assert [event async for event in others] == []

    with_web(check)


async def event_stream(response: aiohttp.ClientResponse, media_type: MediaType) -> AsyncIterator[Event]:
    """The events, each of which must be one HTTP chunk."""
    records = RecordDecoder()
    async for chunk, _ in response.content.iter_chunks():
        found = records.feed(chunk)
        assert len(found) == 1 or not chunk
        for record in found:
            yield decode(Event, record, media_type)
    records.close()


def test_attributes_are_parsed_by_type_or_refused() -> None:
    parsed = {
        attribute.name: attribute for attribute in host.parse_attributes("rack:r1;level:10;ports:[1-3,5-6];a:b:c")
    }
    assert parsed["rack"].text is not None
    assert parsed["rack"].text.value == "r1"
    assert parsed["level"].scalar is not None
    assert parsed["level"].scalar.value == 10
    assert parsed["ports"].ranges is not None
    assert [(part.begin, part.end) for part in parsed["ports"].ranges.range] == [(1, 3), (5, 6)]
    assert parsed["a"].text is not None
    assert parsed["a"].text.value == "b:c"
    with pytest.raises(ValueError, match="Invalid attribute"):
        host.parse_attributes("rack")


def test_resources_that_are_not_given_are_found(tmp_path: Path) -> None:
    found = host.detect_resources("cpus:0.5;gpus:2", str(tmp_path))
    assert (found.scalar("cpus"), found.scalar("gpus")) == (0.5, 2)
    assert found.scalar("mem") > 0
    assert found.scalar("disk") > 0
    assert str(found.ranges("ports")) == "[31000-32000]"


def test_settings_hold_mesos_defaults() -> None:
    settings = Settings(ip="127.0.0.1")
    flags = Web().flags
    assert settings.registration_timeout == flags.executor_registration_timeout
    assert settings.shutdown_grace_period == flags.executor_shutdown_grace_period
    assert settings.max_completed_executors == flags.max_completed_executors_per_framework
    assert settings.switch_user == flags.switch_user


def test_state_shows_what_was_reserved_since() -> None:
    """Reservations and volumes that the master told the agent to keep."""
    bench = Bench()
    has = Resources.parse("cpus:2;mem:1024").to_messages()
    bench.agent.info = msgspec.structs.replace(bench.agent.info, resources=has)
    (mine,) = Resources.parse("cpus(db):0.5").to_messages()
    reservation = Resource.ReservationInfo(type=Resource.ReservationInfo.Type.DYNAMIC, role="db", principal="ops")
    reserved = msgspec.structs.replace(mine, reservations=(reservation,))
    bench.agent.handle_master_message(agent_protocol.Checkpoint((reserved,)))
    used = msgspec.structs.replace(reserved, allocation_info=Resource.AllocationInfo("db"))
    bench.run(msgspec.structs.replace(task("a"), resources=(used,)))
    view = state_view(bench.agent, ServerAddress("10.0.0.1", 5051, "10.0.0.1", 5051, "agent.corp"), None, 0.0)
    assert view["resources"]["cpus"] == 2.0
    assert view["unreserved_resources"]["cpus"] == 1.5
    assert view["reserved_resources"]["db"]["cpus"] == 0.5
    assert view["reserved_resources_allocated"]["db"]["cpus"] == 0.5
    (full,) = view["reserved_resources_full"]["db"]
    assert (full.role, full.reservations[0].principal, full.scalar.value) == ("db", "ops", 0.5)
    assert {each.name for each in view["unreserved_resources_full"]} == {"cpus", "mem"}
