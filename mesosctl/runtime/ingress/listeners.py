"""Whether a port of this host is free, and which program has it otherwise."""

from __future__ import annotations

import errno
import socket
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

_LISTENING = "0A"
_LOCAL_ADDRESS, _STATE, _INODE = 1, 3, 9
"""Columns of /proc/net/tcp."""


def is_available(address: str) -> bool:
    """IPv6 may be switched off."""
    return address != "::" or not _bind_error("::1", 0)


def is_busy(addresses: Iterable[str], port: int) -> bool:
    """`haproxy -c` does not notice a port that is in use, and it would fail the reload for all apps."""
    return any(_bind_error(address, port) == errno.EADDRINUSE for address in addresses)


def listener(port: int) -> str:
    """The program that listens at a port, as `nginx (pid 812)`. This reads the descriptors of all processes."""
    sockets = _listening_sockets(port)
    for process in Path("/proc").glob("[0-9]*") if sockets else ():
        with suppress(OSError):  # it has ended
            if any(_target(descriptor) in sockets for descriptor in (process / "fd").iterdir()):
                name = "".join(filter(str.isprintable, (process / "comm").read_text(errors="replace")))
                return f"{name} (pid {process.name})"
    return "another program"


def _listening_sockets(port: int) -> set[str]:
    sockets = set()
    for table in ("tcp", "tcp6"):
        with suppress(OSError):  # no IPv6
            for line in Path("/proc/net", table).read_text(encoding="ascii").splitlines()[1:]:
                columns = line.split()
                if columns[_STATE] == _LISTENING and columns[_LOCAL_ADDRESS].endswith(f":{port:04X}"):
                    sockets.add(f"socket:[{columns[_INODE]}]")
    return sockets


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
