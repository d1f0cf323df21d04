"""Reads the messages that libmesos' drivers send to the HTTP port of a master or an agent.

A libprocess message is an HTTP request. But the sender does not wait for responses, and may close the connection right
after its last message. An ordinary HTTP server would then drop the requests that it has not handled yet. So `FirstLine`
looks at the first line of each connection. If that line begins a libprocess message, an `Inbox` reads the connection to
its end. Otherwise the HTTP server gets the connection.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections import deque
from collections.abc import Awaitable, Callable, Generator
from functools import partial
from typing import Protocol
from urllib.parse import unquote

import msgspec

from mesosctl.runtime.background import keep_running
from mesosctl.runtime.libprocess.address import Pid, parse_pid

log = logging.getLogger(__name__)

MAX_BODY_BYTES = 32 * 2**20
MAX_HEAD_BYTES = 16 * 2**10
_MAX_LINE_BYTES = 1024
_MAX_WAITING_MESSAGES = 1000
"""Reading from a connection pauses when its unhandled messages exceed this number, or exceed MAX_BODY_BYTES in size."""
_FIRST_LINE = re.compile(rb"POST /[^/ ]+/mesos\.[\w.]+ HTTP/1\.[01]\r?\n")
_MESSAGE_START = b"POST /"
_USER_AGENT_PREFIX = "libprocess/"
_ACCEPTED = b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n"
_REFUSED = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"


class Incoming(msgspec.Struct, frozen=True):
    """A received message, whose body is not decoded yet."""

    sender: Pid
    """The sender's libprocess address, `id@ip:port`, as the message states it."""
    receiver: str
    """The libprocess id to which the message is addressed."""
    name: str
    """The message's type, such as `mesos.internal.PingSlaveMessage`."""
    body: bytes
    peer: str
    """The IP address that the connection really came from. It may differ from the address in `sender`."""
    reached: tuple[str, int]
    """The local address and port at which the message arrived."""
    secure: bool
    """Whether the message came over TLS."""


Receive = Callable[[Incoming], Awaitable[bool | None]]
"""A function that handles a message, and returns True if its sender is authenticated.

The messages of one connection are handled in order.
"""


class Admission(Protocol):
    """The server's access control for connections, which `http.connections.Connections` implements."""

    def admits(self, transport: asyncio.BaseTransport | None, *, is_executor: bool) -> bool:
        """Check whether the client may use this server at all."""
        ...

    def trust(self, transport: asyncio.BaseTransport | None) -> None:
        """Free a connection from the limits that apply to unauthenticated connections."""
        ...


class MessageError(ValueError):
    """The data are not a message of libprocess. Nothing more can be read from the connection."""


class FirstLine(asyncio.Protocol):
    """Reads the first line of a new connection, and then hands the connection to an `Inbox` or the HTTP server."""

    def __init__(self, http: Callable[[], asyncio.Protocol], receive: Receive, admission: Admission) -> None:
        self._http = http
        self._admission = admission
        self._receive = receive
        self._data = b""
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        self._data += data
        # If the data so far could be the start of "POST /…" and the line is not complete, it is too early to decide.
        start = self._data[: len(_MESSAGE_START)]
        may_become_message = (
            _MESSAGE_START.startswith(start) and b"\n" not in self._data and len(self._data) < _MAX_LINE_BYTES
        )
        if may_become_message:
            return  # wait for the rest of the line

        assert self._transport
        is_message = _FIRST_LINE.match(self._data)
        # The driver may belong to an executor, so apply the server's rules for executors.
        if is_message and not self._admission.admits(self._transport, is_executor=True):
            self._transport.close()
            return

        reader = Inbox(self._receive, partial(self._admission.trust, self._transport)) if is_message else self._http()
        self._transport.set_protocol(reader)
        reader.connection_made(self._transport)
        reader.data_received(self._data)


