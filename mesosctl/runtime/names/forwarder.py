"""The DNS forwarder of mesos-names, the service for the cluster's DNS names. Mesos tasks use it as their name server.

The forwarder passes queries for the cluster's zones to the DNS server unbound, and all other queries to the host's DNS
servers. It is a process of its own, which reads its rules from a file. systemd holds its sockets, so queries wait
while it restarts.

Why not let dnsmasq or unbound forward the queries? Neither copes well with a failing or slow server. With dnsmasq, a
client either has to wait for the failing server, or does not get the answer of a working server that is listed after
it. unbound sends a new query for each link of a CNAME chain, and discards late answers.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import logging
import os
import pwd
import signal
import socket
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

import msgspec

from mesosctl.runtime.atomic_files import write_atomically
from mesosctl.runtime.background import start_one_off
from mesosctl.runtime.balancing.programs import ProgramSpec, Supervisor, notify_systemd, read_command
from mesosctl.runtime.names import messages
from mesosctl.runtime.names.messages import ResponseCode
from mesosctl.runtime.names.name_servers import (
    DnsTransport,
    LocalAuthority,
    NameServer,
    read_message,
    resolve,
    write_message,
)
from mesosctl.runtime.names.settings import NamesSettings

MAX_QUERIES = 2000
"""The limit of concurrent queries to one list of servers. Further queries are dropped.

Each list has its own limit. So queries that wait for unresponsive outside servers cannot crowd out the queries for the
cluster's names.
"""
MAX_CONNECTIONS = 200
_USER = "unbound"
"""The unprivileged user that the forwarder runs as."""
_IDLE_SECONDS = 20
_WATCHDOG_SECONDS = 5
_DRAIN_SECONDS = 2
"""How long a stopping forwarder waits for its open lookups. New queries wait meanwhile."""


class ForwardingRules(msgspec.Struct, frozen=True, kw_only=True):
    """Which clients may query the forwarder, and where their queries go."""

    zones: tuple[str, ...]
    """The cluster's own DNS zones, such as `mesos`."""
    authority: str
    """The address of unbound, the authoritative server for `zones`."""
    port: int
    """The port of all the servers that queries are forwarded to."""
    clients: dict[str, tuple[str, ...]]
    """The networks that may send queries, each with the DNS servers to use for names outside of `zones`."""


class ForwarderProcess:
    """The controller's handle on the forwarder process."""

    def __init__(self, settings: NamesSettings, supervisor: Supervisor) -> None:
        self._file = Path(settings.run_dir, "forwarder.json")
        self._command = (sys.executable, "-I", "-m", __name__, str(self._file))
        address = (settings.address, settings.port)
        self._program = supervisor.add(
            ProgramSpec("resolver", self._command, listen_at=address, watchdog_seconds=_WATCHDOG_SECONDS)
        )
        self._rules: ForwardingRules | None = None

    async def serve(self, rules: ForwardingRules) -> None:
        """Write the rules if they have changed, and start this release's forwarder unless it runs. Raises OSError."""
        if rules != self._rules:
            write_atomically(self._file, msgspec.json.encode(rules), sync=False)
            self._rules = rules

        program = self._program
        is_first_call = program.pid is None
        if not await program.attach():
            if is_first_call:
                await program.kill_orphans()
            await program.start()
        elif is_first_call and program.pid and read_command(program.pid)[: len(self._command)] != self._command:
            # The running forwarder belongs to another release, whose files will be deleted.
            await program.start()

    async def stop(self) -> None:
        await self._program.stop()


class _RulesFile:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._identity = (0, 0)
        self._rules = msgspec.json.decode(path.read_bytes(), type=ForwardingRules)

    def read(self) -> ForwardingRules:
        """Return the latest valid rules. They are the same object until the file changes."""
        with contextlib.suppress(OSError, msgspec.MsgspecError):
            status = self._path.stat()
            if (identity := (status.st_ino, status.st_mtime_ns)) != self._identity:
                self._rules = msgspec.json.decode(self._path.read_bytes(), type=ForwardingRules)
                self._identity = identity
        return self._rules


class _ServerList:
    """A list of upstream DNS servers, and the lookups that are in progress on them."""

    def __init__(self, servers: Iterable[NameServer]) -> None:
        self.servers = list(servers)
        self.lookups: set[asyncio.Task[None]] = set()


