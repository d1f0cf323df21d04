"""Whether a ZooKeeper server serves clients: a session is opened and closed, with TLS if the server has ours.

A mode in the answer to `srvr` does not prove that. After a change of members, servers with ZOOKEEPER-3829 report one
and commit nothing. The bytes are a ConnectRequest and a closeSession of ZooKeeper's protocol (zookeeper.jute).
"""

from __future__ import annotations

import struct

from mesosctl.tasks.common.local_http import TLS_CLIENT
from mesosctl.templates.filters import sh

EMPTY_NODES = 5
"""The nodes of an ensemble that no client has written to. It gets no session, because the safety checks would take
the session's transactions for data."""
_SECONDS = 15
_TIMEOUT_MS = 10_000
_CLOSE_SESSION = -11


def _printf(body: bytes) -> str:
    packet = struct.pack(">i", len(body)) + body
    return "printf '" + "".join(f"\\{byte:o}" for byte in packet) + "' >&4"


_CONNECT = _printf(struct.pack(">iqiqi16s?", 0, 0, _TIMEOUT_MS, 0, 16, b"", False))
_CLOSE = _printf(struct.pack(">ii", 1, _CLOSE_SESSION))
_OPEN = (
    'if [ -n "$tls" ] && command -v openssl >/dev/null',
    "then case $address in *:*) address=[$address] ;; esac",
    f'coproc {{ exec env {TLS_CLIENT} "$address:$port"; }}',
    "exec 3<&${COPROC[0]} 4>&${COPROC[1]}",
    "else exec 3<>/dev/tcp/$address/$port 4>&3",
    "fi",
    # The answer has its length, the protocol's version, and the session's timeout, which is 0 in a refusal.
    f'{_CONNECT} && [ "$(head -c 12 <&3 | od -An -j8 -tu4)" -gt 0 ] || exit 1',
    f"{_CLOSE} && cat <&3 >/dev/null",
    "exit 0",
)


def opens(place: str) -> str:
    """A sh command that succeeds if a session opens. `place`: bash commands that set `address`, `port` and `tls`."""
    return f"timeout {_SECONDS} bash -c {sh('; '.join((place, *_OPEN)))} 2>/dev/null"


def is_in_use(variable: str) -> str:
    """A sh command that succeeds if the answer to `srvr` in this variable counts nodes of clients."""
    count = f"_nodes=${{{variable}##*Node count: }}"
    return f'{{ {count}; [ "${{_nodes%%[!0-9]*}}" -gt {EMPTY_NODES} ] 2>/dev/null; }}'
