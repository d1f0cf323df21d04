"""Gets the answer to one query from a list of name servers. Messages pass unchanged, and nothing is cached.

The C libraries differ, and a task must get what the better of them would get on the host. glibc keeps the order,
because a later server may not know the company's names; musl asks all at once, and so never waits for one that is down.
Here the next server is asked as soon as one has failed or is late, and a denial counts only once the servers before it
have had their time.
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
"""After this time the next server is asked too."""
DENIAL_SECONDS = 4.5
"""How long a denial waits for earlier servers. Clients give up after five seconds."""
LONGEST_SECONDS = 15.0
_PROBE_SECONDS = 1.0
_PROBES_UNTIL_SILENT = 2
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
    def __init__(self, address: str, port: int) -> None:
        self._address, self._port = address, port
        self._family = socket.AF_INET6 if ":" in address else socket.AF_INET
        self._probing: asyncio.Task[None] | None = None
        self.is_silent = False
        """It answers nothing at all, as opposed to being slow for some names."""

    async def ask(self, query: DnsQuery, transport: DnsTransport) -> bytes:
        """Waits without a limit. A server that cannot be reached counts as one that answers SERVFAIL."""
        try:
            return await (self._ask_by_udp(query) if transport is DnsTransport.UDP else self._ask_by_tcp(query))
        except (OSError, EOFError):
            return query.error(ResponseCode.SERVFAIL)

    def suspect(self) -> None:
        """Find out whether it is silent, and if so, when it returns."""
        if self._probing is None or self._probing.done():
            self._probing = keep_running(self._probe)

    def forget(self) -> None:
        if self._probing:
            self._probing.cancel()

    async def _probe(self) -> None:
        unanswered = 0
        while not await self._answers_probe():
            unanswered += 1
            if unanswered == _PROBES_UNTIL_SILENT:
                log.warning("the name server %s is silent, and is asked last", self._address)
                self.is_silent = True
        if self.is_silent:
            log.info("the name server %s is no longer silent", self._address)
        self.is_silent = False

    async def _answers_probe(self) -> bool:
        """Every server can answer for `localhost`, or refuse it, without asking another."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_PROBE_SECONDS):
                await self.ask(messages.address_query("localhost"), DnsTransport.UDP)
                return True
        return False

    async def _ask_by_udp(self, query: DnsQuery) -> bytes:
        """Each query has a socket of its own, so a forged reply has to guess a random port."""
        loop = asyncio.get_running_loop()
        with socket.socket(self._family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as connection:
            await loop.sock_connect(connection, (self._address, self._port))
            connection.send(query.message)
            while not query.is_answered_by(reply := await loop.sock_recv(connection, messages.LONGEST)):
                await asyncio.sleep(0)  # a flood of other packets must not keep the loop to itself
            return reply

    async def _ask_by_tcp(self, query: DnsQuery) -> bytes:
        reader, writer = await asyncio.open_connection(self._address, self._port)
        with contextlib.closing(writer):
            write_message(writer, query.message)
            reply = await read_message(reader)
        return reply if query.is_answered_by(reply) else query.error(ResponseCode.SERVFAIL)


async def read_message(reader: asyncio.StreamReader) -> bytes:
    """Raises EOFError and OSError."""
    length = int.from_bytes(await reader.readexactly(2))
    return await reader.readexactly(length)


def write_message(writer: asyncio.StreamWriter, message: bytes) -> None:
    writer.write(len(message).to_bytes(2) + message)


async def resolve(query: DnsQuery, transport: DnsTransport, servers: Sequence[NameServer]) -> bytes:
    lookup = _Lookup(query, transport, servers)
    try:
        async with asyncio.timeout(LONGEST_SECONDS):
            return await lookup.best_reply()
    except TimeoutError:
        return query.error(ResponseCode.SERVFAIL)
    finally:
        lookup.cancel()


class _Lookup:
    def __init__(self, query: DnsQuery, transport: DnsTransport, servers: Sequence[NameServer]) -> None:
        self._query, self._transport = query, transport
        self._servers = sorted(servers, key=lambda server: server.is_silent)
        self._attempts: dict[NameServer, asyncio.Task[bytes]] = {}
        self._started = time.monotonic()

    async def best_reply(self) -> bytes:
        while (reply := self._decision()) is None:
            has_denial = any(kind is _ReplyKind.DENIAL for kind, _ in self._replies())
            if len(self._attempts) < len(self._servers) and not has_denial:
                server = self._servers[len(self._attempts)]
                self._attempts[server] = asyncio.create_task(server.ask(self._query, self._transport))
            await self._wait()
        return reply

    def cancel(self) -> None:
        for attempt in self._attempts.values():
            attempt.cancel()

    async def _wait(self) -> None:
        """Until the next reply, or until it is late."""
        pending = {attempt: server for server, attempt in self._attempts.items() if not attempt.done()}
        replied, _ = await asyncio.wait(pending, timeout=LATE_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        if not replied and len(self._servers) > 1:
            for server in pending.values():
                server.suspect()

    def _replies(self) -> list[tuple[_ReplyKind, bytes]]:
        replies = [attempt.result() for attempt in self._attempts.values() if attempt.done()]
        return [(_kind_of(reply, self._query), reply) for reply in replies]

    def _decision(self) -> bytes | None:
        """None while a better reply may come."""
        replies = self._replies()
        for kind, reply in replies:
            if kind is _ReplyKind.ANSWER:
                return reply
        for kind, reply in replies:
            if kind is _ReplyKind.DENIAL and not self._awaits_earlier_server():
                return reply
        have_all_failed = len(replies) == len(self._servers)
        return replies[0][1] if have_all_failed else None

    def _awaits_earlier_server(self) -> bool:
        """Whether a server before the first that denied may still answer in time."""
        if time.monotonic() - self._started >= DENIAL_SECONDS:
            return False
        for server, attempt in self._attempts.items():
            if not attempt.done():
                if not server.is_silent:
                    return True
            elif _kind_of(attempt.result(), self._query) is _ReplyKind.DENIAL:
                break
        return False


def _kind_of(reply: bytes, query: DnsQuery) -> _ReplyKind:
    header = messages.header_of(reply)
    if header.code in _FAILURE_CODES or header.is_referral:
        return _ReplyKind.FAILURE
    if header.code == ResponseCode.NXDOMAIN:
        return _ReplyKind.DENIAL
    # Most names have no IPv6 address, and clients wait for that reply although they have the other.
    if header.answers or header.is_truncated or query.type == messages.TYPE_AAAA:
        return _ReplyKind.ANSWER
    return _ReplyKind.DENIAL
