"""The outgoing connection from a master or an agent to a libmesos driver.

Messages travel over a connection in one direction only. The driver's own messages arrive on another connection, which
the module `inbox` reads.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable
from ssl import SSLContext

from mesosctl.runtime.libprocess.address import Pid
from mesosctl.runtime.libprocess.messages import INTERNAL
from mesosctl.runtime.protocol.codec import MediaType, encode
from mesosctl.runtime.protocol.wire import WireMessage

log = logging.getLogger(__name__)

CONNECT_SECONDS = 10.0
MAX_WAITING_BYTES = 64 * 2**20
MAX_CLOSING_SECONDS = 60.0
"""How long the other side has to read the queued messages after a link is closed."""


class Link(asyncio.Protocol):
    """A long-lived connection to the driver at `peer`. When the connection ends, the driver is considered gone."""

    def __init__(self, peer: Pid, own: str, ended: Callable[[], None]) -> None:
        """Create the protocol.

        `own` is this server's libprocess address, which is sent as the sender of each message. The callback `ended` is
        called once, when either side has closed the connection.
        """
        self.peer = peer
        self.own = own
        self._ended = ended
        self._transport: asyncio.Transport | None = None
        self._abort_timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        if connection := transport.get_extra_info("socket"):
            # A host that has lost power does not close its connections, so let the kernel detect that.
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)

    def data_received(self, data: bytes) -> None:
        """Ignore the responses, which only confirm that a message has arrived."""

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        if self._abort_timer:
            self._abort_timer.cancel()
        self._ended()

    @property
    def is_open(self) -> bool:
        return self._transport is not None and not self._transport.is_closing()

    def send(self, message: WireMessage) -> None:
        """Send a message. It is dropped if the link is closed."""
        self.send_encoded(INTERNAL + type(message).__name__, encode(message, MediaType.PROTOBUF))

    def send_encoded(self, name: str, body: bytes) -> None:
        """Send a message that is already encoded. If the peer has stopped reading, cut the connection instead."""
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        if (queued_bytes := transport.get_write_buffer_size()) > MAX_WAITING_BYTES:
            log.warning("Disconnecting %s, which is not reading: %d bytes are queued for it", self.peer, queued_bytes)
            transport.abort()
            return
        transport.write(encode_request(self.peer.id, self.own, name, body))

    def close(self) -> None:
        """Close the link after the queued messages, provided that the peer reads them in time. Idempotent."""
        if self._transport and not self._transport.is_closing():
            self._transport.close()
            self._abort_timer = asyncio.get_running_loop().call_later(MAX_CLOSING_SECONDS, self._transport.abort)


async def connect(
    peer: Pid,
    own: str,
    ended: Callable[[], None],
    tls: SSLContext | None = None,
    certificate_name: str | None = None,
) -> Link:
    """Open a link to `peer`. Raises OSError with the reason if that fails.

    `own` is this server's libprocess address. The callback `ended` is called when the connection has been closed. With
    `tls`, the peer's certificate must be valid for `certificate_name`.
    """
    try:
        async with asyncio.timeout(CONNECT_SECONDS):
            _, link = await asyncio.get_running_loop().create_connection(
                lambda: Link(peer, own, ended),
                peer.host,
                peer.port,
                ssl=tls,
                server_hostname=certificate_name if tls else None,
            )
    except TimeoutError:
        raise OSError(f"no answer within {CONNECT_SECONDS:g} seconds") from None
    except UnicodeError:
        raise OSError(f"'{peer.host}' is not a host name") from None

    if not link.is_open:
        raise OSError("it closed the connection")
    return link


def encode_request(receiver: str, sender: str, name: str, body: bytes) -> bytes:
    """Return the HTTP request that carries a message of type `name` from `sender` to `receiver`."""
    lines = [
        f"POST /{receiver}/{name} HTTP/1.1",
        f"User-Agent: libprocess/{sender}",
        f"Libprocess-From: {sender}",
        "Connection: Keep-Alive",
        "Host: ",
    ]
    if not body:
        return "\r\n".join([*lines, "", ""]).encode()
    # As libprocess does, send the body as one HTTP chunk. An empty chunk then marks the end of the body.
    lines += ["Transfer-Encoding: chunked", "", f"{len(body):x}", ""]
    return b"".join(("\r\n".join(lines).encode(), body, b"\r\n0\r\n\r\n"))
