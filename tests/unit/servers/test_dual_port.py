"""Servers that speak TLS and plain HTTP at one port, and clients that find out what a server speaks."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from types import SimpleNamespace
from typing import cast

import aiohttp
import pytest
from aiohttp import web

from mesosctl.runtime.coordination.election import Election
from mesosctl.runtime.framework.connection import MasterConnection
from mesosctl.runtime.framework.errors import FrameworkError
from mesosctl.runtime.http.connections import ConnectionLimits, Connections
from mesosctl.runtime.http.server import serve
from mesosctl.runtime.marathon.api.proxy import Proxy
from mesosctl.runtime.master.core import Master
from mesosctl.runtime.master.leadership import Leadership
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.protocol.basics import Address, Credential
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.tls import Client, Tls, load_server_tls
from mesosctl.runtime.tls_choice import TlsChoice
from tests.helpers.clock import SimulatedClock
from tests.helpers.sites.authority import Authority
from tests.unit.marathon.follower import Follower
from tests.unit.master.web import OWN

DOWNGRADE = {"LIBPROCESS_SSL_SUPPORT_DOWNGRADE": "true"}
OPEN, DUAL, STRICT = "open", "dual", "strict"


@pytest.fixture(scope="module")
def variables(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    return Authority(tmp_path_factory.mktemp("tls")).variables()


async def hello(request: web.Request) -> web.Response:
    return web.Response(text=f"{request.scheme} {await request.text()}")


def settings(variables: dict[str, str], mode: str) -> Tls | None:
    return {OPEN: None, DUAL: load_server_tls(variables | DOWNGRADE), STRICT: load_server_tls(variables)}[mode]


@asynccontextmanager
async def server(made: Tls | None) -> AsyncIterator[int]:
    """Its port. It says by which scheme it was asked."""
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", hello)
    async with served(app, made) as port:
        yield port


@asynccontextmanager
async def served(app: web.Application, made: Tls | None) -> AsyncIterator[int]:
    runner = await serve(app, "127.0.0.1", 0, made)
    try:
        yield runner.addresses[0][1]
    finally:
        await runner.cleanup()


async def ask(port: int, own: Client | None, data: bytes = b"") -> str:
    async with aiohttp.ClientSession() as session:
        url = f"{'https' if own else 'http'}://127.0.0.1:{port}/x"
        async with session.post(url, data=data, ssl=own.context if own else True) as answer:
            return await answer.text()


async def location(port: int, own: Client | None) -> str:
    """Where a server sends a client."""
    async with aiohttp.ClientSession() as session:
        url = f"{'https' if own else 'http'}://127.0.0.1:{port}/x"
        async with session.get(url, ssl=own.context if own else True, allow_redirects=False) as answer:
            return answer.headers["Location"]


def test_one_port_answers_both(variables: dict[str, str]) -> None:
    async def scenario() -> None:
        made = settings(variables, DUAL)
        assert made
        long = b"x" * 1_000_000
        async with server(made) as port:
            answers = await asyncio.gather(*(ask(port, each, long) for each in (None, made.client) * 10))
        assert answers == [f"{scheme} {long.decode()}" for scheme in ("http", "https")] * 10
        with pytest.raises(aiohttp.ClientConnectorError):
            await ask(port, None)

    asyncio.run(scenario())


def test_silent_and_broken_clients_hold_nothing(variables: dict[str, str]) -> None:
    """Others are served meanwhile, and a client that never says a word is disconnected."""

    async def scenario() -> None:
        made = settings(variables, DUAL)
        assert made
        app = web.Application()
        app.router.add_route("*", "/{path:.*}", hello)
        runner = await serve(app, "127.0.0.1", 0, made, connections=Connections(ConnectionLimits(seconds=2)))
        port = runner.addresses[0][1]
        silent = [socket.create_connection(("127.0.0.1", port)) for _ in range(50)]
        for _ in range(10):
            socket.create_connection(("127.0.0.1", port)).close()
            with socket.create_connection(("127.0.0.1", port)) as broken:
                broken.sendall(b"\x16nonsense" * 100)
        assert await ask(port, None) == "http "
        assert await ask(port, made.client) == "https "
        for each in silent:
            assert await asyncio.to_thread(each.recv, 1) == b""
            each.close()
        await runner.cleanup()

    asyncio.run(scenario())


@pytest.mark.parametrize("own", [OPEN, DUAL, STRICT])
@pytest.mark.parametrize("other", [OPEN, DUAL, STRICT])
def test_a_client_speaks_what_the_server_understands(variables: dict[str, str], own: str, other: str) -> None:
    """TLS if both can; a client without settings finds out after one failure; a strict one never uses plain HTTP."""

    async def scenario() -> str:
        made = settings(variables, own)
        choice = TlsChoice(made.client if made else None)
        async with server(settings(variables, other)) as port:
            while True:
                try:
                    return (await ask(port, await choice.choose_settings("127.0.0.1", port))).strip()
                except aiohttp.ClientError:
                    if not choice.record_failure():
                        return "nothing"

    expected = {(OPEN, OPEN): "http", (OPEN, DUAL): "http", (DUAL, OPEN): "http", (STRICT, OPEN): "nothing"}
    assert asyncio.run(scenario()) == expected.get((own, other), "https")


@pytest.mark.parametrize(
    ("master", "verify", "schemes"),
    [
        (OPEN, True, ["http"]),
        (DUAL, True, []),
        (STRICT, True, []),
        (DUAL, False, ["https"]),
        (STRICT, False, ["https"]),
    ],
)
def test_a_scheduler_without_settings_keeps_its_secret_from_an_unverified_master(variables, master, verify, schemes):
    schemes_with_secret = []

    async def refuse(request: web.Request) -> web.Response:
        schemes_with_secret.append(request.scheme)
        return web.Response(status=401)

    async def scenario() -> None:
        app = web.Application()
        app.router.add_post("/api/v1/scheduler", refuse)
        connection = MasterConnection(
            Credential(principal="mine", secret="hidden"), None, MediaType.JSON, verify=verify
        )
        async with served(app, settings(variables, master)) as port, connection:
            for _ in range(2):
                with pytest.raises(FrameworkError, match="HTTP basic authentication" if schemes else "cafile"):
                    await anext(connection.subscribe(f"127.0.0.1:{port}", Call(), is_elected=True))

    asyncio.run(scenario())
    assert schemes_with_secret == schemes * 2


@pytest.mark.parametrize(
    ("other", "schemes"), [(OPEN, ("http", "http")), (DUAL, ("http", "https")), (STRICT, ("https", "https"))]
)
def test_a_master_sends_clients_to_the_leader(variables: dict[str, str], other: str, schemes: tuple[str, str]) -> None:
    """By the scheme by which they came, if the leader knows it."""

    async def scenario(made: Tls) -> None:
        async with server(settings(variables, other)) as port:
            leader = MasterInfo(id="b", ip=0, port=port, hostname="h", address=Address(ip="127.0.0.1", port=port))
            election = SimpleNamespace(leader=leader, leads=False)
            master = Master(MasterOptions(info=OWN), SimulatedClock(), lambda action: None)
            app = web.Application()
            app.middlewares.append(Leadership(master, cast(Election, election), is_mixed=True).middleware())
            async with served(app, made) as own:
                found = [await location(own, each) for each in (None, made.client)]
            assert found == [f"{scheme}://h:{port}/x" for scheme in schemes]

    made = settings(variables, DUAL)
    assert made
    asyncio.run(scenario(made))


@pytest.mark.parametrize(("other", "scheme"), [(OPEN, "http"), (DUAL, "https"), (STRICT, "https")])
def test_a_marathon_asks_the_leader(variables: dict[str, str], other: str, scheme: str) -> None:
    async def scenario(made: Tls) -> None:
        async with server(settings(variables, other)) as port:
            proxy = Proxy(Follower(f"127.0.0.1:{port}"), "http", 30.0, 30.0, made.client)
            async with proxy, served(web.Application(middlewares=[proxy.middleware()]), made) as own:
                assert [await ask(own, each, b"a") for each in (None, made.client)] == [f"{scheme} a"] * 2

    made = settings(variables, DUAL)
    assert made
    asyncio.run(scenario(made))
