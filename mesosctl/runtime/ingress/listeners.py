"""Whether a port of this host is free, and which program has it otherwise."""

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
_LOCAL_ADDRESS, _STATE, _INODE = 1, 3, 9
"""Columns of /proc/net/tcp."""


class _ListeningSocket(NamedTuple):
    address: str
    port: int
    inode: str


def is_available(address: str) -> bool:
    """IPv6 may be switched off."""
    return address != "::" or not _bind_error("::1", 0)


def is_busy(addresses: Iterable[str], port: int) -> bool:
    """`haproxy -c` does not notice a port that is in use, and it would fail the reload for all apps."""
    return any(_bind_error(address, port) == errno.EADDRINUSE for address in addresses)


def listener(port: int) -> str:
    """The program that listens at a port, as `nginx (pid 812)`. This reads the descriptors of all processes."""
    sockets = {f"socket:[{listening.inode}]" for listening in _listening_sockets() if listening.port == port}
    for process in Path("/proc").glob("[0-9]*") if sockets else ():
        with suppress(OSError):  # it has ended
            if any(_target(descriptor) in sockets for descriptor in (process / "fd").iterdir()):
                name = "".join(filter(str.isprintable, (process / "comm").read_text(errors="replace")))
                return f"{name} (pid {process.name})"
    return "another program"


def listening_addresses() -> set[tuple[str, int]]:
    """Return the address and the port of each listening TCP socket of this host."""
    return {(listening.address, listening.port) for listening in _listening_sockets()}


def _listening_sockets() -> Iterator[_ListeningSocket]:
    for table in ("tcp", "tcp6"):
        with suppress(OSError), Path("/proc/net", table).open(encoding="ascii") as lines:  # IPv6 may be switched off
            next(lines, None)  # the titles of the columns
            for columns in map(str.split, lines):
                # Linux lists the listening sockets first. On a busy ingress, a long list of connections follows.
                if columns[_STATE] != _LISTENING:
                    break
                address, _, port = columns[_LOCAL_ADDRESS].partition(":")
                yield _ListeningSocket(_decode_address(address), int(port, 16), columns[_INODE])


def _decode_address(hexadecimal: str) -> str:
    """Decode an address of /proc/net/tcp or tcp6, which consists of 32-bit words in the machine's byte order."""
    words = (int(hexadecimal[start : start + 8], 16) for start in range(0, len(hexadecimal), 8))
    address = ipaddress.ip_address(b"".join(struct.pack("=I", word) for word in words))
    # Java binds an IPv4 address with an IPv6 socket.
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped:
        return str(address.ipv4_mapped)
    return str(address)


def _target(descriptor: Path) -> str:
    try:
        return str(descriptor.readlink())
    except OSError:  # it was closed
        return ""


def _bind_error(address: str, port: int) -> int | None:
    try:
        socket.create_server((address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET).close()
    except OSError as error:
        return error.errno
    return None
