"""Adapts Paramiko's transport for many short sessions at once (`SshProtocol`).

This package relies on private parts of Paramiko, so pyproject.toml limits Paramiko's version. Those parts are
`_send_user_message`, `_log` and `_parse_debug` here; `_kex_info`, `_preferred_kex` and `_parse_kex_init` in
`algorithms`; the methods of `AuthHandler` in `auth`; and the agent's `_send_message` in `keyring`.
"""

import logging
import threading
from typing import Any

from paramiko import Channel, Message
from paramiko.common import cMSG_CHANNEL_CLOSE, cMSG_CHANNEL_REQUEST, cMSG_GLOBAL_REQUEST
from paramiko.packet import Packetizer

from mesosctl.transport.algorithms import RSA, RSA_SIGNATURES, NegotiatingTransport
from mesosctl.transport.sockets import STALL_SECONDS, BufferedSocket

logging.getLogger("paramiko").addHandler(logging.NullHandler())


class TimerlessPacketizer(Packetizer):
    """A Paramiko packetizer that starts no timer thread for the handshake.

    `BufferedSocket` enforces the handshake's time limit instead of the timer.
    """

    def start_handshake(self, timeout: float) -> None: ...

    def handshake_timed_out(self) -> bool:
        return False

    def complete_handshake(self) -> None: ...


class ClosedChannelGuard:
    """A proxy for a channel's transport. It drops everything that the channel sends after its close message.

    Without this guard, Paramiko may send another thread's data after the close message. sshd then ends the whole
    connection ("data packet referred to nonexistent channel"). At a bastion, that would disconnect all hosts behind the
    bastion.
    """

    def __init__(self, protocol: SshProtocol) -> None:
        self._protocol = protocol
        self._send_lock = threading.Lock()
        self._closed = False

    def _send_user_message(self, message: Message) -> None:
        with self._send_lock:
            if not self._closed:
                self._closed = message.asbytes()[:1] == cMSG_CHANNEL_CLOSE
                self._protocol._send_user_message(message)  # type: ignore[attr-defined]

    def __getattr__(self, name: str) -> Any:
        return getattr(self._protocol, name)


class SshProtocol(NegotiatingTransport):
    """A Paramiko transport over a `BufferedSocket`."""

    def __init__(self, wire: BufferedSocket, patience: float, key_types: list[str]) -> None:
        """Prepare the protocol on a connected stream.

        `patience` is how many seconds the server may stay silent during the login. `key_types` are the types of the
        stored host keys for this server. The server is asked for a key of those types first.
        """
        self.wire = wire
        super().__init__(self.wire, packetizer_class=TimerlessPacketizer)  # type: ignore[arg-type]
        self.banner_timeout = patience * 2
        self.channel_timeout = STALL_SECONDS
        self._order_algorithms(key_types)
        self.disconnect_reason = ""
        """The reason that the server gave for disconnecting, if it gave one."""

    def _order_algorithms(self, key_types: list[str]) -> None:
        """Reorder the algorithms for the negotiation: the host key types in `key_types` and the fastest ciphers
        first.
        """
        options = self.get_security_options()
        stored_types: list[str] = []
        for key_type in key_types:
            stored_types += RSA_SIGNATURES if key_type == RSA else (key_type,)
        preferred_types = [name for name in stored_types if name in options.key_types]
        options.key_types = [*preferred_types, *(name for name in options.key_types if name not in preferred_types)]

        # GCM ciphers are fastest, because they need no separate MAC. A separate MAC is slow, since Paramiko compares it
        # byte by byte in Python.
        options.ciphers = sorted(options.ciphers, key=lambda name: "gcm" not in name)

    def _log(self, level: int, msg: Any, *args: Any) -> None:
        """Record the reason for a disconnect, which Paramiko reports only in its log.

        All other log messages are dropped. No error is lost that way, because errors also arrive as exceptions.
        """
        if str(msg).startswith("Disconnect ("):
            self.disconnect_reason = str(msg).partition("): ")[2]

    def _parse_debug(self, message: Message) -> None:
        """Ignore a debugging message from the server, which Paramiko would escape byte by byte for its log."""

    def open_channel(self, *args: Any, **options: Any) -> Channel:
        channel: Any = super().open_channel(*args, **options)
        channel.transport = ClosedChannelGuard(self)
        return channel  # type: ignore[no-any-return]

    def execute(self, channel: Channel, command: str) -> None:
        """Start a command without waiting for the server's reply. If the server refuses, the channel is closed."""
        request = Message()
        request.add_byte(cMSG_CHANNEL_REQUEST)
        request.add_int(channel.remote_chanid)
        request.add_string("exec")
        request.add_boolean(True)  # want reply
        request.add_string(command)
        self._send_user_message(request)  # type: ignore[attr-defined]

    def ping(self) -> None:
        """Send a keepalive request without waiting for the reply. If the server is alive, some data will arrive."""
        request = Message()
        request.add_byte(cMSG_GLOBAL_REQUEST)
        request.add_string("keepalive@openssh.com")
        request.add_boolean(True)  # want reply
        self._send_user_message(request)  # type: ignore[attr-defined]
