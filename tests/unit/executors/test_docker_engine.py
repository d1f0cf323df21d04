"""How an engine is spoken to, played by a server on a Unix socket that notes what it is asked."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from mesosctl.runtime.docker.engine import NEWEST, Engine, EngineError

Json = dict[str, Any]


class FakeEngine:
    """Knows the versions from `oldest` to `newest`, and one container."""

    def __init__(self, newest: str | None = "1.41", oldest: str = "1.24") -> None:
        self.newest, self.oldest = newest, oldest
        self.asked: list[tuple[str, Any]] = []
        self.limits: Json = {"Memory": 64, "MemorySwap": 128}
        self.pulled = b""

    async def answer(self, request: web.Request) -> web.Response:
        if request.path == "/_ping":
            return web.Response(text="OK", headers={"Api-Version": self.newest} if self.newest else {})
        version, _, path = request.path.removeprefix("/v").partition("/")
        if _number(version) < _number(self.oldest):
            problem = f"client version {version} is too old. Minimum supported API version is {self.oldest}"
            return web.json_response({"message": problem}, status=400)
        body = await request.json() if request.body_exists else None
        self.asked.append((f"{version} {path}", body))
        if path == "images/create":
            return web.Response(body=self.pulled)
        if path.endswith("/update") and body["Memory"] > body.get("MemorySwap", self.limits["MemorySwap"]) >= 0:
            return web.json_response({"message": "Memory limit should be smaller than memoryswap limit"}, status=409)
        return web.json_response({"HostConfig": self.limits})


def _number(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def with_engine(directory: Path, fake: FakeEngine, test: Callable[[Engine], Awaitable[None]]) -> None:
    async def run() -> None:
        app = web.Application()
        app.router.add_route("*", "/{path:.*}", fake.answer)
        runner = web.AppRunner(app)
        await runner.setup()
        await web.UnixSite(runner, str(directory / "engine")).start()
        engine = Engine(str(directory / "engine"))
        try:
            await test(engine)
        finally:
            await engine.close()
            await runner.cleanup()

    asyncio.run(run())


@pytest.mark.parametrize(
    ("newest", "spoken"), [("1.41", "1.41"), ("1.99", "{}.{}".format(*NEWEST)), (None, "{}.{}".format(*NEWEST))]
)
def test_the_newest_version_that_both_know_is_spoken(tmp_path: Path, newest: str | None, spoken: str) -> None:
    fake = FakeEngine(newest)

    async def test(engine: Engine) -> None:
        await engine.inspect("c")

    with_engine(tmp_path, fake, test)
    assert [path for path, _ in fake.asked] == [f"{spoken} containers/c/json"]


def test_an_engine_is_replaced_by_a_newer_one(tmp_path: Path) -> None:
    fake = FakeEngine("1.41")

    async def test(engine: Engine) -> None:
        await engine.inspect("c")
        fake.newest, fake.oldest = "1.50", "1.44"
        assert await engine.inspect("c")

    with_engine(tmp_path, fake, test)
    assert fake.asked[-1][0] == "1.50 containers/c/json"


@pytest.mark.parametrize(
    "answer", [b'{"errorDetail":{"message":"no such image"}}\n', b'{"error":"no such image"}\n'], ids=["new", "old"]
)
def test_a_failed_pull_says_why(tmp_path: Path, answer: bytes) -> None:
    fake = FakeEngine()
    fake.pulled = b'{"status":"Pulling from library/x","id":"latest"}\n' + answer

    async def test(engine: Engine) -> None:
        with pytest.raises(EngineError, match="no such image"):
            await engine.pull("x", None)

    with_engine(tmp_path, fake, test)


@pytest.mark.parametrize("newest", ["1.43", "1.44"])
def test_the_mac_address_is_where_the_version_has_it(tmp_path: Path, newest: str) -> None:
    fake = FakeEngine(newest)
    mac = "02:42:ac:11:00:02"
    own = {"net": {"Aliases": ["a"]}}

    async def test(engine: Engine) -> None:
        request = {
            "MacAddress": mac,
            "HostConfig": {"NetworkMode": "net"},
            "NetworkingConfig": {"EndpointsConfig": own},
        }
        await engine.create("c", request)
        await engine.create("c", {"MacAddress": mac, "HostConfig": {"NetworkMode": "bridge"}})

    with_engine(tmp_path, fake, test)
    (_, one), (_, other) = fake.asked
    if newest == "1.43":
        assert one["MacAddress"] == other["MacAddress"] == mac
        return
    assert "MacAddress" not in one.keys() | other.keys()
    assert one["NetworkingConfig"]["EndpointsConfig"] == {"net": {"Aliases": ["a"], "MacAddress": mac}}
    assert other["NetworkingConfig"]["EndpointsConfig"] == {"bridge": {"MacAddress": mac}}


@pytest.mark.parametrize(("swap", "expected"), [(128, 512), (64, 256), (-1, None), (0, 512)])
def test_more_memory_needs_more_swap(tmp_path: Path, swap: int, expected: int | None) -> None:
    fake = FakeEngine()
    fake.limits["MemorySwap"] = swap

    async def test(engine: Engine) -> None:
        await engine.update("c", {"Memory": 256})

    with_engine(tmp_path, fake, test)
    assert fake.asked[-1][1].get("MemorySwap") == expected


def test_a_call_after_closing_is_an_engine_error(tmp_path: Path) -> None:
    """An agent that stops may still be cleaning up after containers."""

    async def test(engine: Engine) -> None:
        await engine.close()
        with pytest.raises(EngineError, match="the connection is closed"):
            await engine.remove("c")

    with_engine(tmp_path, FakeEngine(), test)
