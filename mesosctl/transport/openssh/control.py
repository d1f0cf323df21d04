"""Opens sessions and tunnels on a connection that OpenSSH holds, through the control socket of that `ssh` process.

The messages are described in OpenSSH's PROTOCOL.mux. mesosctl sends them itself instead of running `ssh -S SOCKET`, for
three reasons. That command silently makes a new login if the server refuses a session. Its exit status 255 may come
from the remote command or from a lost connection. And it would cost a process for each session and tunnel.

Each request has its own connection to the control socket. It passes sockets to `ssh`, which copies the data between
them and the server. Closing that connection ends the session or tunnel, but never the login.
"""

import socket
import struct
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from mesosctl.transport.sessions.session import ConnectionLost
from mesosctl.transport.sockets import hang_up

PROTOCOL_VERSION = 4
HELLO = 0x00000001
NEW_SESSION = 0x10000002
ALIVE_CHECK = 0x10000004
NEW_TUNNEL = 0x10000008
EXIT_STATUS = 0x80000004
ALIVE = 0x80000005
OPENED = 0x80000006
REQUEST_ID = 1
NO_ESCAPE_CHARACTER = 0xFFFFFFFF
LOCAL_REPLY_SECONDS = 10.0
"""How long `ssh` may take for a reply that needs no answer from the server."""


class RequestRefused(Exception):
    """`ssh` or the server has refused to open a session or a tunnel."""


class ControlRequest:
    """One connection to a control socket. Its methods raise ConnectionLost, and TimeoutError where noted."""

    def __init__(self, path: Path) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        try:
            # With a time limit, `connect` would fail at once if many threads have filled the socket's backlog.
            self.socket.connect(str(path))
            self.socket.settimeout(LOCAL_REPLY_SECONDS)
            self._send(HELLO, PROTOCOL_VERSION)
            self.receive()
        except OSError, ConnectionLost:
            self.close()
            raise ConnectionLost("the host closed it") from None

    def open_session(self, command: str, streams: Sequence[socket.socket], timeout: float) -> None:
        """Run a command with three sockets as its standard streams. Raises RequestRefused and TimeoutError."""
        # The four zeros turn off a terminal, X11 forwarding, agent forwarding and subsystems.
        self._send(NEW_SESSION, REQUEST_ID, "", 0, 0, 0, 0, NO_ESCAPE_CHARACTER, "", command)
        self._pass_streams(streams, timeout)

    def open_tunnel(self, address: str, port: int, streams: Sequence[socket.socket], timeout: float) -> None:
        """Connect two sockets to a TCP port, one for each direction. Raises RequestRefused and TimeoutError."""
        self._send(NEW_TUNNEL, REQUEST_ID, "", address, port)
        self._pass_streams(streams, timeout)

    def check_alive(self) -> bool:
        self._send(ALIVE_CHECK, REQUEST_ID)
        return self.receive()[0] == ALIVE

    def receive(self) -> tuple[int, bytes]:
        """Return the kind and the content of the next message. Raises TimeoutError."""
        message = self._read(int.from_bytes(self._read(4), "big"))
        return int.from_bytes(message[:4], "big"), message[4:]

    def close(self) -> None:
        hang_up(self.socket)

    def _pass_streams(self, streams: Sequence[socket.socket], timeout: float) -> None:
        try:
            for stream in streams:
                socket.send_fds(self.socket, [b"\0"], [stream.fileno()])
            # A limit of zero would make the socket fail instead of time out.
            self.socket.settimeout(max(timeout, 0.001))
        except OSError:
            raise ConnectionLost("the host closed it") from None

        kind, content = self.receive()
        if kind != OPENED:
            # The reason follows the request's number and its own length.
            raise RequestRefused(content[8:].decode(errors="replace"))

    def _send(self, *fields: int | str) -> None:
        message = b""
        for value in fields:
            data = b"" if isinstance(value, int) else value.encode()
            message += struct.pack(">I", value if isinstance(value, int) else len(data)) + data
        try:
            self.socket.sendall(struct.pack(">I", len(message)) + message)
        except OSError:
            raise ConnectionLost("the host closed it") from None

    def _read(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            try:
                piece = self.socket.recv(min(size - len(data), 4096))
            except TimeoutError:
                raise
            except OSError:
                piece = b""
            if not piece:
                raise ConnectionLost("the host closed it")
            data += piece
        return data


class ControlSocket:
    """The control socket of one `ssh` process, with the requests that mesosctl has open on it."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lock = threading.Lock()
        self._requests: list[ControlRequest] = []
        self._is_closed = False

    def connect(self) -> ControlRequest:
        """Return a new request, which the caller must close. Raises ConnectionLost."""
        request = ControlRequest(self._path)
        with self._lock:
            if self._is_closed:
                request.close()
                raise ConnectionLost("it was closed")
            self._requests = [*(other for other in self._requests if other.socket.fileno() != -1), request]
        return request

    def is_alive(self) -> bool:
        """Return whether `ssh` still answers. It exits as soon as it notices that its connection is lost."""
        with suppress(ConnectionLost, TimeoutError):
            request = self.connect()
            try:
                return request.check_alive()
            finally:
                request.close()
        return False

    def close(self) -> None:
        """End mesosctl's sessions and tunnels, and leave `ssh` running."""
        with self._lock:
            self._is_closed = True
            requests, self._requests = self._requests, []
        for request in requests:
            request.close()
