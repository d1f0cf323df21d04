"""Recognizes that a TCP connection to the agent comes from one of the agent's own executors.

The other end of such a connection is on the same host, so the agent can look up in /proc which process has that socket
open. Executors therefore need no TLS to reach their agent. The lookup also authenticates the executors that have no
token because they were started before authentication was turned on.

The agent deliberately does not recognize the processes of a task under one of mesosctl's built-in executors. A task
must not be able to act in its executor's name.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Iterable

from aiohttp import web

from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.statistics import list_running_executors
from mesosctl.runtime.http.authentication import Principal
from mesosctl.runtime.process.processes import find_descendants
from mesosctl.runtime.socket_tables import Endpoint, find_local_peer, list_open_sockets


class OwnExecutors:
    def __init__(self, agent: Agent) -> None:
        self._agent = agent

    def identify_peer(self, peer: Endpoint, own: Endpoint) -> Principal | None:
        """Return the executor at the other end of a connection, or None if the peer is not an executor of this agent.

        `peer` and `own` are the remote and the local end of the connection. Each is an IP address and a port.
        """
        # A local peer has the same address as our end, or a loopback address. The second case is needed because Debian
        # gives the address 127.0.1.1 to the host's name, and Linux connects to that address from 127.0.0.1.
        peer_ip, own_ip = peer[0], own[0]
        if peer_ip != own_ip and not peer_ip.startswith("127."):
            return None  # the connection comes from another host

        other_end = find_local_peer(peer, own)
        if other_end is None:
            return None

        for executor in list_running_executors(self._agent):
            if any(other_end.inode in list_open_sockets(pid) for pid in _list_trusted_processes(executor)):
                framework_id = executor.info.framework_id
                of_framework = f" of framework {framework_id.value}" if framework_id else ""
                return Principal(f"executor {executor.id}{of_framework}", executor.container_id)
        return None

    def identify_caller(self, request: web.Request) -> Principal | None:
        """Return the executor that sent a request, or None if it came from somebody else."""
        if request.transport is None:
            return None
        peer, own = (request.transport.get_extra_info(name) for name in ("peername", "sockname"))
        # An IPv6 socket address has two more items after the address and the port.
        return self.identify_peer(peer[:2], own[:2]) if peer and own else None

    def is_from_executor(self, connection: socket.socket) -> bool:
        """Check whether an accepted connection comes from an executor."""
        try:
            return self.identify_peer(connection.getpeername()[:2], connection.getsockname()[:2]) is not None
        # The connection is closed.
        except OSError:
            return False


def _list_trusted_processes(executor: ExecutorRecord) -> Iterable[int]:
    """Return the pids of the processes whose connections count as the executor's.

    For a built-in executor, only the executor's own process counts. For a framework's custom executor, every process of
    the container counts.
    """
    if executor.pid is None:
        return ()
    if executor.is_built_in:
        return (_find_executor_process(executor.pid),)
    return (executor.pid, *find_descendants(executor.pid))


def _find_executor_process(pid: int) -> int:
    """Return the pid of the executor in the container whose first process is `pid`.

    Normally the first process is the executor. But if the first process has created a pid namespace, the executor is a
    grandchild of the first process. The process in between is the namespace's init, which only reaps orphans.
    """
    try:
        own_namespace, child_namespace = (os.readlink(f"/proc/{pid}/ns/{name}") for name in ("pid", "pid_for_children"))
        return pid if own_namespace == child_namespace else _first_child(_first_child(pid))
    # The process has exited.
    except (OSError, IndexError):
        return pid


def _first_child(pid: int) -> int:
    """Return the pid of a process's first child. Raises IndexError if it has none, and OSError if it is gone."""
    with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
        return int(file.read().split()[0])