class DnsForwarder:
    """Receives DNS queries over UDP and TCP, and forwards each according to the rules."""

    def __init__(self, read_rules: Callable[[], ForwardingRules]) -> None:
        self._read_rules = read_rules
        self._lists: dict[tuple[str, ...], _ServerList] = {}
        self._connections = 0
        self._apply_rules(read_rules())

    @property
    def is_idle(self) -> bool:
        return not any(servers.lookups for servers in (self._authority, *self._lists.values()))

    def _apply_rules(self, rules: ForwardingRules) -> None:
        """Switch to new rules. Server lists that are still needed keep their state, such as which servers are down."""
        needed = set(rules.clients.values())
        for addresses in self._lists.keys() - needed:
            for server in self._lists.pop(addresses).servers:
                server.stop_probing()
        for addresses in needed - self._lists.keys():
            self._lists[addresses] = _ServerList(
                NameServer(address, rules.port) for address in dict.fromkeys(addresses)
            )

        self._rules = rules
        self._authority = _ServerList([LocalAuthority(rules.authority, rules.port)])
        self._clients = [(ipaddress.IPv4Network(net), self._lists[servers]) for net, servers in rules.clients.items()]

    def receive_datagram(self, datagrams: socket.socket) -> None:
        """Start to answer the next query on a non-blocking UDP socket."""
        try:
            message, client = datagrams.recvfrom(messages.MAX_MESSAGE_BYTES)
        except OSError:
            return

        def send(reply: bytes) -> None:
            with contextlib.suppress(OSError):
                datagrams.sendto(reply, client)

        self._handle_query(message, DnsTransport.UDP, client[0], send)

    async def serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the queries on one TCP connection, until the client closes it or is idle for too long."""
        peer = writer.get_extra_info("peername")
        if self._connections >= MAX_CONNECTIONS or not peer or not self._find_client_servers(peer[0]):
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
                        # Accept no further queries from a client that does not read its replies.
                        await writer.drain()
                        self._handle_query(await read_message(reader), DnsTransport.TCP, peer[0], send)
        finally:
            self._connections -= 1
            writer.transport.abort()

    def _handle_query(
        self, message: bytes, transport: DnsTransport, client: str, send: Callable[[bytes], None]
    ) -> None:
        """Start to resolve one query, and pass the reply to `send`.

        A client that is not allowed gets REFUSED. A query is dropped if it is malformed, or if `MAX_QUERIES` are
        already in progress on its servers.
        """
        try:
            query = messages.read_query(message)
        except ValueError:
            return

        client_servers = self._find_client_servers(client)
        if client_servers is None:
            send(query.make_error_response(ResponseCode.REFUSED))
            return

        is_cluster_name = any(map(query.is_in, self._rules.zones))
        destination = self._authority if is_cluster_name else client_servers

        async def answer() -> None:
            send(await resolve(query, transport, destination.servers))

        if len(destination.lookups) < MAX_QUERIES:
            lookup = start_one_off(answer())
            destination.lookups.add(lookup)
            lookup.add_done_callback(destination.lookups.discard)

    def _find_client_servers(self, client: str) -> _ServerList | None:
        """Return the servers that resolve external names for a client, or None if the client is not allowed."""
        if (rules := self._read_rules()) is not self._rules:
            self._apply_rules(rules)
        address = ipaddress.IPv4Address(client)
        return next((servers for network, servers in self._clients if address in network), None)


async def _serve(rules: _RulesFile, datagrams: socket.socket, listener: socket.socket) -> None:
    """Run the forwarder until SIGTERM or SIGINT, and then finish the open lookups."""
    loop, stopping = asyncio.get_running_loop(), asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopping.set)

    forwarder = DnsForwarder(rules.read)
    datagrams.setblocking(False)
    loop.add_reader(datagrams, forwarder.receive_datagram, datagrams)
    await asyncio.start_server(forwarder.serve_connection, sock=listener, backlog=MAX_CONNECTIONS)
    while not stopping.is_set():
        notify_systemd(os.environ.get("NOTIFY_SOCKET", ""), b"READY=1\nWATCHDOG=1")
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(stopping.wait(), 1)

    # New queries stay in the sockets for the next forwarder.
    loop.remove_reader(datagrams)
    loop.remove_reader(listener)
    deadline = loop.time() + _DRAIN_SECONDS
    await asyncio.sleep(0.1)  # a client that has just connected has yet to send its query
    while not forwarder.is_idle and loop.time() < deadline:
        await asyncio.sleep(0.02)


def _drop_privileges() -> None:
    account = pwd.getpwnam(_USER)
    os.setgroups([])
    os.setgid(account.pw_gid)
    os.setuid(account.pw_uid)


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    rules_file = _RulesFile(Path(sys.argv[1]))
    _drop_privileges()
    datagram_socket, listening_socket = (socket.socket(fileno=int(descriptor)) for descriptor in sys.argv[2:])
    asyncio.run(_serve(rules_file, datagram_socket, listening_socket))
