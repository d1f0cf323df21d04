"""Recognizes the agent's executors by their connections: each connection belongs to a process of this host.

Executors thus need no TLS on this host, and keep working if they were started before tokens were turned on. Tasks of
the built-in executors are not recognized, because they must not speak for their executor.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterable

from aiohttp import web

from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.statistics import running
from mesosctl.runtime.executor.processes import descendants
from mesosctl.runtime.http.authentication import Principal

Endpoint = tuple[str, int]
_CONNECTIONS = "/proc/net/tcp"
_INODE = 9
"""The column of the inode in /proc/net/tcp."""


class OwnExecutors:
    def __init__(self, agent: Agent) -> None:
        self._agent = agent

    def at(self, peer: Endpoint, own: Endpoint) -> Principal | None:
        """Return the executor at the other end of a connection. `own`: this end's address."""
        if peer[0] != own[0]:
            return None  # it comes from another host
        inode = _inode(peer, own)
        if inode is None:
            return None
        name = f"socket:[{inode}]"
        for executor in running(self._agent):
            if any(name in _files(pid) for pid in _processes(executor)):
                framework_id = executor.info.framework_id
                of = f" of framework {framework_id.value}" if framework_id else ""
                return Principal(f"executor {executor.id}{of}", executor.container_id)
        return None

    def caller(self, request: web.Request) -> Principal | None:
        """Return the executor that sent a request."""
        if request.transport is None:
            return None
        peer, own = (request.transport.get_extra_info(name) for name in ("peername", "sockname"))
        return self.at(peer[:2], own[:2]) if peer and own else None

    def has(self, connection: socket.socket) -> bool:
        """Check whether an accepted connection comes from an executor."""
        try:
            return self.at(connection.getpeername()[:2], connection.getsockname()[:2]) is not None
        except OSError:  # it is closed
            return False


def _inode(near: Endpoint, far: Endpoint) -> int | None:
    """Return the inode of the socket that is bound to `near` and connected with `far`."""
    with open(_CONNECTIONS + ("6" if ":" in near[0] else ""), encoding="ascii") as file:
        text = file.read()
    found = text.find(f" {_as_listed(near)} {_as_listed(far)} ")
    if found < 0:
        return None
    return int(text[text.rfind("\n", 0, found) + 1 :].split(maxsplit=_INODE + 1)[_INODE])


def _as_listed(endpoint: Endpoint) -> str:
    address, port = endpoint
    packed = socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address.partition("%")[0])
    return "".join(f"{word:08X}" for (word,) in struct.iter_unpack("=I", packed)) + f":{port:04X}"


def _processes(executor: ExecutorRecord) -> Iterable[int]:
    """Return the processes that may speak for an executor."""
    if executor.pid is None:
        return ()
    return (_process_of(executor.pid),) if executor.is_built_in else (executor.pid, *descendants(executor.pid))


def _process_of(pid: int) -> int:
    """Return the executor's process: the first one of the container, unless it has a pid namespace. There the first
    process only reaps orphans, and its child is the executor.
    """
    try:
        own, below = (os.readlink(f"/proc/{pid}/ns/{name}") for name in ("pid", "pid_for_children"))
        return pid if own == below else _first_child(_first_child(pid))
    except (OSError, IndexError):  # it has ended
        return pid


def _first_child(pid: int) -> int:
    """Raises OSError, and IndexError if there is none."""
    with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
        return int(file.read().split()[0])


def _files(pid: int) -> Iterable[str]:
    """Return the targets of a process's open files."""
    folder = f"/proc/{pid}/fd"
    found = []
    try:
        for name in os.listdir(folder):
            try:
                found.append(os.readlink(f"{folder}/{name}"))
            except OSError:  # closed in between
                continue
    except OSError:
        pass
    return found
