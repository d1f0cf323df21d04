"""Limits a server's unauthenticated connections, so that they cannot use up its resources.

A connection is "anonymous" until a request on it has passed authentication. On a server without authentication, it is
anonymous until its first request is complete. Anonymous connections have a deadline, and their number is limited, both
in total and per client address.

At a limit, the server closes the oldest anonymous connections. It never refuses a new connection. So idle connections
cannot keep out a client that authenticates promptly.

This module also implements `--owner_only`, which admits only local processes of the server's own user and of root.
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
from mesosctl.runtime.protocol.codec import MediaType
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.socket_tables import Endpoint, find_local_peer

log = logging.getLogger(__name__)

SWEEP_SECONDS = 1.0
GRACE_SECONDS = 5.0
"""A connection younger than this is not closed merely because there are many anonymous connections.

All agents connect at once when a new master is elected. Without this grace period, many of them would be disconnected
before they could authenticate.
"""
_MAX_EVICTED_AT_ONCE = 64
_WARNING_INTERVAL_SECONDS = 60.0
"""The minimum interval between two warnings about closed connections."""
_LIFT_LIMITS: web.RequestKey[Callable[[], None]] = web.RequestKey("trust")
"""The key under which a request stores the function that lifts the limits from its connection."""


@dataclass(frozen=True)
class ConnectionLimits:
    """The limits on anonymous connections: their lifetime, their total number, and their number per address."""

    seconds: float = 30.0
    total: int = 2048
    per_address: int = 256
    owner_only: bool = False

    @classmethod
    def from_flags(cls, flags: Flags) -> ConnectionLimits:
        return cls(
            flags.first_request_timeout or cls.seconds,
            flags.max_anonymous_connections or cls.total,
            flags.max_anonymous_connections_per_address or cls.per_address,
            bool(flags.owner_only),
        )


@dataclass(eq=False)
class _AnonymousConnection:
    """A connection that has not authenticated yet. `opened` and `deadline` are values of `time.monotonic()`."""

    socket: socket.socket
    address: str
    is_local: bool
    opened: float
    deadline: float
    request: web.Request | None = None
    """The request that is being handled on the connection, if any."""

    @property
    def awaits_answer(self) -> bool:
        """Whether the client has sent its request, and is waiting for the server.

        Normally the whole request must have arrived. A request in RecordIO, Mesos' format for streams, may never end,
        so the start of such a request is enough.
        """
        request = self.request
        return request is not None and (request.content.is_eof() or request.content_type == MediaType.RECORDIO)


def lift_connection_limits(request: web.Request) -> None:
    """Lift the limits from the connection of a request that has passed authentication."""
    if lift := request.get(_LIFT_LIMITS):
        lift()


class Connections:
    """Tracks the anonymous connections on all ports of a server, and closes them when they exceed the limits."""

    def __init__(
        self, limits: ConnectionLimits | None = None, *, needs_login: bool = False, checks_executors: bool = False
    ) -> None:
        """Start without connections.

        `needs_login` says whether the server requires authentication. `checks_executors` says whether the server
        authenticates executors. On such a server, `owner_only` does not apply to executors, since they may run as any
        user.
        """
        self.limits = limits or ConnectionLimits()
        self._needs_login = needs_login
        self._checks_executors = checks_executors
        self._anonymous: dict[int, _AnonymousConnection] = {}
        """The anonymous connections by file descriptor, oldest first."""
        self._other_users_descriptors: set[int] = set()
        """With `owner_only`, the file descriptors of connections whose client runs neither as this user nor as root."""
        self._sweep_timer: asyncio.TimerHandle | None = None
        self._warned_at = -_WARNING_INTERVAL_SECONDS

    def install(self, app: web.Application) -> None:
        """Add the middlewares and the hook that track an application's requests. Call this before starting the app."""

        @web.middleware
        async def track_request(request: web.Request, handler: Handler) -> web.StreamResponse:
            if connection := self._anonymous.get(_get_descriptor(request.transport)):
                connection.request = request
                # The request stores the lambda, so the lambda must not refer to the request. Such a reference cycle
                # would keep the 256 kB buffer of a closed TLS connection alive until the next garbage collection, which
                # on a master can be a long time.
                transport = request.transport
                request[_LIFT_LIMITS] = lambda: self.trust(transport)
            return await handler(request)

        async def on_response(request: web.Request, response: web.StreamResponse) -> None:
            if not self._needs_login:
                self.trust(request.transport)
            elif connection := self._anonymous.get(_get_descriptor(request.transport)):
                # The request did not authenticate, so the connection gets a new deadline for its next request.
                connection.request = None
                connection.deadline = time.monotonic() + self.limits.seconds

        @web.middleware
        async def refuse_other_users(request: web.Request, handler: Handler) -> web.StreamResponse:
            resource = request.match_info.route.resource
            is_executor = resource is not None and resource.canonical.endswith("/api/v1/executor")
            if not self.admits(request.transport, is_executor=is_executor):
                raise Refusal(403, "403 Forbidden. This server answers only the user who started it, and root.")
            return await handler(request)

        app.middlewares.insert(0, track_request)
        app.on_response_prepare.append(on_response)
        if self.limits.owner_only:
            app.middlewares.append(refuse_other_users)

    def add(self, connection: socket.socket, peer: Endpoint) -> None:
        """Start tracking a connection that was just accepted. `peer` is the client's address and port."""
        now = time.monotonic()
        descriptor = connection.fileno()
        own_endpoint = connection.getsockname()[:2]
        peer_address, own_address = peer[0], own_endpoint[0]

        # The descriptor may still be listed for an earlier connection that was closed.
        self._anonymous.pop(descriptor, None)
        # A local client normally has the address that it connects to. But a client that connects to another loopback
        # address, such as 127.0.0.2, has the address 127.0.0.1.
        is_local = peer_address in (own_address, "127.0.0.1")
        self._anonymous[descriptor] = _AnonymousConnection(
            connection, peer_address, is_local, opened=now, deadline=now + self.limits.seconds
        )

        if self.limits.owner_only:
            # The connection counts as another user's, unless the kernel shows that it is root's or this user's.
            self._other_users_descriptors.add(descriptor)
            if (other_end := find_local_peer(peer, own_endpoint)) and other_end.uid in (0, os.geteuid()):
                self._other_users_descriptors.remove(descriptor)

        if self._sweep_timer is None:
            self._sweep_timer = asyncio.get_running_loop().call_later(SWEEP_SECONDS, self._sweep)

    def admits(self, transport: asyncio.BaseTransport | None, *, is_executor: bool) -> bool:
        """Check whether the `owner_only` setting admits the client of a connection."""
        if not self.limits.owner_only or (is_executor and self._checks_executors):
            return True
        descriptor = _get_descriptor(transport)
        return descriptor >= 0 and descriptor not in self._other_users_descriptors

    def trust(self, transport: asyncio.BaseTransport | None) -> None:
        """Stop treating a connection as anonymous, so that no limit applies to it."""
        self._anonymous.pop(_get_descriptor(transport), None)

    def make_room(self) -> bool:
        """Return whether there is room for a new connection, after closing old anonymous connections if necessary.

        Nothing is closed while the total is below its limit. Otherwise, if the busiest address exceeds the limit per
        address, the oldest connections from that address are closed. If no address exceeds that limit, the oldest
        connections overall are closed, provided that their grace period is over.

        If this returns False, the caller must wait and try again.
        """
        if len(self._anonymous) < self.limits.total:
            return True

        # `_prune_and_group` forgets the connections that were closed meanwhile, which may already make room.
        by_address = self._prune_and_group()
        if len(self._anonymous) < self.limits.total:
            return True

        largest_group = max(by_address.values(), key=len)
        if len(largest_group) > self.limits.per_address:
            oldest_beyond_limit = largest_group[: -self.limits.per_address]
            self._evict(oldest_beyond_limit[:_MAX_EVICTED_AT_ONCE])
        else:
            oldest = [*self._anonymous.values()][:_MAX_EVICTED_AT_ONCE]
            self._evict(_select_past_grace(oldest))
        return len(self._anonymous) < self.limits.total

    def _sweep(self) -> None:
        """Close the connections that exceed their address's limit or have passed their deadline. Runs every second."""
        # The next sweep is scheduled first, so that an exception below does not stop all later sweeps.
        loop = asyncio.get_running_loop()
        self._sweep_timer = loop.call_later(SWEEP_SECONDS, self._sweep) if self._anonymous else None

        now = time.monotonic()
        for connections in self._prune_and_group().values():
            # Local connections are exempt from the limit per address, because all executors of an agent connect from
            # the same address.
            if not connections[0].is_local:
                oldest_beyond_limit = connections[: -self.limits.per_address]
                self._evict(_select_past_grace(oldest_beyond_limit))
        for connection in [*self._anonymous.values()]:
            if now >= connection.deadline and not connection.awaits_answer:
                self._close(connection)

    def _prune_and_group(self) -> dict[str, list[_AnonymousConnection]]:
        """Forget connections that are closed or no longer anonymous. Return the rest by address, oldest first."""
        by_address: dict[str, list[_AnonymousConnection]] = {}
        for descriptor, connection in [*self._anonymous.items()]:
            if connection.socket.fileno() < 0 or (not self._needs_login and connection.awaits_answer):
                del self._anonymous[descriptor]
            else:
                by_address.setdefault(connection.address, []).append(connection)
        return by_address

    def _evict(self, connections: list[_AnonymousConnection]) -> None:
        """Close connections because there are too many, with a warning at most once a minute."""
        if connections and time.monotonic() - self._warned_at >= _WARNING_INTERVAL_SECONDS:
            self._warned_at = time.monotonic()
            log.warning("Too many connections have not logged in. Closing the oldest, of %s", connections[0].address)
        for connection in connections:
            self._close(connection)

    def _close(self, connection: _AnonymousConnection) -> None:
        del self._anonymous[connection.socket.fileno()]
        with suppress(OSError):
            # The code that reads from the socket will notice the shutdown, and will close the socket.
            connection.socket.shutdown(socket.SHUT_RDWR)


def _select_past_grace(connections: list[_AnonymousConnection]) -> list[_AnonymousConnection]:
    return [connection for connection in connections if time.monotonic() - connection.opened >= GRACE_SECONDS]


def _get_descriptor(transport: asyncio.BaseTransport | None) -> int:
    """Return the file descriptor of a connection, or -1 if it is closed."""
    connection = transport.get_extra_info("socket") if transport else None
    return int(connection.fileno()) if connection else -1
