"""Carries an `ssh` process's encrypted traffic over a connection that mesosctl has made, and checks the host key.

`ssh` does not connect to the server itself. That has three benefits. Both clients take the same route, and report
the same errors about it. `ssh` loses its connection and exits whenever mesosctl ends, even by SIGKILL. And the server's
host key passes by in the clear, so it is checked by the same function as for Paramiko before `ssh` gets to see it.
"""

import base64
import socket
import threading
from collections.abc import Callable
from contextlib import suppress

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from paramiko import Message, SSHException

from mesosctl.transport.algorithms import CERTIFICATE_SUFFIX
from mesosctl.transport.sockets import READ_BYTES, BufferedSocket, hang_up
from mesosctl.transport.trust.host_keys import HostKey

KEY_EXCHANGE_REPLIES = (31, 33)
"""The numbers of the messages that begin with the host key (RFC 4253, 5656 and 4419)."""
KEY_TYPE_PREFIXES = (b"ssh-", b"ecdsa-", b"sk-")
MAX_HANDSHAKE_BYTES = 2**18


def find_host_key(received: bytes) -> HostKey | None:
    """Return the host key in the first bytes from a server, or None if it has not arrived yet.

    Raises SSHException if the key is a certificate that cannot be read.
    """
    # The packets follow the line with the server's version. Other lines may come before that line.
    _, _, rest = (b"\n" + received).partition(b"\nSSH-")
    _, _, packets = rest.partition(b"\n")

    while len(packets) >= 4 + (length := int.from_bytes(packets[:4], "big")):
        # A packet begins with the length of its padding and the number of its message.
        packet, packets = packets[4 : 4 + length], packets[4 + length :]
        if len(packet) > 2 and packet[1] in KEY_EXCHANGE_REPLIES:
            blob = Message(packet[2:]).get_binary()
            # In a group exchange, message 31 carries a prime number instead.
            if blob[4:].startswith(KEY_TYPE_PREFIXES):
                return _parse_host_key(blob)
    return None


def _parse_host_key(blob: bytes) -> HostKey:
    key_type = Message(blob).get_binary().decode(errors="replace")
    if not key_type.endswith(CERTIFICATE_SUFFIX):
        return HostKey(key_type, blob, "the server")

    try:
        certificate = serialization.load_ssh_public_identity(key_type.encode() + b" " + base64.b64encode(blob))
    except ValueError, UnsupportedAlgorithm:
        certificate = None
    if not isinstance(certificate, serialization.SSHCertificate):
        raise SSHException("its host certificate cannot be read")
    plain_type, plain_key = serialization.ssh.serialize_ssh_public_key(certificate.public_key()).split()
    return HostKey(plain_type.decode(), base64.b64decode(plain_key), "the server", blob)


class Relay:
    """Copies data between a server and `ssh_end`, in two threads, until either side hangs up."""

    def __init__(self, wire: BufferedSocket, on_host_key: Callable[[HostKey], None]) -> None:
        """If `on_host_key` raises an exception, the connection is closed and `error` has that exception."""
        self._wire = wire
        self._on_host_key = on_host_key
        self._own_end, self.ssh_end = socket.socketpair()
        self.error: Exception | None = None
        self.has_host_key = False
        for copy in (self._copy_to_server, self._copy_from_server):
            threading.Thread(target=copy, daemon=True).start()

    def close(self) -> None:
        self._wire.close()
        hang_up(self._own_end)

    def _copy_to_server(self) -> None:
        with suppress(OSError, EOFError, SSHException):
            while data := self._own_end.recv(READ_BYTES):
                while data and (sent := self._wire.send(data)):
                    data = data[sent:]
        # This wakes the other thread, which first delivers the server's last words.
        self._wire.close()

    def _copy_from_server(self) -> None:
        try:
            self._copy_handshake()
        except Exception as error:
            self.error = error

        with suppress(OSError, EOFError, SSHException):
            while self.has_host_key:
                with suppress(TimeoutError):  # the connection is idle
                    if not (data := self._wire.recv(READ_BYTES)):
                        break
                    self._own_end.sendall(data)
        self.close()

    def _copy_handshake(self) -> None:
        received = b""
        while not self.has_host_key and len(received) < MAX_HANDSHAKE_BYTES:
            try:
                data = self._wire.recv(READ_BYTES)
            except OSError:
                if not received or self._wire.gave_up:
                    raise
                # If `ssh` and the server share no algorithm, both hang up at once. Only `ssh` can report that reason.
                return
            if not data:
                return
            received += data
            if key := find_host_key(received):
                self._on_host_key(key)
                self._wire.lift_login_timeout()
                self.has_host_key = True
            self._own_end.sendall(data)
