"""Finds out whether a TCP port of this host is free, and if not, which program listens on it.

The ingress (the HAProxy in front of the apps) uses this to keep occupied ports out of its configuration, and to name
the other program in its error message.
"""

from __future__ import annotations

import errno
import ipaddress
import socket
import struct
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

_LISTENING = "0A"
"""The state of a listening socket in /proc/net/tcp."""
_LOCAL_ADDRESS, _STATE, _INODE = 1, 3, 9
"""Columns of /proc/net/tcp."""


class _ListeningSocket(NamedTuple):
    address: str
    port: int
    inode: str


def can_listen_at(address: str) -> bool:
    """Return whether this host can listen at `address`.

    Only `::` is tested, because that address is unusable if IPv6 is switched off. Any other address is assumed to work.
    """
    if address != "::":
        return True
    bind_errno = _try_bind("::1", port=0)
    return not bind_errno


def is_port_in_use(addresses: Iterable[str], port: int) -> bool:
    """Check whether the port is in use at any of `addresses`.

    HAProxy's own configuration check (`haproxy -c`) does not notice an occupied port. A reload with that port would
    then fail for all apps.
    """
    return any(_try_bind(address, port) == errno.EADDRINUSE for address in addresses)


def describe_listener(port: int) -> str:
    """Return the program that listens on a port, such as `nginx (pid 812)`, or "another program" if it is unknown.

    This is slow, because it reads the file descriptors of all processes.
    """
    sockets = {f"socket:[{listening.inode}]" for listening in _read_listening_sockets() if listening.port == port}
    processes = Path("/proc").glob("[0-9]*") if sockets else ()
    for process in processes:
        # The process may have exited meanwhile.
        with suppress(OSError):
            if any(_read_descriptor_link(descriptor) in sockets for descriptor in (process / "fd").iterdir()):
                name = "".join(filter(str.isprintable, (process / "comm").read_text(errors="replace")))
                return f"{name} (pid {process.name})"
    return "another program"


def list_ports_of(pid: int) -> set[int]:
    """Return the TCP ports on which a process listens."""
    links = set(map(_read_descriptor_link, Path(f"/proc/{pid}/fd").glob("*")))
    return {listening.port for listening in _read_listening_sockets() if f"socket:[{listening.inode}]" in links}


def listening_addresses() -> set[tuple[str, int]]:
    """Return the address and the port of each listening TCP socket of this host."""
    return {(listening.address, listening.port) for listening in _read_listening_sockets()}


def _read_listening_sockets() -> Iterator[_ListeningSocket]:
    for table in ("tcp", "tcp6"):
        with suppress(OSError), Path("/proc/net", table).open(encoding="ascii") as lines:  # IPv6 may be switched off
            next(lines, None)  # the titles of the columns
            for columns in map(str.split, lines):
                # Linux lists the listening sockets first. Stop after them, because a busy ingress has a long list of
                # connections.
                if columns[_STATE] != _LISTENING:
                    break
                address, _, port = columns[_LOCAL_ADDRESS].partition(":")
                yield _ListeningSocket(_decode_address(address), int(port, 16), columns[_INODE])


def _decode_address(hexadecimal: str) -> str:
    """Decode an address of /proc/net/tcp or tcp6, which consists of 32-bit words in the machine's byte order."""
    words = (int(hexadecimal[start : start + 8], 16) for start in range(0, len(hexadecimal), 8))
    address = ipaddress.ip_address(b"".join(struct.pack("=I", word) for word in words))
    # A Java program that listens at 127.0.0.1 uses an IPv6 socket, which appears as ::ffff:127.0.0.1. Return the plain
    # IPv4 address.
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped:
        return str(address.ipv4_mapped)
    return str(address)


def _read_descriptor_link(descriptor: Path) -> str:
    try:
        return str(descriptor.readlink())
    # The descriptor was closed meanwhile.
    except OSError:
        return ""


def _try_bind(address: str, port: int) -> int | None:
    """Listen on a port for a moment, and return the errno if that fails, or None if it works."""
    try:
        socket.create_server((address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET).close()
    except OSError as error:
        return error.errno
    return None
