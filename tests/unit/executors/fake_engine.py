"""A stand-in for the Docker engine on a Unix socket."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from aiohttp import web

from mesosctl.runtime.docker.engine import Engine

Json = dict[str, Any]


class FakeEngine:
    """Knows the versions from `oldest` to `newest`, and one container."""

    def __init__(self, newest: str | None = "1.41", oldest: str = "1.24") -> None:
        self.newest, self.oldest = newest, oldest
        self.asked: list[tuple[str, Any]] = []
        self.limits: Json = {"Memory": 64, "MemorySwap": 128}
        self.pulled = b""
        self.answers: Json = {}
        """What to answer instead of the container, by path."""

    async def answer(self, request: web.Request) -> web.Response:
        if request.path == "/_ping":
            return web.Response(text="OK", headers={"Api-Version": self.newest} if self.newest else {})
        version, _, path = request.path.removeprefix("/v").partition("/")
        if _number(version) < _number(self.oldest):
            problem = f"client version {version} is too old. Minimum supported API version is {self.oldest}"
            return web.json_response({"message": problem}, status=400)
        body = await request.json() if request.body_exists else None
        self.asked.append((f"{version} {path}", body))
        if path in self.answers:
            return web.json_response(self.answers[path])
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
