"""Runs one remote command on one channel of a Paramiko connection.

A server that stays silent is pinged. After a minute of silence, the connection counts as lost.
"""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from paramiko import Channel, ChannelException, SSHException

from mesosctl.transport.paramiko.protocol import SshProtocol
from mesosctl.transport.sessions.session import (
    BULK_WINDOW,
    CHECK_INTERVAL_SECONDS,
    CHUNK_BYTES,
    SEND_TIMEOUT_SECONDS,
    CommandSession,
    ConnectionLost,
    DeadlineExceeded,
    SessionRefused,
)
from mesosctl.transport.sockets import PING_AFTER_SECONDS, STALL_SECONDS

BULK_PACKET = 2**17


@contextmanager
def _translate_connection_errors() -> Iterator[None]:
    """Turn Paramiko's errors about an ended connection into ConnectionLost."""
    try:
        yield
    except (SSHException, EOFError, OSError) as error:
        raise ConnectionLost(str(error) or "the host closed it") from None


class ParamikoSession(CommandSession):
    def __init__(
        self,
        protocol: SshProtocol,
        command: str,
        on_output: Callable[[bytes], None],
        deadline: float,
        *,
        is_bulk: bool = False,
    ) -> None:
        """Open a channel, and start `command` in it. May raise SessionRefused."""
        super().__init__(on_output, deadline, is_bulk=is_bulk)
        self._protocol = protocol
        self._output_arrived = threading.Event()

        try:
            with _translate_connection_errors():
                self._channel: Channel = self._open_channel(self._limit_wait(STALL_SECONDS))
        except ConnectionLost:
            if time.monotonic() >= deadline:
                raise DeadlineExceeded from None
            raise

        self._channel.in_buffer.set_event(self._output_arrived)
        self._channel.in_stderr_buffer.set_event(self._output_arrived)
        self._channel.settimeout(SEND_TIMEOUT_SECONDS)
        with _translate_connection_errors():
            protocol.execute(self._channel, command)

    def _open_channel(self, timeout: float) -> Channel:
        try:
            if self._is_bulk:
                return self._protocol.open_session(BULK_WINDOW, BULK_PACKET, timeout=timeout)
            return self._protocol.open_session(timeout=timeout)
        except ChannelException as error:
            raise SessionRefused(error.text) from None

    def _send_some(self, data: memoryview) -> int | None:
        if self._channel.closed:
            return None
        try:
            with _translate_connection_errors():
                try:
                    return self._channel.send(bytes(data[:CHUNK_BYTES]))
                except TimeoutError:
                    return 0
        except ConnectionLost:
            # If the connection still works, then only this channel was closed.
            if self._protocol.is_active():
                return None
            raise

    def end_input(self) -> None:
        if not self._channel.closed:
            with _translate_connection_errors():
                self._channel.shutdown_write()

    def read_available_output(self) -> None:
        channel = self._channel
        if channel.recv_ready():
            with _translate_connection_errors():
                data = channel.recv(BULK_WINDOW)
            self.on_output(data)
        while channel.recv_stderr_ready():
            with _translate_connection_errors():
                data = channel.recv_stderr(CHUNK_BYTES)
            self._record_errors(data)

    def _wait_for_output(self, seconds: float) -> bool:
        return self._output_arrived.wait(seconds)

    def _has_exit_status(self) -> bool:
        return self._channel.exit_status_ready()

    def _has_output_ended(self) -> bool:
        return bool(self._channel.eof_received or self._channel.closed)

    def _wait_for_exit_status(self) -> int:
        while not self._channel.status_event.wait(self._limit_wait(CHECK_INTERVAL_SECONDS)):
            self._check_alive()
        self.read_available_output()

        # sshd sends the exit status ahead of buffered output, so only the end of the stream proves that nothing is
        # missing.
        if self._is_bulk and not self._channel.eof_received:
            raise ConnectionLost("the host closed it")
        if self._channel.exit_status == -1:
            # Paramiko closes the channels of a broken connection a moment before it reports the break.
            self._protocol.join(CHECK_INTERVAL_SECONDS)
            if not self._protocol.is_active():
                raise ConnectionLost("the host closed it")
        return self._channel.exit_status

    def close(self) -> None:
        with suppress(ConnectionLost), _translate_connection_errors():
            self._channel.close()

    def _check_alive(self) -> None:
        """Also raise if the server has been silent for too long. After a shorter silence, ping the server."""
        super()._check_alive()
        silence = time.monotonic() - max(self._protocol.wire.heard, self._silence_timer_reset_at)
        if silence > STALL_SECONDS:
            raise ConnectionLost(f"it sent nothing for {STALL_SECONDS:g} s")
        if silence > PING_AFTER_SECONDS:
            with _translate_connection_errors():
                self._protocol.ping()
