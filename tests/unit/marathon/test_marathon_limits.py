"""What Marathon refuses because it is too large: at once, with the limit, and it goes on as before."""

from __future__ import annotations

import asyncio
import random
import threading
from collections.abc import AsyncIterator
from typing import Any

import pytest
from yarl import URL

from mesosctl.runtime.marathon import event_bus
from mesosctl.runtime.marathon.api.admission import TreeAdmission
from mesosctl.runtime.marathon.api.conventions import MAX_BODY_BYTES
from mesosctl.shared.marathon_model import admission
from mesosctl.shared.marathon_model.validation import validate_app
from tests.helpers.calls import calls
from tests.helpers.runtime.marathon_api import Api, api_test, serving
from tests.unit.marathon.samples import CHANGES

JSON = "application/json"

NOISE = random.Random(1).randbytes(1_000_000).hex()
"""Its two million characters take a million bytes compressed."""
LARGE = {"id": "/large", "cmd": "x", "instances": 0, "labels": {"noise": NOISE + NOISE[:200_000]}}


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("POST", "/v2/apps", LARGE),
        ("PUT", "/v2/apps/large", LARGE),
        ("PUT", "/v2/apps", [LARGE]),
        ("PUT", "/v2/groups", {"apps": [LARGE]}),
    ],
)
def test_an_app_that_cannot_be_stored_is_refused(method: str, path: str, body: Any) -> None:
    async def check(api: Api) -> None:
        answer = await api(method, path, body)
        assert answer.status == 422
        (said,) = answer.json["details"][0]["errors"]
        assert said.startswith("App /large takes 1")
        assert said.endswith("the limit is 1024000 (--zk_max_node_size)")
        assert (await api("GET", "/v2/apps")).json == {"apps": []}
        assert (await api("GET", "/v2/deployments")).json == []
        assert (await api("POST", "/v2/apps", {**LARGE, "labels": {}})).status == 201

    async def with_raised_limits() -> None:
        async with serving("--limits", "text_length=3000000,definition_size=3000000") as api:
            await check(api)

    asyncio.run(with_raised_limits())


@pytest.mark.parametrize("leads", [True, False])
@pytest.mark.parametrize(("method", "path"), CHANGES)
def test_a_large_body_is_refused_before_it_is_sent(method: str, path: str, leads: bool) -> None:
    async def check() -> None:
        async with serving(leads=leads) as api:
            reader, writer = await asyncio.open_connection("127.0.0.1", URL(api.url).port)
            head = f"{method} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {MAX_BODY_BYTES + 1}\r\n\r\n"
            writer.write(head.encode())
            answer = await reader.readuntil(b"}")
            writer.close()
            assert answer.startswith(b"HTTP/1.1 413 ")
            assert str(MAX_BODY_BYTES).encode() in answer

    asyncio.run(check())


@api_test
async def test_a_large_body_of_unknown_length_is_refused(api: Api) -> None:
    async def chunks() -> AsyncIterator[bytes]:
        for _ in range(MAX_BODY_BYTES // 2**20 + 1):
            yield b" " * 2**20

    async with api.session.post(f"{api.url}/v2/apps", data=chunks(), headers={"Content-Type": JSON}) as answer:
        assert answer.status == 413
        assert str(MAX_BODY_BYTES) in (await answer.json())["message"]


def test_many_apps_are_validated_outside_the_event_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    """Others change the tree at the same time, and nothing is lost."""
    threads = set()

    def noted(*arguments: Any, **more: Any) -> list[Any]:
        threads.add(threading.current_thread())
        return validate_app(*arguments, **more)

    monkeypatch.setattr(admission, "validate_app", noted)

    async def check(api: Api) -> None:
        many = [{"id": f"app-{number}", "cmd": "x" * 100, "instances": 0} for number in range(200)]
        changes = [
            api("PUT", "/v2/groups", {"id": "/many", "apps": many}),
            api("PUT", "/v2/apps", [{**app, "id": f"/more/{app['id']}"} for app in many]),
            api("PUT", "/v2/groups?dryRun=true", {"id": "/none", "apps": many}),
        ]
        assert {answer.status for answer in await asyncio.gather(*changes)} == {200}
        assert threads
        assert threading.main_thread() not in threads
        assert (await api("POST", "/v2/apps", {"id": "/one", "cmd": "x", "instances": 0})).status == 201
        assert threading.main_thread() not in threads
        assert len(api.context.marathon.apps) == 401

    api_test(check)()


def test_a_quick_change_is_admitted_in_one_turn_and_with_few_calls(monkeypatch: pytest.MonkeyPatch) -> None:
    """These two decide how many apps Marathon accepts in a second."""
    prepare, counts, turns = TreeAdmission._prepare_change_from, [], []
    monkeypatch.setattr("mesosctl.runtime.marathon.api.admission.TURN_SECONDS", 60.0)  # however slow this machine is

    def app(name: object) -> dict[str, Any]:
        return {"id": f"/many/{name}", "cmd": "x", "instances": 0, "portDefinitions": []}

    async def check(api: Api) -> None:
        loop = asyncio.get_running_loop()

        def counted(*arguments: Any) -> Any:
            loop.call_soon_threadsafe(lambda: turns.append(len(api.context.marathon.apps)))
            prepared = prepare(*arguments)  # this also fills the caches
            counts.append(calls(lambda: prepare(*arguments)))
            return prepared

        monkeypatch.setattr(TreeAdmission, "_prepare_change_from", counted)
        await api("POST", "/v2/apps", app("first"))
        await api("PUT", "/v2/apps", [app(number) for number in range(99)])
        await api("POST", "/v2/apps", app("last"))

    api_test(check)()
    assert turns == [1, 100, 101], "the event loop's next turn finds each change made"
    alone, _, beside_100 = counts
    assert alone < 1600
    assert beside_100 - alone < 100 * 13


def test_a_reader_of_events_that_stalls_is_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_bus, "MAX_WAITING_BYTES", 2**20)

    async def check(api: Api) -> None:
        bus = api.context.bus
        gone = bus.subscribe(frozenset({"event_stream_detached"}), light=False)
        reader, writer = await asyncio.open_connection("127.0.0.1", URL(api.url).port)
        writer.write(b"GET /v2/events HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: text/event-stream\r\n\r\n")
        await reader.readuntil(b"event_stream_attached")
        writer.transport.pause_reading()  # type: ignore[attr-defined]
        leaving = asyncio.create_task(gone.next())
        for _ in range(1000):
            bus.publish_now("noise", noise="x" * 2**18)
            await asyncio.sleep(0)
            if leaving.done():
                break
        assert leaving.done()
        writer.close()

    api_test(check)()
