"""What is told of a connection with ZooKeeper, and what is asked over it."""

from __future__ import annotations

import asyncio
import logging
import socket
from typing import cast

import pytest
from kazoo.exceptions import ConnectionDropped, NoNodeError

from mesosctl.runtime.coordination.address import ZooKeeperUrl
from mesosctl.runtime.coordination.detection import read_leader
from mesosctl.runtime.coordination.session import REPEAT_SECONDS, RepeatFilter, ZooKeeperSession
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.codec import encode
from tests.helpers.waiting import eventually_async


def test_the_same_words_come_once_a_minute() -> None:
    now = 0.0
    seldom = RepeatFilter(lambda: now)

    def is_told(text: str, at: float) -> bool:
        nonlocal now
        now = at
        return bool(seldom.filter(logging.makeLogRecord({"msg": "%s", "args": (text,), "levelno": logging.INFO})))

    assert [is_told("refused", at / 2) for at in range(10)] == [True] + 9 * [False]
    assert is_told("connected", 5.0)
    assert not is_told("refused", REPEAT_SECONDS - 1)
    assert is_told("refused", REPEAT_SECONDS)
    assert not is_told("refused", REPEAT_SECONDS + 1)


def test_a_server_that_cannot_be_reached_leaves_time_for_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    timeouts: list[float] = []

    def hang(module: object, *, timeout: float, **options: object) -> None:
        timeouts.append(timeout)
        raise OSError

    async def scenario() -> None:
        session = ZooKeeperSession(ZooKeeperUrl("127.0.0.1:1,127.0.0.1:2,127.0.0.1:3", "/x"), 9.0, lambda: None)
        session.start()
        await eventually_async(lambda: len(timeouts) >= 3)
        await session.close()

    monkeypatch.setattr("kazoo.handlers.utils.create_tcp_connection", hang)
    asyncio.run(scenario())
    assert sum(timeouts[:3]) == 9.0


def test_a_single_server_that_never_answers_a_connection_does_not_use_up_the_session(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A ZooKeeper that is starting can do that, and answers the next connection."""
    waits: list[float] = []

    def silence(handler: object, timeout: float, *request: object, **options: object) -> None:
        waits.append(timeout)
        raise ConnectionDropped

    async def scenario(port: int) -> None:
        session = ZooKeeperSession(ZooKeeperUrl(f"127.0.0.1:{port}", "/x"), 9.0, lambda: None)
        session.start()
        await eventually_async(lambda: waits)
        await session.close()

    monkeypatch.setattr("kazoo.protocol.connection.ConnectionHandler._invoke", silence)
    with socket.create_server(("127.0.0.1", 0)) as server:
        asyncio.run(scenario(server.getsockname()[1]))
    assert waits[0] == 3.0


def test_a_path_that_is_made_while_it_is_looked_at() -> None:
    """A watch on the path itself would not tell of the candidates below it."""
    info = MasterInfo(id="m", ip=0, port=5050)

    class Raced:
        """The first candidate stands for election between two questions."""

        there = False

        async def children(self, path: str, *, watch: bool) -> list[str]:
            assert watch
            if not self.there:
                raise NoNodeError
            return ["json.info_0000000000"]

        async def exists(self, path: str, *, watch: bool) -> object:
            self.there = True
            return object()

        async def get(self, path: str) -> tuple[bytes, None]:
            return encode(info), None

    assert asyncio.run(read_leader(cast(ZooKeeperSession, Raced()), "/mesos", watch=True)) == info
