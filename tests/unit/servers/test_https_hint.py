"""Plain HTTP on a TLS port: people are told to use HTTPS, and the programs of a cluster get no answer."""

import asyncio
from contextlib import asynccontextmanager, suppress

import aiohttp
import pytest
from aiohttp import web

from mesosctl.runtime.executor.agent_link import AgentConnection, AgentEndpoint
from mesosctl.runtime.http.connections import ConnectionLimits, Connections
from mesosctl.runtime.http.https_hint import MAX_DISCARDED_BYTES, MAX_HEAD_BYTES
from mesosctl.runtime.http.server import serve
from mesosctl.runtime.marathon.api.proxy import VIA_HEADER
from mesosctl.runtime.tls import load_server_tls
from tests.helpers.sites.authority import Authority

CURL = "User-Agent: curl/8.5.0"
HINT = b"This port accepts only HTTPS: use https://m1:8080/ instead.\n"


@pytest.fixture(scope="module")
def settings(tmp_path_factory):
    return load_server_tls(Authority(tmp_path_factory.mktemp("tls")).variables())


@asynccontextmanager
async def tls_port(settings, limits=None):
    async def hello(request):
        return web.Response(text=request.scheme)

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", hello)
    runner = await serve(app, "127.0.0.1", 0, settings, connections=Connections(limits))
    try:
        yield runner.addresses[0][1]
    finally:
        await runner.cleanup()


def request(*headers, line="GET / HTTP/1.1", host="m1:8080"):
    return "\r\n".join([line, f"Host: {host}", *headers, "", ""]).encode()


def exchange(settings, *pieces):
    """Send the pieces one after another, and return all that the server answers before it closes the connection."""

    async def scenario():
        async with tls_port(settings) as port, asyncio.timeout(20):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            try:
                for piece in pieces:
                    writer.write(piece)
                    await writer.drain()
                    await asyncio.sleep(0)
                return await reader.read()
            except ConnectionError:
                return b""
            finally:
                writer.close()

    return asyncio.run(scenario())


@pytest.mark.parametrize("client", ["curl/8.5.0", "Mozilla/5.0 (X11; Linux x86_64)", "Wget/1.21", "HTTPie/3.2.2"])
def test_a_person_gets_one_line_and_neither_a_redirect_nor_a_password_prompt(settings, client):
    head, _, body = exchange(settings, request(f"User-Agent: {client}")).partition(b"\r\n\r\n")
    assert body == HINT
    assert head.startswith(b"HTTP/1.1 400 ")
    assert b"Location" not in head
    assert b"WWW-Authenticate" not in head


def test_a_request_may_arrive_in_single_bytes(settings):
    assert exchange(settings, *(bytes([byte]) for byte in request(CURL))).endswith(HINT)


def test_a_head_request_gets_no_body(settings):
    assert exchange(settings, request(CURL, line="HEAD / HTTP/1.1")).endswith(b"Connection: close\r\n\r\n")


def test_a_client_that_posts_a_password_is_warned(settings):
    head = request(CURL, "Authorization: Basic YTpi", "Content-Length: 500000", line="POST /v2/apps HTTP/1.1")
    answer = exchange(settings, head, b"x" * 500_000)
    assert answer.endswith(b" instead. Your password was sent unencrypted, so consider changing it.\n")


@pytest.mark.parametrize(
    ("host", "address"),
    [("[::1]:5050", "https://[::1]:5050/"), ("m1", "https://m1:80/"), ("<b>call us</b>", "https://"), ("", "https://")],
)
def test_only_a_well_formed_host_is_repeated(settings, host, address):
    assert exchange(settings, request(CURL, host=host)).endswith(f"use {address} instead.\n".encode())


@pytest.mark.parametrize(
    "sent",
    [
        pytest.param(b"GET /health HTTP/1.0\r\n\r\n", id="probe of every release"),
        pytest.param(request(), id="mesosctl"),
        pytest.param(request("User-Agent: Python/3.11 aiohttp/3.13.2"), id="agent, master or scheduler"),
        pytest.param(request("User-Agent: libprocess/scheduler@127.0.0.1:1"), id="libmesos"),
        pytest.param(request("User-Agent: python-requests/2.32.5"), id="probe of mesoshttp"),
        pytest.param(request("User-Agent: mesos-executor"), id="health check"),
        pytest.param(request(CURL, f"{VIA_HEADER}: 1.1 m2:8080"), id="forwarded by Marathon"),
        pytest.param(request(CURL, line="POST /slave(1)/api/v1/executor HTTP/1.1"), id="other executor"),
        pytest.param(b"\x00\x01binary", id="not HTTP"),
        pytest.param(b"GET nonsense\r\n\r\n", id="bad request line"),
        pytest.param(request(CURL, "Cookie: " + "x" * MAX_HEAD_BYTES), id="long head"),
    ],
)
def test_other_connections_are_closed_without_an_answer(settings, sent):
    assert exchange(settings, sent) == b""


def test_an_executor_without_tls_loses_its_connection_and_is_not_refused(settings):
    async def scenario():
        async with tls_port(settings) as port:
            with pytest.raises(ConnectionError):
                await AgentConnection(AgentEndpoint("127.0.0.1", port)).call(b"{}")

    asyncio.run(scenario())


def test_an_endless_body_is_cut_off(settings):
    async def scenario():
        async with tls_port(settings) as port:
            _, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(request(CURL, line="POST / HTTP/1.1"))
            sent = 0
            with suppress(ConnectionError):
                while sent < 64:  # more than the kernel's buffers hold
                    writer.write(b"x" * MAX_DISCARDED_BYTES)
                    await writer.drain()
                    sent += 1
            writer.close()
            return sent

    assert asyncio.run(scenario()) < 64


def test_stalled_plain_clients_are_disconnected_and_do_not_hold_up_https(settings):
    async def scenario():
        async with tls_port(settings, ConnectionLimits(seconds=0.9)) as port, asyncio.timeout(20):
            stalled = [await asyncio.open_connection("127.0.0.1", port) for _ in range(20)]
            for _, writer in stalled:
                writer.write(b"GET / HTTP/1.1\r\n")

            async with aiohttp.ClientSession() as session:
                answer = await session.get(f"https://127.0.0.1:{port}/", ssl=settings.client.context)
                assert await answer.text() == "https"

            for reader, writer in stalled:
                assert await reader.read() == b""
                writer.close()

    asyncio.run(scenario())
