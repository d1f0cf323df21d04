"""A listening TCP port for this project's HTTP servers that can serve plain HTTP, TLS, or both at once.

On a TLS port, the first byte of each connection shows whether the client starts a handshake. That byte is only peeked
at, so the protocol that serves the connection still reads it.

The port accepts connections itself, because asyncio would start the TLS handshake at once. A handshake takes up memory,
so the connection must first be counted against the limit on unauthenticated connections. `Connections` enforces that
limit.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from ssl import SSLContext

from aiohttp import web

from mesosctl.runtime.background import keep_running, start_one_off
from mesosctl.runtime.http.connections import Connections
from mesosctl.runtime.http.https_hint import send_https_hint

log = logging.getLogger(__name__)

BACKLOG = 4096
"""The length of the accept queue.

All agents of a cluster connect to a new leading master within a second, and a connection that does not fit into the
queue is retried only much later.
"""
MayBePlain = Callable[[socket.socket], bool]
"""A function that decides whether the client of a connection to a TLS port may use plain HTTP."""
_HANDSHAKE = b"\x16"
"""The first byte of a TLS handshake. No HTTP method begins with it."""
_OUT_OF_RESOURCES_ERRNOS = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})
_OUT_OF_RESOURCES_PAUSE_SECONDS = 1.0
"""The pause before accepting again when the system is out of file descriptors or memory."""
_NO_ROOM_PAUSE_SECONDS = 0.05
"""The pause before accepting again when there are too many unauthenticated connections."""
_ACCEPTS_PER_TURN = 256
"""How many connections are accepted before other tasks get a turn."""


class ListeningPort(web.BaseSite):
    """An aiohttp site that listens at one address, like `web.TCPSite`, but with limits and optional TLS."""

    def __init__(
        self,
        runner: web.BaseRunner,
        protocol: Callable[[], asyncio.BaseProtocol],
        address: tuple[str, int],
        connections: Connections,
        tls: SSLContext | None = None,
        may_be_plain: MayBePlain | None = None,
    ) -> None:
        """Prepare the port, which `start` then opens.

        `protocol` creates the object that serves a connection. If `tls` is given, a client must use TLS unless
        `may_be_plain` returns True for its connection.
        """
        super().__init__(runner, ssl_context=tls, backlog=BACKLOG)
        self._protocol = protocol
        self._address = address
        self._connections = connections
        self._may_be_plain = may_be_plain or (lambda connection: False)
        self._loop = asyncio.get_running_loop()
        self._tasks: set[asyncio.Task[None]] = set()
        """A task for each listening socket, and for each connection that the HTTP server has not taken over yet."""

    @property
    def name(self) -> str:
        return "{}://{}:{}".format("https" if self._ssl_context else "http", *self._address)

    async def start(self) -> None:
        """Start listening. Raises OSError if the port is not available."""
        await super().start()
        # The asyncio server only binds the port. `_accept_connections` accepts the connections, on a duplicate of each
        # bound socket.
        self._server = await self._loop.create_server(self._protocol, *self._address, start_serving=False)
        for bound in self._server.sockets:
            listener = bound.dup()
            listener.listen(self._backlog)
            accepting = self._cancel_at_stop(keep_running(partial(self._accept_connections, listener)))
            accepting.add_done_callback(partial(_close_listener, listener))

    async def stop(self) -> None:
        """Stop accepting connections. Connections that are already being served stay open."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await super().stop()

    def _cancel_at_stop(self, task: asyncio.Task[None]) -> asyncio.Task[None]:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def _accept_connections(self, listener: socket.socket) -> None:
        """Accept connections forever. Pause whenever the limit on unauthenticated connections is reached."""
        while True:
            await self._wait_until_readable(listener)
            for _ in range(_ACCEPTS_PER_TURN):
                if not self._connections.make_room():
                    await asyncio.sleep(_NO_ROOM_PAUSE_SECONDS)
                    break

                try:
                    connection, peer = listener.accept()
                except OSError as error:
                    if error.errno in _OUT_OF_RESOURCES_ERRNOS:
                        log.error("Cannot accept connections: %s", error)
                        await asyncio.sleep(_OUT_OF_RESOURCES_PAUSE_SECONDS)
                    break

                connection.setblocking(False)
                self._connections.add(connection, peer[:2])
                self._cancel_at_stop(start_one_off(self._hand_over_connection(connection)))

    async def _hand_over_connection(self, connection: socket.socket) -> None:
        """Hand an accepted connection to the HTTP server, with or without TLS.

        On a TLS port, a client that speaks plain HTTP is disconnected, unless `may_be_plain` allows plain HTTP. If the
        client seems to be a person's browser or tool, it gets a hint to use HTTPS before the disconnection.
        """
        tls = self._ssl_context
        try:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls:
                await self._wait_until_readable(connection)
                first_byte = connection.recv(1, socket.MSG_PEEK)
                if first_byte != _HANDSHAKE:
                    # An empty `first_byte` means that the client has closed the connection.
                    if not (first_byte and self._may_be_plain(connection)):
                        await send_https_hint(connection)
                        raise ConnectionAbortedError  # The handler below closes the connection.
                    tls = None
        except (OSError, asyncio.CancelledError):
            connection.close()
            return

        handshake_timeout = self._connections.limits.seconds if tls else None
        # If the handshake fails, asyncio closes the connection.
        with suppress(OSError):
            await self._loop.connect_accepted_socket(
                self._protocol, connection, ssl=tls, ssl_handshake_timeout=handshake_timeout
            )

    async def _wait_until_readable(self, sock: socket.socket) -> None:
        readable = asyncio.Event()
        self._loop.add_reader(sock, readable.set)
        try:
            await readable.wait()
        finally:
            self._loop.remove_reader(sock)


def _close_listener(listener: socket.socket, ended_task: object) -> None:
    listener.close()