class Inbox(asyncio.Protocol):
    """A connection on which a driver sends messages.

    Every message that has arrived is handled, even if the connection has been closed meanwhile.
    """

    def __init__(self, receive: Receive, trust: Callable[[], None] = lambda: None) -> None:
        """Create the protocol.

        `receive` handles each message. The callback `trust` is called once the sender has authenticated, so that the
        server stops limiting the connection.
        """
        self._on_authenticated = trust
        self._receive = receive
        self._buffer = bytearray()
        self._parser = self._parse_messages()
        self._waiting: deque[Incoming] = deque()
        self._waiting_bytes = 0
        self._handler_task: asyncio.Task[None] | None = None
        self._transport: asyncio.Transport | None = None
        self._peer = ""
        self._reached = ("", 0)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self._peer = (transport.get_extra_info("peername") or ("?",))[0]
        self._reached = transport.get_extra_info("sockname")[:2]
        next(self._parser)  # Start the generator, which then waits for data.

    def data_received(self, data: bytes) -> None:
        """Parse the messages that are now complete, start handling them, and pause reading if too many wait."""
        assert self._transport
        self._buffer += data
        try:
            self._parser.send(None)
        except MessageError as error:
            log.warning("Closing the connection of a driver at %s: %s", self._peer, error)
            self._transport.write(_REFUSED)
            self._transport.close()

        if self._waiting and self._handler_task is None:
            self._handler_task = keep_running(self._handle_messages)

        is_full = len(self._waiting) > _MAX_WAITING_MESSAGES or self._waiting_bytes > MAX_BODY_BYTES
        if is_full and not self._transport.is_closing():
            self._transport.pause_reading()

    async def _handle_messages(self) -> None:
        """Handle the waiting messages in order, and then resume reading."""
        while self._waiting:
            message = self._waiting.popleft()
            self._waiting_bytes -= len(message.body)
            try:
                if await self._receive(message):
                    self._on_authenticated()
            except Exception as error:
                log.error("Cannot handle %s from %s: %r", message.name, message.sender, error)

        self._handler_task = None
        if self._transport and not self._transport.is_closing():
            self._transport.resume_reading()

    def _parse_messages(self) -> Generator[None, None, None]:
        """Parse messages from the buffer forever, and queue them. Raises MessageError.

        This generator, like its helpers, yields whenever it needs more data. `data_received` then resumes it.
        """
        yield
        while True:
            head = yield from self._read_until(b"\r\n\r\n", MAX_HEAD_BYTES)
            request_line, *header_lines = head.decode("latin-1").split("\r\n")
            headers = {
                name.strip().lower(): value.strip()
                for name, _, value in (header.partition(":") for header in header_lines)
            }
            if not _FIRST_LINE.match(request_line.encode("latin-1") + b"\n"):
                raise MessageError(f"'{request_line[:200]}' is not a message")

            if "chunked" in headers.get("transfer-encoding", "").lower():
                body = yield from self._read_chunked_body()
            else:
                body = yield from self._read_exactly(_parse_size(headers.get("content-length", "0"), base=10))
            path = request_line.split(" ")[1]
            self._queue_message(path, headers, body)

    def _queue_message(self, path: str, headers: dict[str, str], body: bytes) -> None:
        """Check the headers of a parsed request, queue it as a message, and respond with 202. Raises MessageError."""
        # Only browsers send these headers. A web page must not be able to pose as a driver.
        if "origin" in headers or "sec-fetch-site" in headers:
            raise MessageError("it was sent by a web page")

        # The sender's address is in the header Libprocess-From, or else in the User-Agent, as "libprocess/ADDRESS".
        sender = headers.get("libprocess-from")
        if sender is None:
            user_agent = headers.get("user-agent", "")
            if not user_agent.startswith(_USER_AGENT_PREFIX):
                raise MessageError("a message without 'Libprocess-From'")
            sender = user_agent.removeprefix(_USER_AGENT_PREFIX)
        try:
            pid = parse_pid(sender)
        except ValueError as error:
            raise MessageError(f"the sender of a message is not valid: {error}") from None

        receiver, _, name = path.removeprefix("/").partition("/")
        assert self._transport
        secure = self._transport.get_extra_info("sslcontext") is not None
        message = Incoming(
            sender=pid,
            receiver=unquote(receiver),
            name=name,
            body=body,
            peer=self._peer,
            reached=self._reached,
            secure=secure,
        )

        self._waiting.append(message)
        self._waiting_bytes += len(body)
        self._transport.write(_ACCEPTED)

    def _read_chunked_body(self) -> Generator[None, None, bytes]:
        """Read a body in HTTP's chunked encoding, and return its content."""
        body = bytearray()
        while True:
            size_line = yield from self._read_until(b"\r\n", _MAX_LINE_BYTES)
            size = _parse_size(size_line.decode("latin-1").partition(";")[0], base=16)
            if not size:
                break
            if len(body) + size > MAX_BODY_BYTES:
                raise _make_too_large_error(len(body) + size)
            body += yield from self._read_exactly(size)
            yield from self._read_until(b"\r\n", limit=2)  # the line break after the chunk

        while (yield from self._read_until(b"\r\n", _MAX_LINE_BYTES)):
            pass  # trailers
        return bytes(body)

    def _read_until(self, end: bytes, limit: int) -> Generator[None, None, bytes]:
        """Consume the buffer up to and including `end`, and return what came before it, at most `limit` bytes."""
        while (position := self._buffer.find(end, 0, limit + len(end))) < 0:
            if len(self._buffer) >= limit + len(end):
                raise MessageError("a message that cannot be read")
            yield
        taken = bytes(self._buffer[:position])
        del self._buffer[: position + len(end)]
        return taken

    def _read_exactly(self, size: int) -> Generator[None, None, bytes]:
        if size > MAX_BODY_BYTES:
            raise _make_too_large_error(size)
        while len(self._buffer) < size:
            yield
        taken = bytes(self._buffer[:size])
        del self._buffer[:size]
        return taken


def _parse_size(text: str, base: int) -> int:
    try:
        size = int(text.strip(), base)
    except ValueError:
        size = -1
    if size < 0:
        raise MessageError(f"'{text[:200]}' is not a valid message length")
    return size


def _make_too_large_error(size: int) -> MessageError:
    return MessageError(f"a message of {size} bytes; the limit is {MAX_BODY_BYTES}")
