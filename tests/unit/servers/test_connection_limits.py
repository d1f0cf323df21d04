"""Connections that have not logged in: their deadline, their number, and the user behind a local one."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest
from aiohttp import web

from mesosctl.runtime.daemon import PrintableFormatter
from mesosctl.runtime.http import connections
from mesosctl.runtime.http.connections import ConnectionLimits, Connections, lift_connection_limits
from mesosctl.runtime.http.server import create_application, serve
from mesosctl.runtime.socket_tables import find_local_peer

Client = tuple[asyncio.StreamReader, asyncio.StreamWriter]
LOGIN, PUBLIC = (b"GET /%s HTTP/1.1\r\nHost: h\r\n\r\n" % path for path in (b"login", b"public"))
HALF_A_BODY = b"POST /public HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\nhalf"


class Server:
    def __init__(self, port: int) -> None:
        self.port = port
        self.clients: list[Client] = []

    async def connect(self, sent: bytes = b"", source: str = "127.0.0.2") -> Client:
        client = await asyncio.open_connection("127.0.0.1", self.port, local_addr=(source, 0))
        client[1].write(sent)
        self.clients.append(client)
        return client


@asynccontextmanager
async def serving(limits: ConnectionLimits, *, needs_login: bool = True) -> AsyncIterator[Server]:
    async def answer(request: web.Request) -> web.Response:
        if request.path == "/login":
            lift_connection_limits(request)
        await request.read()
        return web.Response()

    app = create_application("/master", [web.route("*", path, answer) for path in ("/login", "/public")])
    runner = await serve(app, "127.0.0.1", 0, connections=Connections(limits, needs_login=needs_login))
    server = Server(runner.addresses[0][1])
    try:
        async with asyncio.timeout(60):
            yield server
    finally:
        for _, writer in server.clients:
            writer.close()
        await runner.cleanup()


async def is_answered(client: Client, request: bytes = PUBLIC) -> bool:
    with suppress(asyncio.IncompleteReadError, ConnectionError):
        client[1].write(request)
        return b" 200 " in await client[0].readuntil(b"\r\n\r\n")
    return False


async def closed(client: Client) -> None:
    with suppress(ConnectionError):
        await client[0].read()


@pytest.fixture(autouse=True)
def quick_sweeps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "SWEEP_SECONDS", 0.01)


@pytest.mark.parametrize("needs_login", [True, False])
def test_an_unfinished_first_request_is_cut_off(needs_login: bool) -> None:
    async def scenario() -> None:
        async with serving(ConnectionLimits(seconds=1), needs_login=needs_login) as server:
            logged_in, visitor = await server.connect(LOGIN), await server.connect(PUBLIC)
            assert [await is_answered(each, b"") for each in (logged_in, visitor)] == [True, True]
            for client in [await server.connect(sent) for sent in (b"", LOGIN[:20], HALF_A_BODY)]:
                await closed(client)
            assert await is_answered(logged_in)
            assert await is_answered(visitor) is not needs_login

    asyncio.run(scenario())


def test_an_address_keeps_only_its_newest_anonymous_connections(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "GRACE_SECONDS", 0)

    async def scenario() -> None:
        async with serving(ConnectionLimits(seconds=1000, per_address=3)) as server:
            logged_in, neighbour = await server.connect(), await server.connect(source="127.0.0.3")
            assert await is_answered(logged_in, LOGIN)
            idle = [await server.connect() for _ in range(10)]
            await closed(idle[6])
            assert [await is_answered(each) for each in (logged_in, neighbour, *idle)] == [True] * 2 + [False] * 7 + [
                True
            ] * 3

    asyncio.run(scenario())


def test_a_full_server_makes_room_at_the_cost_of_the_greediest_address(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "GRACE_SECONDS", 1000)

    async def scenario() -> None:
        async with serving(ConnectionLimits(seconds=1000, total=10, per_address=3)) as server:
            slow = await server.connect(source="127.0.0.3")
            idle = [await server.connect() for _ in range(50)]
            assert await is_answered(await server.connect(), LOGIN)
            assert await is_answered(slow, LOGIN)
            assert sum([await is_answered(each) for each in idle]) < 10

    asyncio.run(scenario())


def test_a_burst_of_clients_waits_for_its_turn() -> None:
    async def scenario() -> None:
        async with serving(ConnectionLimits(total=4)) as server:
            clients = [await server.connect(source=f"127.0.0.{number}") for number in range(2, 30)]
            assert all(await asyncio.gather(*(is_answered(each, LOGIN) for each in clients)))

    asyncio.run(scenario())


def test_a_socket_that_was_closed_belongs_to_nobody() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_connection(server.getsockname()) as client:
            ends = client.getsockname(), client.getpeername()
            peer = find_local_peer(*ends)
            assert peer and peer.uid == os.geteuid()  # noqa: PT018
        assert find_local_peer(*ends) is None


def test_a_message_cannot_control_the_terminal_or_forge_a_line() -> None:
    record = logging.makeLogRecord({"msg": "failed: %s", "args": ("\x1b[2J\x9b\naudit https://ann:pw@h/x?key=1 é",)})
    assert PrintableFormatter().format(record) == "failed: \\x1b[2J\\x9b\\naudit https://****@h/x?**** é"
