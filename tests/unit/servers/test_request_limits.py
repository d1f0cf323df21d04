"""Every route of the master, the agent and Marathon has the limits on requests, and large honest messages pass them."""

from __future__ import annotations

import asyncio
import gzip
import json
import re
import shutil
import zlib
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import aiohttp
import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

import mesosctl.runtime
from mesosctl.runtime import agent_protocol
from mesosctl.runtime.http import request_limits, server
from mesosctl.runtime.http.protobuf_fields import has_more_fields
from mesosctl.runtime.http.request_limits import AGENT_MESSAGE_LIMITS, CALL_LIMITS, RequestLimits, check_protobuf
from mesosctl.runtime.marathon.api import conventions
from mesosctl.runtime.master import server as master_server
from mesosctl.runtime.protocol import scheduler
from mesosctl.runtime.protocol.codec import MediaType, decode, encode
from mesosctl.runtime.protocol.errors import DecodeError, Refusal
from mesosctl.runtime.protocol.recordio import frame
from mesosctl.runtime.protocol.wire import head
from tests.helpers.runtime.marathon_api import serving
from tests.unit.agent import web as agent_web
from tests.unit.master import web as master_web

SMALL = RequestLimits(size=20_000, depth=100, values=1000)
JSON, PROTOBUF, RECORDIO = MediaType.JSON, MediaType.PROTOBUF, MediaType.RECORDIO
Send = Callable[..., Awaitable[tuple[int, str]]]


def nest(levels: int) -> bytes:
    return b'{"x":' * levels + b"0" + b"}" * levels


def run_against(program: str, scenario: Callable[[Send], Awaitable[None]]) -> None:
    """Play `scenario`, which gets a function that sends a request and returns the answer's status and text."""

    async def play(session: aiohttp.ClientSession, url: str) -> None:
        async def send(method: str, path: str, body: bytes | None, media: str = JSON, **more: str) -> tuple[int, str]:
            headers = {"Content-Type": media, **{name.replace("_", "-"): text for name, text in more.items()}}
            async with session.request(method, url + path, data=body, headers=headers, allow_redirects=False) as answer:
                return answer.status, await answer.text()

        await scenario(send)

    async def with_marathon() -> None:
        async with serving("--limits", f"request_values={SMALL.values}") as api:
            await play(api.session, api.url)

    if program == "marathon":
        asyncio.run(with_marathon())
    elif program == "master":
        master_web.run(lambda running: play(running.session, running.url))
    else:
        agent_web.with_web(lambda web, session: play(session, web.url))


@pytest.fixture
def small_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "CALL_LIMITS", SMALL)
    monkeypatch.setattr(master_server, "AGENT_MESSAGE_LIMITS", SMALL)
    monkeypatch.setattr(conventions, "MAX_BODY_BYTES", SMALL.size)
    monkeypatch.setattr(conventions, "_MAX_DEPTH", SMALL.depth)


async def list_routes(send: Send) -> list[tuple[str, str]]:
    """The method and a path of each route, except for the agents' stream."""
    _, text = await send("GET", "/system/routes", None)
    routes = {(route["method"].replace("*", "POST"), route["example"]) for route in json.loads(text)}
    assert len(routes) > 30
    paths = sorted((method, path.replace("/page/x", "/page/ui.js")) for method, path in routes if method != "HEAD")
    return [(method, path) for method, path in paths if not path.endswith(agent_protocol.PATH)]


@pytest.mark.usefixtures("small_limits")
@pytest.mark.parametrize("program", ["master", "agent", "marathon"])
def test_every_route_refuses_a_body_beyond_a_limit(program: str) -> None:
    cases = [
        (b" " * (SMALL.size + 1), 413, "larger than 20000 bytes"),
        (nest(SMALL.depth + 1), 400, "the limit is 100 levels"),
        (json.dumps([0] * (SMALL.values + 1)).encode(), 422, "the limit 'request_values' is 1000"),
    ]

    async def scenario(send: Send) -> None:
        for method, path in await list_routes(send):
            for body, expected, words in cases:
                status, text = await send(method, path, body)
                assert (status, words in text) == (expected, True), (method, path, text)

    run_against(program, scenario)


