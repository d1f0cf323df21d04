"""Runs one remote command, or carries one tunnel, on a connection that OpenSSH holds.

`ssh` itself pings a silent server, and exits if there is no reply. All streams then end without an exit status.
"""

import select
import socket
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress

from mesosctl.transport.openssh.control import EXIT_STATUS, ControlSocket, RequestRefused
from mesosctl.transport.sessions.session import (
    CHECK_INTERVAL_SECONDS,
    SEND_TIMEOUT_SECONDS,
    CommandSession,
    ConnectionLost,
    DeadlineExceeded,
    SessionRefused,
)
from mesosctl.transport.sockets import STALL_SECONDS, hang_up

READ_BYTES = 2**18


def _make_stream(ends_for_ssh: list[socket.socket], cleanup: ExitStack) -> socket.socket:
    """Return our end of a new socket pair. The other end is added to `ends_for_ssh`, and closed with `cleanup`."""
    ours, theirs = socket.socketpair()
    ends_for_ssh.append(cleanup.enter_context(theirs))
    return ours


class OpenSshSession(CommandSession):
    def __init__(
        self,
        control: ControlSocket,
        command: str,
        on_output: Callable[[bytes], None],
        deadline: float,
        *,
        is_bulk: bool = False,
    ) -> None:
        """Start `command`. May raise SessionRefused."""
        super().__init__(on_output, deadline, is_bulk=is_bulk)
        self._control = control
        self._exit_status: int | None = None
        self._request = control.connect()

        with ExitStack() as cleanup:
            ends_for_ssh: list[socket.socket] = []
            self._input, self._output, self._error_output = (_make_stream(ends_for_ssh, cleanup) for _ in range(3))
            self._open_streams = {self._output, self._error_output, self._request.socket}
            """The sockets that may still deliver something."""
            try:
                self._start(command, ends_for_ssh)
            except BaseException:
                self.close()
                raise
        self._input.settimeout(SEND_TIMEOUT_SECONDS)

    def _start(self, command: str, streams: list[socket.socket]) -> None:
        try:
            self._request.open_session(command, streams, self._limit_wait(STALL_SECONDS))
        except RequestRefused as error:
            raise SessionRefused(str(error)) from None
        except TimeoutError:
            if time.monotonic() >= self.deadline:
                raise DeadlineExceeded from None
            raise ConnectionLost(f"it sent nothing for {STALL_SECONDS:g} s") from None

    def _send_some(self, data: memoryview) -> int | None:
        try:
            return self._input.send(data)
        except TimeoutError:
            return 0
        except OSError:
            self._check_connected()
            return None

    def end_input(self) -> None:
        with suppress(OSError):  # the command has ended first
            self._input.shutdown(socket.SHUT_WR)

    def read_available_output(self) -> None:
        for stream in self._find_readable_streams(0):
            if stream is self._request.socket:
                self._read_message()
                continue

            data = b""
            with suppress(OSError):
                data = stream.recv(READ_BYTES)
            if not data:
                self._open_streams.discard(stream)
            elif stream is self._output:
                self.on_output(data)
            else:
                self._record_errors(data)

    def close(self) -> None:
        self._request.close()
        for stream in (self._input, self._output, self._error_output):
            hang_up(stream)

    def _read_message(self) -> None:
        try:
            kind, content = self._request.receive()
        except ConnectionLost, TimeoutError:
            self._open_streams.discard(self._request.socket)
            return
        if kind == EXIT_STATUS:
            # The status follows the number of the session.
            self._exit_status = int.from_bytes(content[4:8], "big")

    def _find_readable_streams(self, seconds: float) -> list[socket.socket]:
        by_descriptor = {stream.fileno(): stream for stream in self._open_streams}
        if -1 in by_descriptor:
            raise ConnectionLost("it was closed")
        # `select.select` fails for descriptors above 1,023, which a few hundred hosts reach.
        poller = select.poll()
        for descriptor in by_descriptor:
            poller.register(descriptor, select.POLLIN)
        return [by_descriptor[descriptor] for descriptor, _ in poller.poll(seconds * 1000)]

    def _wait_for_output(self, seconds: float) -> bool:
        return self._has_output_ended() or bool(self._find_readable_streams(seconds))

    def _has_exit_status(self) -> bool:
        return self._exit_status is not None

    def _has_output_ended(self) -> bool:
        return not self._open_streams

    def _wait_for_exit_status(self) -> int:
        while self._exit_status is None and self._open_streams:
            self._check_alive()
            self._find_readable_streams(self._limit_wait(CHECK_INTERVAL_SECONDS))
            self.read_available_output()

        # The streams also end if `ssh` exits. sshd sends the exit status ahead of buffered output, so the status alone
        # does not prove that a download is complete.
        if self._exit_status is None or self._is_bulk:
            self._check_connected()
        return -1 if self._exit_status is None else self._exit_status

    def _check_connected(self) -> None:
        if not self._control.is_alive():
            raise ConnectionLost("the host closed it, or has stopped answering")


class OpenSshTunnel:
    """A `Tunnel`. It has a socket for each direction, because `ssh` ends a direction by closing its descriptor."""

    def __init__(self, control: ControlSocket, address: str, port: int, timeout: float) -> None:
        """Let the server connect. Raises RequestRefused, TimeoutError and ConnectionLost."""
        self._request = control.connect()
        with ExitStack() as cleanup:
            ends_for_ssh: list[socket.socket] = []
            self._outgoing, self._incoming = (_make_stream(ends_for_ssh, cleanup) for _ in range(2))
            try:
                self._request.open_tunnel(address, port, ends_for_ssh, timeout)
            except BaseException:
                self.close()
                raise

    def recv(self, size: int, /) -> bytes:
        return self._incoming.recv(size)

    def send(self, data: bytes, /) -> int:
        return self._outgoing.send(data)

    def sendall(self, data: bytes, /) -> None:
        self._outgoing.sendall(data)

    def shutdown_write(self) -> None:
        self._outgoing.shutdown(socket.SHUT_WR)

    def settimeout(self, timeout: float | None, /) -> None:
        self._incoming.settimeout(timeout)
        self._outgoing.settimeout(timeout)

    def close(self) -> None:
        self._request.close()
        hang_up(self._incoming)
        hang_up(self._outgoing)
