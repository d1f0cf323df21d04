"""Every call of the operator APIs of a master and an agent over real HTTP, in both encodings, with bad input: refused
with Mesos' status, and never an error of ours.
"""

from __future__ import annotations

import asyncio
import dataclasses
import json
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

import aiohttp
import pytest

from mesosctl.runtime.http import server
from mesosctl.runtime.protocol import agent, master
from tests.helpers.runtime.master_cluster import AGENT, FRAMEWORK
from tests.unit.agent.web import Web, with_web
from tests.unit.master.web import Running, run
from tests.unit.protocol.bodies import JSON, MEDIA, PROTOBUF, body, damaged, in_pieces, select_for_server

AGENT_ID = {"value": AGENT}
CPUS = {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.5}}
RESERVED = {**CPUS, "reservations": [{"type": "DYNAMIC", "role": "a", "principal": "p"}]}
VOLUME = {
    **RESERVED,
    "name": "disk",
    "disk": {"persistence": {"id": "v", "principal": "p"}, "volume": {"mode": "RW", "container_path": "v"}},
}
MACHINE = {"hostname": "h", "ip": "10.0.0.1"}
WINDOW = {
    "machine_ids": [MACHINE],
    "unavailability": {"start": {"nanoseconds": 10**18}, "duration": {"nanoseconds": 10**9}},
}
LEVEL = {"level": 1, "duration": {"nanoseconds": 10**9}}
METRICS = {"timeout": {"nanoseconds": 10**9}}
ON_MASTER: dict[str, dict[str, Any]] = {
    "GET_METRICS": METRICS,
    "SET_LOGGING_LEVEL": LEVEL,
    "LIST_FILES": {"path": "/nowhere"},
    "READ_FILE": {"path": "/nowhere", "offset": 0, "length": 10},
    "UPDATE_WEIGHTS": {"weight_infos": [{"role": "a", "weight": 2.0}]},
    "RESERVE_RESOURCES": {"agent_id": AGENT_ID, "resources": [RESERVED], "source": []},
    "UNRESERVE_RESOURCES": {"agent_id": AGENT_ID, "resources": [RESERVED]},
    "CREATE_VOLUMES": {"agent_id": AGENT_ID, "volumes": [VOLUME]},
    "DESTROY_VOLUMES": {"agent_id": AGENT_ID, "volumes": [VOLUME]},
    "GROW_VOLUME": {"agent_id": AGENT_ID, "volume": VOLUME, "addition": {**RESERVED, "name": "disk"}},
    "SHRINK_VOLUME": {"agent_id": AGENT_ID, "volume": VOLUME, "subtract": {"value": 0.1}},
    "UPDATE_MAINTENANCE_SCHEDULE": {"schedule": {"windows": [WINDOW]}},
    "START_MAINTENANCE": {"machines": [MACHINE]},
    "STOP_MAINTENANCE": {"machines": [MACHINE]},
    "DRAIN_AGENT": {"agent_id": AGENT_ID, "max_grace_period": {"seconds": 1}, "mark_gone": False},
    "DEACTIVATE_AGENT": {"agent_id": AGENT_ID},
    "REACTIVATE_AGENT": {"agent_id": AGENT_ID},
    "UPDATE_QUOTA": {"force": False, "quota_configs": [{"role": "a", "limits": {"cpus": {"value": 1.0}}}]},
    "SET_QUOTA": {"quota_request": {"force": True, "role": "a", "guarantee": [CPUS]}},
    "REMOVE_QUOTA": {"role": "a"},
    "TEARDOWN": {"framework_id": {"value": FRAMEWORK}},
    "MARK_AGENT_GONE": {"agent_id": AGENT_ID},
}
CONTAINER = {"value": "c", "parent": {"value": "p"}}
COMMAND = {"value": "true", "shell": True, "environment": {"variables": [{"name": "A", "value": "b"}]}}
LAUNCH = {"container_id": CONTAINER, "command": COMMAND, "resources": [CPUS], "container": {"type": "MESOS"}}
PROVIDER = {"type": "t", "name": "n"}
ON_AGENT: dict[str, dict[str, Any]] = {
    "GET_METRICS": METRICS,
    "SET_LOGGING_LEVEL": LEVEL,
    "LIST_FILES": {"path": "/nowhere"},
    "READ_FILE": {"path": "/nowhere", "offset": 0, "length": 10},
    "GET_CONTAINERS": {"show_nested": True, "show_standalone": True},
    "LAUNCH_NESTED_CONTAINER": {"container_id": CONTAINER, "command": COMMAND},
    "WAIT_NESTED_CONTAINER": {"container_id": CONTAINER},
    "KILL_NESTED_CONTAINER": {"container_id": CONTAINER, "signal": 9},
    "REMOVE_NESTED_CONTAINER": {"container_id": CONTAINER},
    "LAUNCH_NESTED_CONTAINER_SESSION": {"container_id": CONTAINER, "command": COMMAND},
    "ATTACH_CONTAINER_INPUT": {"type": "CONTAINER_ID", "container_id": CONTAINER},
    "ATTACH_CONTAINER_OUTPUT": {"container_id": CONTAINER},
    "LAUNCH_CONTAINER": LAUNCH,
    "WAIT_CONTAINER": {"container_id": CONTAINER},
    "KILL_CONTAINER": {"container_id": CONTAINER, "signal": 9},
    "REMOVE_CONTAINER": {"container_id": CONTAINER},
    "ADD_RESOURCE_PROVIDER_CONFIG": {"info": PROVIDER},
    "UPDATE_RESOURCE_PROVIDER_CONFIG": {"info": PROVIDER},
    "REMOVE_RESOURCE_PROVIDER_CONFIG": {"type": "t", "name": "n"},
    "MARK_RESOURCE_PROVIDER_GONE": {"resource_provider_id": {"value": "r"}},
    "PRUNE_IMAGES": {"excluded_images": []},
}
OPTIONAL = {"GET_CONTAINERS", "PRUNE_IMAGES"}
"""May come without their field."""
REFUSED = range(400, 500)
NOT_IMPLEMENTED = 501