@pytest.mark.parametrize("program", ["master", "agent", "marathon"])
def test_no_route_fails_on_an_odd_body(program: str, monkeypatch: pytest.MonkeyPatch) -> None:
    usage = shutil.disk_usage("/")
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)  # the agent's work directory does not exist
    depth = conventions._MAX_DEPTH if program == "marathon" else CALL_LIMITS.depth
    parents = b'{"value":"a","parent":' * (depth - 3) + b'{"value":"a"}' + b"}" * (depth - 3)
    bodies = [
        *(b"", b"null", b"[[]]", b"]", b'"\xff"', b'{"\xff":"\\ud800"}', b"9" * 5000, b'{"id":1e999}'),
        nest(depth),
        b"[" * depth + b"]" * depth,
        b'{"id":"a","groups":[' * (depth // 2) + b"]}" * (depth // 2),
        b'{"type":"WAIT_CONTAINER","wait_container":{"container_id":' + parents + b"}}",
    ]

    async def scenario(send: Send) -> None:
        for method, path in await list_routes(send):
            if method in ("POST", "PUT", "PATCH") and not path.startswith(("/master/", "/slave(1)/")):
                answers = await asyncio.gather(*(send(method, path, body) for body in bodies))
                assert 500 not in dict(answers), (method, path, answers)

    run_against(program, scenario)


def test_only_the_reader_touches_a_body() -> None:
    """Marathon's proxy passes on a body that has been checked, and `traffic` only counts bytes."""
    runtime = Path(mesosctl.runtime.__file__).parent
    reading = re.compile(r"request\.(read|json|text|post|multipart|content\.(read|iter)\w*)\(|web\.Application\(")
    found = {str(path.relative_to(runtime)) for path in runtime.rglob("*.py") if reading.search(path.read_text())}
    assert found == {"http/request_bodies.py", "marathon/api/proxy.py"}


@pytest.mark.usefixtures("small_limits")
def test_forms_streams_and_wrong_content_types_have_the_limits_too() -> None:
    many = json.dumps([{}] * SMALL.values)

    async def on_master(send: Send) -> None:
        form = urlencode({"slaveId": "a", "resources": many}).encode()
        assert (await send("POST", "/reserve", form))[0] == 422
        assert await send("POST", "/teardown", b"a&" * 100) == (422, "The form has too many fields: the limit is 100.")
        assert (await send("POST", agent_protocol.PATH, frame(many.encode())))[0] == 422
        assert (await send("POST", agent_protocol.PATH, frame(b'{"type":"Register","version":"\xff"}')))[0] == 400
        for media in (PROTOBUF, RECORDIO):
            assert (await send("PUT", "/weights", many.encode(), media))[0] == 422

    async def on_agent(send: Send) -> None:
        status, text = await send("POST", "/api/v1", frame(nest(101)), RECORDIO, Message_Content_Type=JSON)
        assert (status, "100 levels" in text) == (400, True)

    run_against("master", on_master)
    run_against("agent", on_agent)


@pytest.mark.usefixtures("small_limits")
def test_a_compressed_body_counts_with_its_unpacked_size() -> None:
    call = b'{"type":"GET_HEALTH"}'

    async def scenario(send: Send) -> None:
        for body, encoding, expected in [
            (gzip.compress(call), "gzip", 200),
            (zlib.compress(call), "deflate", 200),
            (gzip.compress(call + b" " * SMALL.size), "gzip", 413),
            (gzip.compress(nest(101)), "gzip", 400),
            (gzip.compress(call)[:-3], "gzip", 400),
            (call, "gzip", 400),
            (call, "br", 415),
        ]:
            assert (await send("POST", "/api/v1", body, Content_Encoding=encoding))[0] == expected

    run_against("master", scenario)


@pytest.mark.parametrize("program", ["master", "agent", "marathon"])
def test_a_long_url_or_header_is_refused(program: str) -> None:
    async def scenario(send: Send) -> None:
        assert (await send("GET", "/system/routes?x=" + "x" * 8000, None, X_Long="x" * 8000))[0] == 200
        for path, header in (("/system/routes?x=" + "x" * 9000, ""), ("/system/routes", "x" * 9000)):
            status, text = await send("GET", path, None, X_Long=header)
            assert (status, "8190 bytes" in text) == (400, True)

    run_against(program, scenario)


def test_the_masters_older_routes_have_the_limits_of_its_calls() -> None:
    machines = [{"hostname": f"h{number}"} for number in range(10_001)]
    schedule = {"windows": [{"machine_ids": machines, "unavailability": {"start": {"nanoseconds": 1}}}]}

    async def scenario(send: Send) -> None:
        for method, path, body in [
            ("PUT", "/weights", [{"role": "a", "weight": 2}] * 10_001),
            ("POST", "/machine/up", machines),
            ("POST", "/maintenance/schedule", schedule),
        ]:
            status, text = await send(method, path, json.dumps(body).encode())
            assert (status, "the limit 'list_length' is 10000" in text) == (422, True)

    run_against("master", scenario)


def test_an_error_does_not_repeat_a_large_body() -> None:
    async def scenario(send: Send) -> None:
        status, text = await send("PUT", "/weights", json.dumps([{"role": "x" * 100_000}]).encode())
        assert (status, len(text) < 9000, text.endswith("Missing required fields: weight")) == (400, True, True)

    run_against("master", scenario)


# Measuring.

TEXTS = st.text('"\\[]{},a')
VALUES = st.recursive(TEXTS | st.none(), lambda inner: st.lists(inner) | st.dictionaries(TEXTS, inner), max_leaves=15)


def measure(value: object) -> tuple[int, int]:
    """The levels of a value, and its commas and opening brackets."""
    if not isinstance(value, list | dict):
        return 0, 0
    parts = [measure(item) for item in (value.values() if isinstance(value, dict) else value)]
    return 1 + max((depth for depth, _ in parts), default=0), max(len(parts), 1) + sum(count for _, count in parts)


@given(st.lists(VALUES), st.integers(1, 40))
def test_json_is_measured_without_its_strings(value: object, block_bytes: int) -> None:
    body, exact = json.dumps(value).encode(), RequestLimits(0, *measure(value))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(request_limits, "_BLOCK_BYTES", block_bytes)
        exact.check_json(body)
        for tighter in (replace(exact, depth=exact.depth - 1), replace(exact, values=exact.values - 1)):
            with pytest.raises(Refusal):
                tighter.check_json(body)


def make_task(number: int, variables: int) -> dict[str, Any]:
    environment = [{"name": f"SETTING_{index}", "value": '{"a": [1, 2, 3]}'} for index in range(variables)]
    return {
        "name": "web",
        "task_id": {"value": f"web.{number}"},
        "agent_id": {"value": "agent"},
        "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}],
        "command": {"value": "serve", "environment": {"variables": environment}},
    }


def make_accept(tasks: list[dict[str, Any]]) -> scheduler.Call:
    accept = {"offer_ids": [{"value": "o"}], "operations": [{"type": "LAUNCH", "launch": {"task_infos": tasks}}]}
    return decode(scheduler.Call, msgspec.json.encode({"type": "ACCEPT", "accept": accept}))


def list_fields(value: object) -> Iterator[object]:
    for item in value.values() if isinstance(value, dict) else ():
        for element in item if isinstance(item, list) else [item]:
            yield element
            yield from list_fields(element)


def test_protobuf_fields_are_counted_exactly() -> None:
    call = make_accept([make_task(number, 30) for number in range(5)])
    data, count = encode(call, PROTOBUF), len(list(list_fields(json.loads(encode(call)))))
    assert [has_more_fields(scheduler.Call, data, limit) for limit in (count - 1, count)] == [True, False]
    assert not has_more_fields(scheduler.Call, data[: len(data) // 2], count)


def test_protobuf_fields_cannot_hide_behind_a_group() -> None:
    group = b"\xfb\x07" + head(4, 1) + b"\xff" + b"\xfc\x07"
    with pytest.raises(DecodeError):
        has_more_fields(scheduler.Call, group + head(4, 0) * 100, 50)


def test_a_large_accept_is_within_the_limits() -> None:
    call = make_accept([make_task(0, 200)] * 1000)
    CALL_LIMITS.check_size(len(body := encode(call)))
    CALL_LIMITS.check_json(body)
    check_protobuf(scheduler.Call, encode(call, PROTOBUF))
    with pytest.raises(Refusal):  # but not by a factor of ten
        replace(CALL_LIMITS, values=CALL_LIMITS.values // 10).check_json(body)


def test_an_agent_with_thousands_of_tasks_registers() -> None:
    task = make_task(0, 20)
    running = [
        {
            "framework_id": {"value": "f"},
            "executor_id": None,
            "task": task | {"task_id": {"value": f"web.{number}"}},
            "status": {"task_id": {"value": f"web.{number}"}, "state": "TASK_RUNNING"},
        }
        for number in range(5000)
    ]
    register = {"type": "Register", "agent": {"hostname": "a1"}, "version": "1.11.0", "tasks": running}
    record = msgspec.json.encode(register)
    replace(AGENT_MESSAGE_LIMITS, values=AGENT_MESSAGE_LIMITS.values // 30).check_json(record)

    async def scenario(master: master_web.Running) -> None:
        async with master.session.post(master.url + agent_protocol.PATH, data=frame(record)) as answer:
            assert answer.status == 200

    master_web.run(scenario)
