"""Finds out which local user is at the other end of a TCP connection within this host.

It looks the connection up in the kernel's socket tables, /proc/net/tcp and /proc/net/tcp6. Servers use this to
recognize local clients without a password, for example when the flag `--owner_only` admits only one user.
"""

from __future__ import annotations

import socket
import struct
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

Endpoint = tuple[str, int]
_UID, _INODE = 7, 9
"""Columns of /proc/net/tcp."""
_READ_ATTEMPTS = 3
"""How often the tables are read, because the kernel may skip a line if a table changes while it is read."""


class LocalPeer(NamedTuple):
    """The owner and the inode of the client's socket."""

    uid: int
    inode: int


def find_local_peer(peer: Endpoint, own: Endpoint) -> LocalPeer | None:
    """Return the client's socket of a connection, or None if no process on this host owns that socket.

    `peer` is the client's address and port, and `own` is the server's.
    """
    # The tables to search, each with the prefix that it puts before the addresses. An IPv4 connection may also be in
    # tcp6, as ::ffff:a.b.c.d, because Java connects to IPv4 addresses with IPv6 sockets.
    is_ipv6 = ":" in peer[0]
    tables = {"tcp6": ""} if is_ipv6 else {"tcp": "", "tcp6": "::ffff:"}

    for table, prefix in [*tables.items()] * _READ_ATTEMPTS:
        with suppress(OSError):  # no IPv6, or no file descriptor left
            text = Path("/proc/net", table).read_text(encoding="ascii")
            position = text.find(f" {_format_for_proc(prefix, peer)} {_format_for_proc(prefix, own)} ")
            if position >= 0:
                line_start = text.rfind("\n", 0, position) + 1
                columns = text[line_start:].split(maxsplit=_INODE + 1)
                # Once a process has closed its socket, the kernel lists the socket with inode 0 and uid 0. That client
                # must not be mistaken for root.
                if columns[_INODE] == "0":
                    return None
                return LocalPeer(int(columns[_UID]), int(columns[_INODE]))
    return None


def _format_for_proc(prefix: str, endpoint: Endpoint) -> str:
    """Format an address and port as /proc/net/tcp lists them. `prefix` maps an IPv4 address into IPv6, if needed."""
    host, port = endpoint
    address = prefix + host.partition("%")[0]  # without an IPv6 zone such as %eth0
    packed = socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    # The kernel prints an address as 32-bit words in the host's byte order, in hexadecimal.
    return "".join(f"{word:08X}" for (word,) in struct.iter_unpack("=I", packed)) + f":{port:04X}"
