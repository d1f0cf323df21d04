"""Finds out whether a TCP port of this host is free, and if not, which program listens on it.

The ingress (the HAProxy in front of the apps) uses this to keep occupied ports out of its configuration, and to name
the other program in its error message.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Iterable

from mesosctl.runtime.socket_tables import find_program, list_open_sockets, read_listeners


def can_listen_at(address: str) -> bool:
    """Return whether this host can listen at `address`.

    Only `::` is tested, because that address is unusable if IPv6 is switched off. Any other address is assumed to work.
    """
    return address != "::" or not _try_bind("::1", port=0)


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
    inodes = {listener.inode for listener in read_listeners() if listener.port == port}
    if inodes and (program := find_program(inodes)):
        name, pid = program
        return f"{name} (pid {pid})"
    return "another program"


def list_ports_of(pid: int) -> set[int]:
    """Return the TCP ports on which a process listens."""
    inodes = list_open_sockets(pid)
    return {listener.port for listener in read_listeners() if listener.inode in inodes}


def listening_addresses() -> set[tuple[str, int]]:
    """Return the address and the port of each listening TCP socket of this host."""
    return {(listener.address, listener.port) for listener in read_listeners()}


def _try_bind(address: str, port: int) -> int | None:
    """Listen on a port for a moment, and return the errno if that fails, or None if it works."""
    try:
        socket.create_server((address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET).close()
    except OSError as error:
        return error.errno
    return None
