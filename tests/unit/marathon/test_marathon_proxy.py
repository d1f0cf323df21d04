"""What a Marathon that does not lead does with requests: the leader is a server that says what it was sent."""

from __future__ import annotations

import asyncio
import gzip
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer, unused_port

from mesosctl.runtime.marathon.api.errors import convert_errors_to_json
from mesosctl.runtime.marathon.api.proxy import Proxy
from tests.unit.marathon.follower import OWN, Follower

NOT_SENT = ("Accept", "Accept-Encoding", "User-Agent")
Ask = Callable[..., Awaitable[tuple[int, aiohttp.ClientResponse, bytes]]]


async def _leader(request: web.Request) -> web.Response:
    headers = {"X-Marathon-Leader": "http://leader", "X-Seen": request.headers.get("X-Marathon-Via", "")}
    headers["X-Wanted"] = " ".join(name for name in request.headers if name in NOT_SENT)
    if request.path == "/zipped":
        return web.Response(body=gzip.compress(b"hello"), headers={**headers, "Content-Encoding": "gzip"})
    if request.path == "/missing":
        return web.json_response({"message": "no"}, status=404, headers=headers)
    if request.path == "/broken":
        return web.json_response({"message": "Internal Server Error"}, status=500, headers=headers)
    if request.path == "/slow":
        await asyncio.sleep(60)
    said = f"{request.method} {request.raw_path} {request.headers.get('Content-Type')} {await request.text()}"
    return web.Response(text=said, headers=headers)


def run(test: Callable[[Ask, str], Awaitable[None]], *, lead: bool = True, patience: float = 30.0) -> None:
    async def inside() -> None:
        async with AsyncExitStack() as stack:
            app = web.Application()
            app.router.add_route("*", "/{path:.*}", _leader)
            leader = await stack.enter_async_context(TestServer(app))
            address = f"127.0.0.1:{leader.port if lead else unused_port()}"
            proxy = await stack.enter_async_context(Proxy(Follower(address), "http", patience, patience, None))
            follower = web.Application(middlewares=[convert_errors_to_json, proxy.middleware()])
            server = await stack.enter_async_context(TestServer(follower))
            session = await stack.enter_async_context(aiohttp.ClientSession())

            async def ask(
                method: str, path: str, data: bytes | None = None, **headers: str
            ) -> tuple[int, aiohttp.ClientResponse, bytes]:
                url = f"http://127.0.0.1:{server.port}{path}"
                sent = {name.replace("_", "-"): value for name, value in headers.items()}
                async with session.request(
                    method,
                    url,
                    data=data,
                    headers=sent,
                    allow_redirects=False,
                    skip_auto_headers=["Content-Type", *NOT_SENT],
                ) as answer:
                    return answer.status, answer, await answer.read()

            await test(ask, address)

    asyncio.run(inside())


def test_requests_go_to_the_leader_as_they_are() -> None:
    async def test(ask: Ask, _: str) -> None:
        status, answer, body = await ask("POST", "/v2/apps//a%2Fb?force=True&x=%20", b"{}")
        assert (status, body) == (200, b"POST /v2/apps//a%2Fb?force=True&x=%20 application/json {}")
        assert answer.headers["X-Seen"] == answer.headers["X-Marathon-Via"] == f"1.1 {OWN}"
        assert answer.headers["X-Marathon-Leader"] == "http://leader"

    run(test)


def test_answers_come_back_as_they_are() -> None:
    async def test(ask: Ask, _: str) -> None:
        assert (await ask("GET", "/zipped", Accept_Encoding="gzip"))[2] == b"hello"
        status, answer, body = await ask("GET", "/missing")
        assert (status, answer.headers.getall("Content-Type"), body) == (
            404,
            ["application/json; charset=utf-8"],
            b'{"message": "no"}',
        )

    run(test)


def test_nothing_is_wanted_that_the_client_does_not_ask_for() -> None:
    async def test(ask: Ask, _: str) -> None:
        assert (await ask("GET", "/x"))[1].headers["X-Wanted"] == ""
        assert (await ask("GET", "/x", Accept_Encoding="gzip"))[1].headers["X-Wanted"] == "Accept-Encoding"

    run(test)


