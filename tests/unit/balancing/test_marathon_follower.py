"""How the ingress and the names find a new leader among Marathons that the test plays."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import NamedTuple
from unittest.mock import Mock

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from mesosctl.runtime.balancing import follower
from mesosctl.runtime.balancing.follower import MarathonFollower
from mesosctl.shared import client_tls
from tests.helpers.runtime.fake_server import play


class Access(NamedTuple):
    marathons: tuple[str, ...]
    login: str = ""
    authorities: str = ""


class PlayedMarathon:
    """Answers a poll for each `news`, and a question about the leader unless it is frozen."""

    def __init__(self) -> None:
        self.leader = "first"
        self.is_frozen = False
        self.news: asyncio.Queue[str] = asyncio.Queue()
        self.polls: list[str] = []
        self.questions = asyncio.Semaphore(0)

    async def handle(self, request: web.Request) -> web.Response:
        if self.is_frozen:
            await asyncio.Event().wait()
        if request.path == "/v2/leader":
            self.questions.release()
            return web.Response(headers={"X-Marathon-Leader": self.leader})
        self.polls.append(request.query["after"])
        return web.Response(text=await self.news.get(), headers={"X-Marathon-Leader": self.leader})


class Feed(MarathonFollower):
    def __init__(self, access: Access) -> None:
        super().__init__(lambda: access, "news", 0.01)
        self.answers: asyncio.Queue[str] = asyncio.Queue()

    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        async with session.get(f"{url}/news", params={"after": digest}, raise_for_status=True) as response:
            text = await response.text()
        self.answers.put_nowait(text)
        return text


@pytest.fixture(autouse=True)
def _impatient_but_without_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(follower, "FIRST_ANSWER_SECONDS", 3600)
    monkeypatch.setattr(follower, "NEXT_ANSWER_SECONDS", 0.01)
    monkeypatch.setattr(follower, "_TIMEOUT", aiohttp.ClientTimeout())


@asynccontextmanager
async def following(*marathons: PlayedMarathon) -> AsyncIterator[Feed]:
    """Yields after the first answer of the first one."""
    async with AsyncExitStack() as stack:
        urls = []
        for marathon in marathons:
            app = web.Application()
            app.router.add_get("/{path:.*}", marathon.handle)
            server = await stack.enter_async_context(TestServer(app))
            urls.append(f"http://127.0.0.1:{server.port}")
        feed = Feed(Access(tuple(urls)))
        task = asyncio.create_task(feed.follow())
        try:
            marathons[0].news.put_nowait("one")
            assert await feed.answers.get() == "one"
            yield feed
        finally:
            task.cancel()
            await asyncio.wait([task])


def test_a_frozen_leader_is_left_as_soon_as_any_marathon_reaches_a_new_one() -> None:
    async def scenario() -> None:
        old, also_frozen, new = PlayedMarathon(), PlayedMarathon(), PlayedMarathon()
        also_frozen.is_frozen = True
        async with following(old, also_frozen, new) as feed:
            old.is_frozen = True
            await new.questions.acquire()
            new.leader = "second"
            new.news.put_nowait("two")
            assert await feed.answers.get() == "two"
            assert new.polls[0] == ""

    play(scenario)


def test_a_slow_leader_is_not_asked_again_through_another_marathon() -> None:
    async def scenario() -> None:
        slow, other = PlayedMarathon(), PlayedMarathon()
        async with following(slow, other) as feed:
            for _ in range(3):
                await other.questions.acquire()
            slow.news.put_nowait("two")
            assert await feed.answers.get() == "two"
            assert (slow.polls[:2], other.polls) == (["", "one"], [])

    play(scenario)


class FailingFeed(MarathonFollower):
    """Fails each poll with `error`. Each attempt finds the next of `authorities` in its settings."""

    def __init__(self, error: Exception, authorities: list[str]) -> None:
        self._error = error
        self._attempts = [Access(("https://127.0.0.1:1",), authorities=pem) for pem in authorities]
        super().__init__(lambda: self._attempts[0], "news", 0)

    async def _poll(self, session: aiohttp.ClientSession, url: str, digest: str) -> str:
        self._attempts.pop(0)
        raise self._error if self._attempts else EOFError


@pytest.mark.parametrize(
    ("error", "authorities", "loaded"),
    [
        (ConnectionRefusedError(), ["", "", ""], [""]),
        (ConnectionRefusedError(), ["old", "old", "new", "new"], ["old", "new"]),
        (aiohttp.ClientConnectorCertificateError(Mock(), ssl.SSLCertVerificationError()), ["", ""], ["", ""]),
    ],
)
def test_retries_load_the_cas_only_after_a_change_or_a_tls_error(
    error: Exception, authorities: list[str], loaded: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    create_context = Mock(return_value=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    monkeypatch.setattr(client_tls, "create_context", create_context)

    with pytest.raises(EOFError):
        asyncio.run(FailingFeed(error, authorities).follow())

    assert [call.kwargs["ca_pem"] for call in create_context.call_args_list] == loaded
