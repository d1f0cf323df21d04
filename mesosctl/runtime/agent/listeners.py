"""Finds the programs that listen on the TCP ports of this host.

The agent uses this to notice that another program has taken a port that the agent offers to tasks. If a task got that
port, the other program would answer the task's health checks. The agent also reports on which ports a task listens.
"""

from __future__ import annotations

import errno
import os
import pwd
import socket
from collections.abc import Iterable
from contextlib import suppress

from mesosctl.runtime.socket_tables import Listener, find_program, list_open_sockets, read_listeners

_REACHED_BY_CHECKS = ("0.0.0.0", "::", "127.0.0.1", "::1")
"""The wildcard and loopback addresses. A health check reaches a listener on any of them."""
_MAX_LISTENERS = 100
"""The most listeners that are reported for one task."""


def any_is_bound(ports: Iterable[int]) -> bool:
    """Check whether any of these ports may have a listener, by trying to bind them.

    This is a quick test. If it returns False, callers can skip `find_listeners`, which is slow on a busy host.
    """
    for port in ports:
        for family in (socket.AF_INET, socket.AF_INET6):
            try:
                with socket.socket(family) as probe:
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    probe.bind(("", port))
            except OSError as error:
                if error.errno in (errno.EADDRINUSE, errno.EACCES):
                    return True
    return False


def find_listeners(ip: str) -> dict[int, Listener]:
    """Return, by port, the listeners that a health check would reach on the agent's address `ip` or on loopback.

    A listener on any other address, such as a virtual IP, does not get in a task's way, and is left out.
    """
    reached = (ip, *_REACHED_BY_CHECKS)
    return {listener.port: listener for listener in read_listeners() if listener.address in reached}


def find_listeners_of_processes(pids: Iterable[int]) -> list[tuple[str, int]]:
    """Return the address and the port of each socket on which these processes listen, ordered by port.

    The processes may be in another network namespace, as in a Docker container. A process is skipped if it has exited,
    or if the agent may not examine it.
    """
    inodes: set[int] = set()
    pid_by_namespace: dict[str, int] = {}
    for pid in pids:
        inodes |= list_open_sockets(pid)
        with suppress(OSError):
            pid_by_namespace.setdefault(os.readlink(f"/proc/{pid}/ns/net"), pid)

    # A namespace's tables list the sockets of all its processes, so keep only those that ours have open.
    listeners = (listener for pid in pid_by_namespace.values() for listener in read_listeners(f"/proc/{pid}/net"))
    endpoints = {(listener.port, listener.address) for listener in listeners if listener.inode in inodes}
    return [(address, port) for port, address in sorted(endpoints)[:_MAX_LISTENERS]]


def describe_listener(listener: Listener) -> str:
    """Return the name, pid and user of the program that owns a listener, or only the user if no process is found.

    The program's arguments are left out. They may contain secrets that the reader of the description must not see.
    """
    try:
        user = pwd.getpwuid(listener.uid).pw_name
    except KeyError:
        user = str(listener.uid)

    if program := find_program([listener.inode]):
        name, pid = program
        return f"{name} (pid {pid}, user {user})"
    return f"a program of the user {user}"