def test_an_error_of_the_leader_is_the_leaders() -> None:
    async def test(ask: Ask, _: str) -> None:
        status, answer, body = await ask("GET", "/broken")
        assert (status, body) == (500, b'{"message": "Internal Server Error"}')
        assert answer.headers["X-Marathon-Via"] == f"1.1 {OWN}"

    run(test)


def test_what_is_only_looked_at_keeps_its_length() -> None:
    async def test(ask: Ask, _: str) -> None:
        length = len((await ask("GET", "/x"))[2])
        status, answer, body = await ask("HEAD", "/x")
        assert (status, answer.headers["Content-Length"], body) == (200, str(length + 1), b"")

    run(test)


def test_a_loop_is_refused() -> None:
    async def test(ask: Ask, _: str) -> None:
        status, _, body = await ask("GET", "/v2/apps", X_Marathon_Via=f"1.1 {OWN}")
        assert (status, body) == (502, b'{"message":"Detected proxying loop."}')

    run(test)


def test_the_event_stream_is_redirected() -> None:
    async def test(ask: Ask, leader: str) -> None:
        status, answer, _ = await ask("GET", "/v2/events?event_type=x")
        assert (status, answer.headers["Location"]) == (302, f"http://{leader}/v2/events?event_type=x")

    run(test)


def test_a_leader_that_is_slow() -> None:
    async def test(ask: Ask, _: str) -> None:
        status, _, body = await ask("GET", "/slow")
        assert (status, body) == (504, b'{"message":"Connection to leader timed out."}')

    run(test, patience=0.5)


@pytest.mark.parametrize(("method", "expected"), [("GET", 200), ("POST", 504)])
def test_a_leader_that_hangs_until_another_one_leads(method: str, expected: int) -> None:
    async def inside() -> None:
        asked = asyncio.Event()

        async def hang(request: web.Request) -> web.Response:
            asked.set()
            await asyncio.sleep(60)
            return web.Response()

        async with AsyncExitStack() as stack:
            addresses = []
            for answer in (hang, _leader):
                app = web.Application()
                app.router.add_route("*", "/{path:.*}", answer)
                leader = await stack.enter_async_context(TestServer(app))
                addresses.append(f"127.0.0.1:{leader.port}")
            follower = Follower(addresses[0])
            proxy = await stack.enter_async_context(Proxy(follower, "http", 60.0, 60.0, None))
            app = web.Application(middlewares=[convert_errors_to_json, proxy.middleware()])
            client = await stack.enter_async_context(TestClient(TestServer(app)))
            answer = asyncio.create_task(client.request(method, "/v2/apps"))
            await asked.wait()
            follower.follow()  # ZooKeeper was away for a moment
            await asyncio.sleep(0)
            follower._other = addresses[1]
            follower.follow()
            assert (await answer).status == expected

    asyncio.run(inside())


def test_a_change_that_a_dead_leader_never_saw_goes_to_its_successor(monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(ask: Ask, successor: str) -> None:
        dead, send_on = f"127.0.0.1:{unused_port()}", Proxy._forward_request
        tried: list[str] = []

        async def note(proxy: Proxy, request: web.Request, leader: str) -> web.StreamResponse:
            tried.append(leader)
            return await send_on(proxy, request, leader)

        monkeypatch.setattr(Proxy, "_forward_request", note)
        monkeypatch.setattr(Follower, "leader", property(lambda _: successor if tried else dead))
        status, _, body = await ask("POST", "/v2/apps", b"{}")
        assert (status, body, tried) == (200, b"POST /v2/apps application/json {}", [dead, successor])

    run(test)


def test_a_leader_that_wakes_up_deposed_forwards_instead_of_answering(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Follower, "ready", property(lambda _: True, lambda *_: None), raising=False)
    monkeypatch.setattr(Follower, "elected", False)

    async def test(ask: Ask, _: str) -> None:
        assert (await ask("GET", "/v2/apps"))[1].headers["X-Marathon-Leader"] == "http://leader"

    run(test)


def test_a_leader_that_is_gone(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("mesosctl.runtime.marathon.api.proxy.WAIT_SECONDS", 0.1)

    async def test(ask: Ask, _: str) -> None:
        status, _, body = await ask("GET", "/v2/apps")
        assert (status, body) == (502, b'{"message":"Connection to leader refused."}')

    run(test, lead=False)
