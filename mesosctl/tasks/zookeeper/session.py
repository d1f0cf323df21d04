"""Builds shell commands that test whether a ZooKeeper server really serves clients, by opening and closing a session.

A server's reply to the command `srvr` does not prove that. After a change of members, servers with the bug
ZOOKEEPER-3829 call themselves leader or follower, but commit nothing.

The commands run on the server's host, with bash and without a ZooKeeper client. They send the raw bytes of a
ConnectRequest and a closeSession (see zookeeper.jute). If the server uses TLS, the bytes are sent through openssl.
"""

import struct

from mesosctl.tasks.common.local_http import TLS_CLIENT
from mesosctl.templates.filters import sh

MAX_NODES_WHEN_EMPTY = 5
"""The most znodes that an ensemble has before any client has written to it.

Callers must open no session on such an ensemble. A session leaves transactions in the log, and mesosctl's checks
against data loss would mistake those transactions for real data.
"""
# The first expansion drops everything up to "Node count: ". The second keeps only the digits that follow.
IN_USE_TEST = (
    f'{{ _nodes=${{_srvr##*Node count: }}; [ "${{_nodes%%[!0-9]*}}" -gt {MAX_NODES_WHEN_EMPTY} ] 2>/dev/null; }}'
)
"""A shell command that succeeds if clients have created znodes, according to the reply to `srvr` in `$_srvr`."""
_TEST_TIMEOUT_SECONDS = 15
_SESSION_TIMEOUT_MS = 10_000
_CLOSE_SESSION = -11
"""ZooKeeper's opcode for closing a session."""


def _build_send_command(body: bytes) -> str:
    """Return a shell command that writes one length-prefixed packet to file descriptor 4."""
    packet = struct.pack(">i", len(body)) + body
    return "printf '" + "".join(f"\\{byte:o}" for byte in packet) + "' >&4"


# ConnectRequest: protocol version, last zxid seen, timeout, session id, password (length and bytes), read-only.
_CONNECT = _build_send_command(struct.pack(">iqiqi16s?", 0, 0, _SESSION_TIMEOUT_MS, 0, 16, b"", False))
# The header of a request: its id (xid) and its opcode.
_CLOSE = _build_send_command(struct.pack(">ii", 1, _CLOSE_SESSION))
# Bash commands that open and close a session. They first connect to the server, so that descriptor 3 reads from it and
# descriptor 4 writes to it. With TLS, both descriptors lead to openssl, which runs as a coprocess and needs brackets
# around an IPv6 address. Without TLS, bash opens the socket itself.
_OPEN_AND_CLOSE_SESSION = (
    'if [ -n "$tls" ] && command -v openssl >/dev/null',
    "then case $address in *:*) address=[$address] ;; esac",
    f'coproc {{ exec env {TLS_CLIENT} "$address:$port"; }}',
    "exec 3<&${COPROC[0]} 4>&${COPROC[1]}",
    "else exec 3<>/dev/tcp/$address/$port 4>&3",
    "fi",
    # The reply begins with three 4-byte numbers: its length, the protocol version, and the session timeout. The timeout
    # is 0 if the server refuses the session.
    f'{_CONNECT} && [ "$(head -c 12 <&3 | od -An -j8 -tu4)" -gt 0 ] || exit 1',
    f"{_CLOSE} && cat <&3 >/dev/null",
    "exit 0",
)


def build_session_test(locate_server: str) -> str:
    """Return a shell command that succeeds if the server opens a session.

    `locate_server` has bash commands that set the variables `address`, `port` and `tls`.
    """
    script = "; ".join((locate_server, *_OPEN_AND_CLOSE_SESSION))
    return f"timeout {_TEST_TIMEOUT_SECONDS} bash -c {sh(script)} 2>/dev/null"