Post = Callable[[Any, dict[str, str]], Awaitable[tuple[int, str]]]


def call(kind: str, fields: dict[str, Any] | None) -> dict[str, Any]:
    return {"type": kind, **({kind.lower(): fields} if fields is not None else {})}


def with_master(scenario: Callable[[Post], Awaitable[None]]) -> None:
    async def play(running: Running) -> None:
        await running.register()

        async def post(sent: Any, headers: dict[str, str]) -> tuple[int, str]:
            answer, said = await running.request("POST", "/api/v1", headers, sent)
            return answer.status, said.decode(errors="replace")

        await scenario(post)
        assert running.server.master.state.options.info.id

    run(play)


def with_agent(scenario: Callable[[Post], Awaitable[None]]) -> None:
    async def play(web: Web, session: aiohttp.ClientSession) -> None:
        async def post(sent: Any, headers: dict[str, str]) -> tuple[int, str]:
            async with session.post(f"{web.url}/api/v1", data=sent, headers=headers) as answer:
                return answer.status, (await answer.read()).decode(errors="replace")

        await scenario(post)

    with_web(play)


SIDES = {"master": (with_master, master.Call, ON_MASTER), "agent": (with_agent, agent.Call, ON_AGENT)}
KINDS = {
    side: [kind.name for kind in message.Type if kind.name != "UNKNOWN"] for side, (_, message, _) in SIDES.items()
}
EACH_SIDE = pytest.mark.parametrize("side", SIDES)


@EACH_SIDE
def test_no_field_is_missing(side: str) -> None:
    _, message, fields = SIDES[side]
    assert {kind.lower() for kind in fields} == set(message.__struct_fields__) - {"type"}


async def expect(post: Post, status: int, sent: Any, headers: dict[str, str], text: str | None = None) -> None:
    answered, said = await post(sent, headers)
    assert (answered, said) == (status, text or said), sent


