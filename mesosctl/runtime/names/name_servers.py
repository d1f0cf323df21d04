"""Resolves one DNS query through a list of upstream name servers, for the DNS forwarder of mesos-names.

Messages are passed on unchanged, and nothing is cached. For a Mesos task, lookups through the forwarder must work as
well as direct lookups, whether the task uses glibc or musl. glibc asks the servers in order, which matters because a
later server may not know a company's internal names. musl asks all servers at once, so it never waits for a server that
is down.

This module combines the two methods. The next server is asked as soon as the previous server has failed or is late. A
positive answer is returned at once. A *denial* ("no such name or record") is returned only after the servers earlier in
the list have had time to answer. A server that answers nothing at all is called *silent*, and is asked last.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
import time
from collections.abc import Sequence
from enum import Enum, auto

from mesosctl.runtime.background import keep_running
from mesosctl.runtime.names import messages
from mesosctl.runtime.names.messages import DnsQuery, ResponseCode

log = logging.getLogger(__name__)

LATE_SECONDS = 0.5
"""If no reply has come after this time, the next server is asked as well."""
DENIAL_SECONDS = 4.5
"""How long a denial is held back to wait for earlier servers. Clients give up after five seconds."""
LOOKUP_TIMEOUT_SECONDS = 15.0
_PROBE_SECONDS = 1.0
_PROBES_UNTIL_SILENT = 2
_RESTART_POLL_SECONDS = 0.1
_FAILURE_CODES = (ResponseCode.SERVFAIL, ResponseCode.NOTIMP, ResponseCode.REFUSED)


class DnsTransport(Enum):
    UDP = auto()
    TCP = auto()


class _ReplyKind(Enum):
    ANSWER = auto()
    DENIAL = auto()
    """The server says that there is no such name or record."""
    FAILURE = auto()


class NameServer:
    """One upstream DNS server, and whether it is currently responding."""

    def __init__(self, address: str, port: int) -> None:
        self._address, self._port = address, port
        self._family = socket.AF_INET6 if ":" in address else socket.AF_INET
        self._probing: asyncio.Task[None] | None = None
        self.is_silent = False
        """Whether the server answers nothing at all, as opposed to being slow for some names."""

    async def ask(self, query: DnsQuery, transport: DnsTransport) -> bytes:
        """Send a query and return the reply, without a timeout. If the server is unreachable, return SERVFAIL."""
        try:
            return await (self._ask_by_udp(query) if transport is DnsTransport.UDP else self._ask_by_tcp(query))
        except (OSError, EOFError):
            return query.make_error_response(ResponseCode.SERVFAIL)

    def start_probing(self) -> None:
        """Start to send test queries ("probes") to the server in the background. Call this if a reply is late."""
        if self._probing is None or self._probing.done():
            self._probing = keep_running(self._probe)

    def stop_probing(self) -> None:
        if self._probing:
            self._probing.cancel()

    async def _probe(self) -> None:
        """Send test queries until the server answers. Mark the server silent once several queries have gone
        unanswered.
        """
        unanswered = 0
        while not await self.answers_probe():
            unanswered += 1
            if unanswered == _PROBES_UNTIL_SILENT:
                log.warning("the name server %s is silent, and is asked last", self._address)
                self.is_silent = True
        if self.is_silent:
            log.info("the name server %s is no longer silent", self._address)
        self.is_silent = False

    async def answers_probe(self) -> bool:
        """Return whether the server replies in time to a query for `localhost`.

        Every server can answer or refuse that query by itself, so the reply does not depend on other servers.
        """
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_PROBE_SECONDS):
                await self.ask(messages.make_address_query("localhost"), DnsTransport.UDP)
                return True
        return False

    async def _ask_by_udp(self, query: DnsQuery) -> bytes:
        """Send a query over UDP. Each query gets its own socket, so that a forged reply must guess a random port."""
        loop = asyncio.get_running_loop()
        with socket.socket(self._family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as connection:
            await loop.sock_connect(connection, (self._address, self._port))
            connection.send(query.message)
            while not query.is_answered_by(reply := await loop.sock_recv(connection, messages.MAX_MESSAGE_BYTES)):
                # Yield to the event loop, so that a flood of unrelated packets cannot block it.
                await asyncio.sleep(0)
            return reply

    async def _ask_by_tcp(self, query: DnsQuery) -> bytes:
        reader, writer = await asyncio.open_connection(self._address, self._port)
        with contextlib.closing(writer):
            write_message(writer, query.message)
            reply = await read_message(reader)
        return reply if query.is_answered_by(reply) else query.make_error_response(ResponseCode.SERVFAIL)


class LocalAuthority(NameServer):
    """This host's server for the cluster's names. No other server knows them, so queries wait while it restarts."""

    async def ask(self, query: DnsQuery, transport: DnsTransport) -> bytes:
        """Repeat a query until it is answered, and return the reply."""
        send = self._ask_by_udp if transport is DnsTransport.UDP else self._ask_by_tcp
        seconds = _PROBE_SECONDS
        while True:
            try:
                async with asyncio.timeout(seconds):
                    return await send(query)
            except TimeoutError:
                # A killed server loses its queue. But this one may only be slow, so give it longer each time.
                seconds += LATE_SECONDS
            except (OSError, EOFError):
                await asyncio.sleep(_RESTART_POLL_SECONDS)


async def read_message(reader: asyncio.StreamReader) -> bytes:
    """Read one length-prefixed DNS message from a TCP stream. Raises EOFError and OSError."""
    length = int.from_bytes(await reader.readexactly(2))
    return await reader.readexactly(length)


def write_message(writer: asyncio.StreamWriter, message: bytes) -> None:
    writer.write(len(message).to_bytes(2) + message)


async def resolve(query: DnsQuery, transport: DnsTransport, servers: Sequence[NameServer]) -> bytes:
    """Return the best reply of `servers` to a query, or SERVFAIL if none arrives in time."""
    lookup = _Lookup(query, transport, servers)
    try:
        async with asyncio.timeout(LOOKUP_TIMEOUT_SECONDS):
            return await lookup.wait_for_best_reply()
    except TimeoutError:
        return query.make_error_response(ResponseCode.SERVFAIL)
    finally:
        lookup.cancel()


class _Lookup:
    """The state of one query while it is sent to one server after another. Silent servers are asked last."""

    def __init__(self, query: DnsQuery, transport: DnsTransport, servers: Sequence[NameServer]) -> None:
        self._query, self._transport = query, transport
        self._servers = sorted(servers, key=lambda server: server.is_silent)
        self._attempts: dict[NameServer, asyncio.Task[bytes]] = {}
        self._started = time.monotonic()

    async def wait_for_best_reply(self) -> bytes:
        """Ask one server after another until a reply can be returned. After a denial, no further server is asked."""
        while (reply := self._choose_reply()) is None:
            has_denial = any(kind is _ReplyKind.DENIAL for kind, _ in self._collect_replies())
            if len(self._attempts) < len(self._servers) and not has_denial:
                server = self._servers[len(self._attempts)]
                self._attempts[server] = asyncio.create_task(server.ask(self._query, self._transport))
            await self._wait_for_reply()
        return reply

    def cancel(self) -> None:
        for attempt in self._attempts.values():
            attempt.cancel()

    async def _wait_for_reply(self) -> None:
        """Wait for the next reply, at most `LATE_SECONDS`. If none comes, start probing the servers that are late."""
        pending = {attempt: server for server, attempt in self._attempts.items() if not attempt.done()}
        replied, _ = await asyncio.wait(pending, timeout=LATE_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        if not replied and len(self._servers) > 1:
            for server in pending.values():
                server.start_probing()

    def _collect_replies(self) -> list[tuple[_ReplyKind, bytes]]:
        replies = [attempt.result() for attempt in self._attempts.values() if attempt.done()]
        return [(_classify_reply(reply, self._query), reply) for reply in replies]

    def _choose_reply(self) -> bytes | None:
        """Return the reply for the client, or None while a better one may still come.

        An answer is best, then a denial. A failure is returned only when all servers have failed.
        """
        replies = self._collect_replies()
        for kind, reply in replies:
            if kind is _ReplyKind.ANSWER:
                return reply
        for kind, reply in replies:
            if kind is _ReplyKind.DENIAL and not self._awaits_earlier_server():
                return reply
        # There is no answer and no denial to return. So if every server has replied, all replies are failures.
        have_all_failed = len(replies) == len(self._servers)
        if not have_all_failed:
            return None
        _, first_failure = replies[0]
        return first_failure

    def _awaits_earlier_server(self) -> bool:
        """Return whether to hold a denial back, because a server that was asked earlier may still answer in time."""
        if time.monotonic() - self._started >= DENIAL_SECONDS:
            return False
        # Go through the servers in the order in which they were asked, up to the first denial. Wait if any of them has
        # not replied yet, unless that server is silent.
        for server, attempt in self._attempts.items():
            if not attempt.done():
                if not server.is_silent:
                    return True
            elif _classify_reply(attempt.result(), self._query) is _ReplyKind.DENIAL:
                break
        return False


def _classify_reply(reply: bytes, query: DnsQuery) -> _ReplyKind:
    header = messages.parse_header(reply)
    if header.code in _FAILURE_CODES or header.is_referral:
        return _ReplyKind.FAILURE
    if header.code == ResponseCode.NXDOMAIN:
        return _ReplyKind.DENIAL
    # An empty reply for AAAA counts as an answer instead of a denial, so that it is not held back. Most names have no
    # IPv6 address, and clients wait for the AAAA reply even when they already have the IPv4 address.
    if header.answers or header.is_truncated or query.type == messages.TYPE_AAAA:
        return _ReplyKind.ANSWER
    return _ReplyKind.DENIAL
