"""The process at the resolver's address. It passes queries for our zones to unbound, and others to the host's servers.

It is a process of its own so that it needs no privileges, is not delayed by the controller's work, and outlasts the
controller: during a restart, programs that have not read resolv.conf again still resolve other names. It gets its
sockets from the controller, and its rules as lines of JSON on standard input.

Neither of the usual programs can do this job: dnsmasq waits for a failing server or loses the answers behind it, and
unbound asks again for each link of a chain and discards late answers.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
import os
import pwd
import socket
import sys
from collections.abc import Callable, Sequence
from typing import cast

import msgspec

from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.names import messages
from mesosctl.runtime.names.messages import DnsQuery, ResponseCode
from mesosctl.runtime.names.name_servers import DnsTransport, NameServer, read_message, resolve, write_message

MOST_QUERIES = 2000
"""Open at once for one list of servers, so that silent ones cannot crowd out our own names. More are dropped."""
MOST_CONNECTIONS = 200
_USER = "unbound"
_IDLE_SECONDS = 20
_LINGER_SECONDS = 60


class ForwardingRules(msgspec.Struct, frozen=True, kw_only=True):
    zones: tuple[str, ...]
    authority: str
    """The address of the server that has those zones."""
    port: int
    """Of all servers."""
    clients: dict[str, tuple[str, ...]]
    """The networks that may ask, each with the servers for its other names."""


class ForwarderProcess:
    """The controller's side."""

    def __init__(self, address: str, port: int) -> None:
        self._address = (address, port)
        self._process: asyncio.subprocess.Process | None = None
        self._rules: ForwardingRules | None = None

    @property
    def has_exited(self) -> bool:
        return self._process is not None and self._process.returncode is not None

    async def serve(self, rules: ForwardingRules) -> None:
        """Start it, or bring it up to date. Raises OSError."""
        self._process = self._process or await self._start()
        if rules != self._rules and self._process.stdin:
            self._process.stdin.write(msgspec.json.encode(rules) + b"\n")
            self._rules = rules

    async def _start(self) -> asyncio.subprocess.Process:
        with socket.socket(type=socket.SOCK_DGRAM) as datagrams, socket.socket() as listener:
            try:
                for endpoint in (listener, datagrams):
                    # A predecessor may still have the UDP port. The kernel prefers the socket that was bound last.
                    endpoint.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    await self._bind(endpoint)
            except OSError as error:
                raise OSError(f"cannot listen at port {self._address[1]} of {self._address[0]}: {error}") from None
            listener.listen(MOST_CONNECTIONS)
            descriptors = (datagrams.fileno(), listener.fileno())
            command = (sys.executable, "-I", "-m", __name__, *map(str, descriptors))
            return await asyncio.create_subprocess_exec(*command, stdin=asyncio.subprocess.PIPE, pass_fds=descriptors)

    async def _bind(self, endpoint: socket.socket) -> None:
        """A predecessor needs a moment to give up the TCP port."""
        for _ in range(20):
            with contextlib.suppress(OSError):
                return endpoint.bind(self._address)
            await asyncio.sleep(0.1)
        return endpoint.bind(self._address)


class _ServerList:
    """Servers, and the lookups that wait for them."""

    def __init__(self, addresses: Sequence[str], port: int) -> None:
        self.servers = [NameServer(address, port) for address in dict.fromkeys(addresses)]
        self.lookups: set[asyncio.Task[None]] = set()


class DnsForwarder(asyncio.DatagramProtocol):
    def __init__(self, rules: ForwardingRules) -> None:
        self._lists: dict[tuple[str, ...], _ServerList] = {}
        self._connections = 0
        self.follow(rules)

    def follow(self, rules: ForwardingRules) -> None:
        """What is known of a list of servers stays while the list does."""
        needed = {(rules.authority,), *rules.clients.values()}
        for addresses in self._lists.keys() - needed:
            for server in self._lists.pop(addresses).servers:
                server.forget()
        for addresses in needed - self._lists.keys():
            self._lists[addresses] = _ServerList(addresses, rules.port)
        self._zones, self._authority = rules.zones, self._lists[(rules.authority,)]
        self._clients = [(ipaddress.IPv4Network(net), self._lists[servers]) for net, servers in rules.clients.items()]

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._datagrams = cast("asyncio.DatagramTransport", transport)

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        self._take(data, DnsTransport.UDP, addr[0], lambda reply: self._datagrams.sendto(reply, addr))

    async def serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = writer.get_extra_info("peername")
        if self._connections >= MOST_CONNECTIONS or not peer or not self._servers_of(peer[0]):
            writer.close()
            return

        def send(reply: bytes) -> None:
            if not writer.is_closing():
                write_message(writer, reply)

        self._connections += 1
        try:
            with contextlib.suppress(OSError, EOFError):
                while True:
                    async with asyncio.timeout(_IDLE_SECONDS):
                        await writer.drain()  # a client that does not read gets no more
                        self._take(await read_message(reader), DnsTransport.TCP, peer[0], send)
        finally:
            self._connections -= 1
            writer.transport.abort()

    def _take(self, message: bytes, transport: DnsTransport, client: str, send: Callable[[bytes], None]) -> None:
        try:
            query = messages.read_query(message)
        except ValueError:
            return
        destination = self._destination(query, client)
        if destination is None:
            send(query.error(ResponseCode.REFUSED))
            return

        async def answer() -> None:
            send(await resolve(query, transport, destination.servers))

        if len(destination.lookups) < MOST_QUERIES:
            lookup = start_one_off(answer())
            destination.lookups.add(lookup)
            lookup.add_done_callback(destination.lookups.discard)

    def _destination(self, query: DnsQuery, client: str) -> _ServerList | None:
        servers = self._servers_of(client)
        return self._authority if servers and any(map(query.is_in, self._zones)) else servers

    def _servers_of(self, client: str) -> _ServerList | None:
        """None if the client may not ask."""
        address = ipaddress.IPv4Address(client)
        return next((servers for network, servers in self._clients if address in network), None)


async def _serve(datagrams: socket.socket, listener: socket.socket) -> None:
    loop, controller = asyncio.get_running_loop(), asyncio.StreamReader(limit=2**20)
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(controller), sys.stdin)
    all_rules = (msgspec.json.decode(line, type=ForwardingRules) async for line in controller)
    if (first := await anext(all_rules, None)) is None:
        return
    forwarder = DnsForwarder(first)
    await loop.create_datagram_endpoint(lambda: forwarder, sock=datagrams)
    server = await asyncio.start_server(forwarder.serve_connection, sock=listener)
    async for rules in all_rules:
        forwarder.follow(rules)
    server.close()  # the controller has ended, and its successor needs the port
    for _ in range(_LINGER_SECONDS):
        await asyncio.sleep(1)
        if not _is_free(datagrams.getsockname()):
            break
    await asyncio.sleep(1)  # for the lookups that are under way


def _is_free(address: tuple[str, int]) -> bool:
    """False once a successor listens there, or the host has lost the address."""
    with socket.socket() as trial, contextlib.suppress(OSError):
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        trial.bind(address)
        return True
    return False


def _drop_privileges() -> None:
    account = pwd.getpwnam(_USER)
    os.setgroups([])
    os.setgid(account.pw_gid)
    os.setuid(account.pw_uid)


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    _drop_privileges()
    asyncio.run(_serve(*(socket.socket(fileno=int(descriptor)) for descriptor in sys.argv[1:])))