@MEDIA
@EACH_SIDE
def test_malformed_requests_are_refused(side: str, media: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """These are refused before the type of the call is known, so one type stands for all."""
    monkeypatch.setattr(server, "CALL_LIMITS", dataclasses.replace(server.CALL_LIMITS, size=20_000))
    play, message, _ = SIDES[side]
    whole = body(call("GET_METRICS", METRICS), media, message)
    good = {"Content-Type": media.value, "Accept": media.value}

    async def scenario(post: Post) -> None:
        await expect(post, 400, whole, {"Accept": media.value}, "Expecting 'Content-Type' to be present")
        for wrong in ("text/plain", f"{media.value}; charset=utf-8"):
            await expect(post, 415, whole, {**good, "Content-Type": wrong})
        for broken in (b"", b"{", b"[]", b"\xff\xff\xff", b"null", b"[" * 5000, b'"' + b"a" * 9, b"\x00", b"{}"):
            await expect(post, 400, broken, good)
        await expect(post, 413, whole + b" " * 20_001, good)
        await expect(post, 413, in_pieces(b" " * 20_001), good)

    play(scenario)


@MEDIA
@EACH_SIDE
def test_malformed_calls_are_refused(side: str, media: Any) -> None:
    play, message, fields = SIDES[side]
    other = PROTOBUF if media is JSON else JSON
    good = {"Content-Type": media.value, "Accept": media.value}

    async def scenario(post: Post) -> None:
        for kind in KINDS[side]:
            whole = body(call(kind, fields.get(kind)), media, message)
            await expect(post, 400, whole, {**good, "Content-Type": other.value})
            await expect(post, 406, whole, {**good, "Accept": "text/plain"})
            if kind in fields and kind not in OPTIONAL:
                problem = f"Failed to validate {side}::Call: Expecting '{kind.lower()}' to be present"
                await expect(post, 400, body(call(kind, None), media, message), good, problem)

    play(scenario)


@pytest.mark.parametrize(("side", "kind"), [(side, kind) for side in SIDES for kind in SIDES[side][2]])
def test_no_damaged_call_is_an_error_of_ours(side: str, kind: str) -> None:
    """Taken or refused, whatever is in it."""
    play, message, fields = SIDES[side]
    # A command of its own would be run: only the container's id is damaged there.
    given = {"container_id": CONTAINER} if kind == "LAUNCH_CONTAINER" else fields[kind]

    async def scenario(post: Post) -> None:
        bodies = (body(call(kind, changed), JSON) for changed in damaged(given))
        for sent in select_for_server(bodies, JSON, message):
            status, said = await post(sent, {"Content-Type": JSON.value})
            assert status in (200, 202, NOT_IMPLEMENTED) or status in REFUSED, (sent, said)
        status, _ = await post(json.dumps({"type": "GET_HEALTH"}).encode(), {"Content-Type": JSON.value})
        assert status == 200

    play(scenario)


@EACH_SIDE
def test_no_cut_protobuf_is_an_error_of_ours(side: str) -> None:
    """Every beginning of every call."""
    play, message, fields = SIDES[side]

    async def scenario(post: Post) -> None:
        for kind in KINDS[side]:
            whole = body(call(kind, fields.get(kind)), PROTOBUF, message)
            for cut in select_for_server((whole[:end] for end in range(len(whole))), PROTOBUF, message):
                status, said = await post(cut, {"Content-Type": PROTOBUF.value, "Accept": "text/plain"})
                assert status in (*REFUSED, NOT_IMPLEMENTED), (kind, cut, said)

    play(scenario)


ODD_QUERIES = (
    *(f"/logging/toggle?level={level}&duration=1secs" for level in ("²", "٣", "4", "1" * 5000)),
    f"/logging/toggle?level=1&duration={'9' * 400}secs",
    *(f"/files/read?path=/x&offset={number}" for number in ("²", "٣", "1_0", "1" * 5000, "-2")),
    "/files/browse?path=/x%00y",
)


def test_odd_values_in_queries_are_refused() -> None:
    async def check(session: aiohttp.ClientSession, url: str, queries: Iterable[str], status: int = 400) -> None:
        for query in queries:
            async with session.get(url + query) as answer:
                assert answer.status == status, query

    async def on_master(running: Running) -> None:
        await check(running.session, running.url, ODD_QUERIES)
        of_tasks = (f"/tasks?{name}={number}" for name in ("limit", "offset") for number in ("²", "٣", "1" * 5000))
        await check(running.session, running.url, of_tasks, 200)  # Mesos then takes the default

    async def on_agent(web: Web, session: aiohttp.ClientSession) -> None:
        await check(session, web.url, ODD_QUERIES)

    run(on_master)
    with_web(on_agent)


def test_a_body_that_is_too_long_is_refused_before_it_comes() -> None:
    async def scenario(running: Running) -> None:
        host, port = running.url.removeprefix("http://").split(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        head = (
            "POST /api/v1 HTTP/1.1\r\nHost: h\r\nContent-Type: application/json\r\nContent-Length: 1000000000\r\n\r\n"
        )
        writer.write(head.encode())
        answer = await reader.readuntil(f"larger than {server.CALL_LIMITS.size} bytes".encode())
        assert answer.startswith(b"HTTP/1.1 413 ")
        writer.close()

    run(scenario)


@pytest.mark.parametrize("wrong", ["x" * 1025, "x" * 600_000, "\ud800"], ids=["long", "huge", "half-a-character"])
def test_a_name_that_cannot_be_stored_changes_nothing(wrong: str) -> None:
    calls = {
        "UPDATE_WEIGHTS": {"weight_infos": [{"role": role, "weight": 2.0} for role in ("a", wrong)]},
        "UPDATE_QUOTA": {
            "force": True,
            "quota_configs": [{"role": role, "limits": {"cpus": {"value": 1.0}}} for role in ("a", wrong)],
        },
        "UPDATE_MAINTENANCE_SCHEDULE": {
            "schedule": {"windows": [{**WINDOW, "machine_ids": [MACHINE, {"hostname": wrong}]}]}
        },
    }

    async def scenario(running: Running) -> None:
        for kind, fields in calls.items():
            sent = json.dumps(call(kind, fields)).encode()
            answer, said = await running.request("POST", "/api/v1", {"Content-Type": JSON.value}, sent)
            assert (answer.status, len(said) < 1000) == (400, True), kind
        assert not running.server.master.state.weights
        assert not running.server.master.state.quotas
        assert not running.server.master.state.registrar.size_bytes

    run(scenario)
