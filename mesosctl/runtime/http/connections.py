"""Limits the connections of a server that have not logged in: how long they stay, how many there are, and whose.

A connection is anonymous from its first packet until a request on it has passed authentication, or, on a server that
needs no login, until its first request is complete. Room is made by closing the oldest anonymous connections and never
by refusing a new one, so those that only hold a place cannot keep out a client that logs in at once.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from aiohttp import web
from aiohttp.typedefs import Handler

from mesosctl.runtime.flags.base import Flags
from mesosctl.runtime.http.local_peers import Endpoint, local_peer
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import Refusal

log = logging.getLogger(__name__)

SWEEP_SECONDS = 1.0
GRACE_SECONDS = 5.0
"""Time to log in, even if there are too many: all agents connect to a new leader at once."""
_EVICTED_AT_ONCE = 64
_REPORT_SECONDS = 60.0
_TRUST: web.RequestKey[Callable[[], None]] = web.RequestKey("trust")


@dataclass(frozen=True)
class ConnectionLimits:
    seconds: float = 30.0
    total: int = 2048
    per_address: int = 256
    owner_only: bool = False

    @classmethod
    def of(cls, flags: Flags) -> ConnectionLimits:
        return cls(
            flags.first_request_timeout or cls.seconds,
            flags.max_anonymous_connections or cls.total,
            flags.max_anonymous_connections_per_address or cls.per_address,
            bool(flags.owner_only),
        )


@dataclass(eq=False)
class _Anonymous:
    socket: socket.socket
    address: str
    is_local: bool
    opened: float
    deadline: float
    request: web.Request | None = None
    """One that is being handled."""

    @property
    def awaits_answer(self) -> bool:
        """Whether the client has sent its whole request, or begun a stream."""
        request = self.request
        return request is not None and (request.content.is_eof() or request.content_type == MediaType.RECORDIO)


def trust(request: web.Request) -> None:
    """Lift the limits from the connection of a request that has passed authentication."""
    if lift := request.get(_TRUST):
        lift()


class Connections:
    """The anonymous connections of a server, on all its ports."""

    def __init__(
        self, limits: ConnectionLimits | None = None, *, needs_login: bool = False, checks_executors: bool = False
    ) -> None:
        """`checks_executors`: executors prove who they are, so with `owner_only` they may run as any user."""
        self.limits = limits or ConnectionLimits()
        self._needs_login = needs_login
        self._checks_executors = checks_executors
        self._anonymous: dict[int, _Anonymous] = {}
        """By file descriptor, the oldest first."""
        self._of_other_users: set[int] = set()
        self._sweeping: asyncio.TimerHandle | None = None
        self._reported = -_REPORT_SECONDS

    def install(self, app: web.Application) -> None:
        """Follow the requests of an application, before it is set up."""

        @web.middleware
        async def follow(request: web.Request, handler: Handler) -> web.StreamResponse:
            if connection := self._anonymous.get(_descriptor(request.transport)):
                connection.request = request
                # Not a closure over the request: that cycle would keep the 256 kB buffer of a closed TLS connection
                # until the next garbage collection, which is rare on a master.
                transport = request.transport
                request[_TRUST] = lambda: self.trust(transport)
            return await handler(request)

        async def answered(request: web.Request, response: web.StreamResponse) -> None:
            if not self._needs_login:
                self.trust(request.transport)
            elif connection := self._anonymous.get(_descriptor(request.transport)):
                connection.request, connection.deadline = None, time.monotonic() + self.limits.seconds

        @web.middleware
        async def refuse_other_users(request: web.Request, handler: Handler) -> web.StreamResponse:
            resource = request.match_info.route.resource
            is_executor = resource is not None and resource.canonical.endswith("/api/v1/executor")
            if not self.admits(request.transport, is_executor=is_executor):
                raise Refusal(403, "403 Forbidden. This server answers only the user who started it, and root.")
            return await handler(request)

        app.middlewares.insert(0, follow)
        app.on_response_prepare.append(answered)
        if self.limits.owner_only:
            app.middlewares.append(refuse_other_users)

    def add(self, connection: socket.socket, peer: Endpoint) -> None:
        """Count a connection that was just accepted."""
        now, descriptor, own = time.monotonic(), connection.fileno(), connection.getsockname()[:2]
        self._anonymous.pop(descriptor, None)  # a closed one that had this number
        is_local = peer[0] in (own[0], "127.0.0.1")  # the source of connections to any loopback address
        self._anonymous[descriptor] = _Anonymous(connection, peer[0], is_local, now, now + self.limits.seconds)
        if self.limits.owner_only:
            self._of_other_users.add(descriptor)
            if (other_end := local_peer(peer, own)) and other_end.uid in (0, os.geteuid()):
                self._of_other_users.remove(descriptor)
        if self._sweeping is None:
            self._sweeping = asyncio.get_running_loop().call_later(SWEEP_SECONDS, self._sweep)

    def admits(self, transport: asyncio.BaseTransport | None, *, is_executor: bool) -> bool:
        """Check whether `owner_only` lets the client of a connection in."""
        if not self.limits.owner_only or (is_executor and self._checks_executors):
            return True
        descriptor = _descriptor(transport)
        return descriptor >= 0 and descriptor not in self._of_other_users

    def trust(self, transport: asyncio.BaseTransport | None) -> None:
        self._anonymous.pop(_descriptor(transport), None)

    def make_room(self) -> bool:
        """Make room for one more connection. False: all present ones deserve their place a little longer."""
        if len(self._anonymous) < self.limits.total:
            return True
        by_address = self._by_address()
        if len(self._anonymous) < self.limits.total:
            return True
        crowd = max(by_address.values(), key=len)
        if len(crowd) > self.limits.per_address:
            self._evict(crowd[: -self.limits.per_address][:_EVICTED_AT_ONCE])
        else:
            self._evict(_past_grace([*self._anonymous.values()][:_EVICTED_AT_ONCE]))
        return len(self._anonymous) < self.limits.total

    def _sweep(self) -> None:
        # The next sweep is scheduled first, so that a failure does not end the series.
        loop = asyncio.get_running_loop()
        self._sweeping = loop.call_later(SWEEP_SECONDS, self._sweep) if self._anonymous else None

        now = time.monotonic()
        for connections in self._by_address().values():
            if not connections[0].is_local:  # all executors of an agent have its address
                self._evict(_past_grace(connections[: -self.limits.per_address]))
        for connection in [*self._anonymous.values()]:
            if now >= connection.deadline and not connection.awaits_answer:
                self._close(connection)

    def _by_address(self) -> dict[str, list[_Anonymous]]:
        """Forget the connections that no longer count, and return the others, the oldest first."""
        by_address: dict[str, list[_Anonymous]] = {}
        for descriptor, connection in [*self._anonymous.items()]:
            if connection.socket.fileno() < 0 or (not self._needs_login and connection.awaits_answer):
                del self._anonymous[descriptor]
            else:
                by_address.setdefault(connection.address, []).append(connection)
        return by_address

    def _evict(self, connections: list[_Anonymous]) -> None:
        if connections and time.monotonic() - self._reported >= _REPORT_SECONDS:
            self._reported = time.monotonic()
            log.warning("Too many connections have not logged in. Closing the oldest, of %s", connections[0].address)
        for connection in connections:
            self._close(connection)

    def _close(self, connection: _Anonymous) -> None:
        del self._anonymous[connection.socket.fileno()]
        with suppress(OSError):
            connection.socket.shutdown(socket.SHUT_RDWR)  # whoever reads from it then closes it


def _past_grace(connections: list[_Anonymous]) -> list[_Anonymous]:
    return [connection for connection in connections if time.monotonic() - connection.opened >= GRACE_SECONDS]


def _descriptor(transport: asyncio.BaseTransport | None) -> int:
    """Return the file descriptor of a connection, or -1 if it is closed."""
    end = transport.get_extra_info("socket") if transport else None
    return int(end.fileno()) if end else -1
