"""The forwarder of the names in this process, with name servers in a private network."""

import asyncio
import socket
from contextlib import ExitStack, asynccontextmanager

import pytest

from mesosctl.runtime.names import forwarder, messages, name_servers
from mesosctl.runtime.names.forwarder import DnsForwarder, ForwardingRules
from mesosctl.runtime.names.messages import ResponseCode
from mesosctl.runtime.names.name_servers import DnsTransport, NameServer, resolve
from tests.helpers.waiting import eventually_async
from tests.lookups.network import private_network
from tests.lookups.servers import NXDOMAIN, REFUSED, SERVFAIL, A, Behaviour, serving

ADDRESSES = ("127.0.0.11", "127.0.0.12", "127.0.0.13")
QUERY = messages.make_address_query("db.corp.example")
GOOD, SILENT = Behaviour(), Behaviour(is_silent=True)


@pytest.fixture
def start():
    """Starts a server for each behaviour."""
    with private_network(), ExitStack() as stack:
        yield lambda *behaviours: [
            stack.enter_context(serving(*pair)) for pair in zip(ADDRESSES, behaviours, strict=False)
        ]


async def code_from(servers, transport=DnsTransport.UDP):
    return messages.parse_header(await resolve(QUERY, transport, servers)).code


@pytest.mark.parametrize("transport", DnsTransport)
@pytest.mark.parametrize(
    ("behaviours", "code", "asked"),
    [
        ((GOOD, GOOD), 0, [1, 0]),
        ((Behaviour(NXDOMAIN), GOOD), NXDOMAIN, [1, 0]),
        ((Behaviour(SERVFAIL), Behaviour(is_closed=True), GOOD), 0, [1, 0, 1]),
        ((Behaviour(REFUSED), Behaviour(SERVFAIL)), REFUSED, [1, 1]),
        ((Behaviour(is_closed=True),), SERVFAIL, [0]),
    ],
)
def test_the_next_server_is_asked_only_after_a_failure(start, monkeypatch, transport, behaviours, code, asked):
    monkeypatch.setattr(name_servers, "LATE_SECONDS", 60)
    fakes = start(*behaviours)
    assert asyncio.run(code_from([NameServer(address, 53) for address in ADDRESSES[: len(fakes)]], transport)) == code
    assert [fake.asked.total() for fake in fakes] == asked


@pytest.fixture
def impatient(monkeypatch):
    """The next server is asked at once, and its denial waits for ever."""
    monkeypatch.setattr(name_servers, "LATE_SECONDS", 0.01)
    monkeypatch.setattr(name_servers, "DENIAL_SECONDS", 600)


@pytest.mark.usefixtures("impatient")
def test_a_later_server_cannot_deny_what_a_slow_one_knows(start, monkeypatch):
    monkeypatch.setattr(name_servers, "_PROBE_SECONDS", 60)
    start(Behaviour(delay=0.2), Behaviour(NXDOMAIN))
    assert asyncio.run(code_from([NameServer(address, 53) for address in ADDRESSES[:2]])) == 0


@pytest.mark.usefixtures("impatient")
def test_a_silent_server_is_not_waited_for_and_is_first_again_when_it_returns(start, monkeypatch):
    first, _ = start(SILENT, Behaviour(NXDOMAIN))
    servers = [NameServer(address, 53) for address in ADDRESSES[:2]]

    async def scenario():
        monkeypatch.setattr(name_servers, "_PROBE_SECONDS", 0.05)
        assert await code_from(servers) == NXDOMAIN
        first.behaviour = GOOD
        monkeypatch.setattr(name_servers, "_PROBE_SECONDS", 60)
        await eventually_async(lambda: not servers[0].is_silent)
        assert await code_from(servers) == 0

    asyncio.run(asyncio.wait_for(scenario(), 120))


@asynccontextmanager
async def forwarding():
    """Only 127.0.0.2 may ask. The first server has the zone, the second the other names."""
    rules = ForwardingRules(
        zones=("own.example",), authority=ADDRESSES[0], port=53, clients={"127.0.0.2/32": ADDRESSES[1:2]}
    )
    loop = asyncio.get_running_loop()
    datagrams = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    datagrams.bind(("127.0.53.1", 53))
    loop.add_reader(datagrams, DnsForwarder(lambda: rules).receive_datagram, datagrams)

    async def ask(source, *packets):
        """The code of the first reply."""
        with socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as client:
            client.bind((source, 0))
            for packet in packets:
                client.sendto(packet, ("127.0.53.1", 53))
            return messages.parse_header(await asyncio.wait_for(loop.sock_recv(client, 512), 60)).code

    try:
        yield ask
    finally:
        loop.remove_reader(datagrams)
        datagrams.close()


def test_strangers_are_refused_and_malformed_packets_go_nowhere(start):
    authority, other = start(Behaviour(NXDOMAIN), GOOD)
    malformed = [QUERY.message[:length] for length in range(1, len(QUERY.message))]
    malformed += [QUERY.make_error_response(ResponseCode.NOERROR), QUERY.message[:12] + b"\xc0\x0c\0\1\0\1"]

    async def scenario():
        async with forwarding() as ask:
            assert await ask("127.0.0.3", QUERY.message) == REFUSED
            assert await ask("127.0.0.2", *malformed, messages.make_address_query("a.OWN.example").message) == NXDOMAIN
            assert await ask("127.0.0.2", messages.make_address_query("a.grown.example").message) == 0

    asyncio.run(scenario())
    assert (authority.asked, other.asked) == ({("a.own.example", A): 1}, {("a.grown.example", A): 1})


def test_queries_for_a_silent_server_are_bounded_and_do_not_crowd_out_our_names(start, monkeypatch):
    monkeypatch.setattr(forwarder, "MAX_QUERIES", 5)
    _, other = start(GOOD, SILENT)

    async def scenario():
        async with forwarding() as ask:
            assert (
                await ask("127.0.0.2", *[QUERY.message] * 20, messages.make_address_query("a.own.example").message) == 0
            )
            await eventually_async(lambda: other.asked.total() >= 5)

    asyncio.run(asyncio.wait_for(scenario(), 120))
    assert other.asked.total() == 5
