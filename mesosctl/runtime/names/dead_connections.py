"""Closes the connections through a VIP whose backend has stopped acknowledging data.

Keepalives cover only idle connections, and Linux retransmits data for about 15 minutes. HAProxy's `tcp-ut` would
shorten that, but it also cuts off a live backend that is slow to read, although that backend acknowledges every probe.
"""

from __future__ import annotations

import asyncio
import ctypes
import itertools
import logging
import os
import re
import time
from collections.abc import Collection
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

from mesosctl.runtime.balancing.haproxy import Haproxy
from mesosctl.runtime.socket_tables import read_tables

log = logging.getLogger(__name__)

SILENCE_SECONDS = 24.0
_POLL_SECONDS = 3.0
_ROUNDS_PER_READING = 20
"""The sockets are read at least this often, because a packet that cannot even be sent may not be counted."""
_RETRY_COUNTERS = ("RetransSegs", "TCPRetransFail", "TCPWinProbe")
# With fewer unanswered packets in a row than these, the network may merely be losing some.
_MIN_RETRANSMISSIONS = 4
_MIN_PROBES = 2
_WAITING_SOCKET = re.compile(r" 0[14]:\w{8} (\w{8}) +\d+ +(\d+) (\d+) ")
"""Matches a socket in /proc/net/tcp whose timer for retransmissions (1) or window probes (4) is running.

It captures the unanswered retransmissions (in hexadecimal), the unanswered probes, and the inode.
"""
_SESSION = re.compile(r"(?m)^(0x[0-9a-f]+): .* be=(\S+) .* (?:s1|scb)=\[[^\]]*?fd=(\d+)")
"""Matches a line of `show sess`, and captures the id, the backend, and the descriptor of the connection to the task."""
_PIDFD_OPEN, _PIDFD_GETFD = 434, 438
"""The numbers of the system calls that copy a descriptor from another process, since Linux 5.6.

Some builds of Python, such as conda's, lack `os.pidfd_open`.
"""


class _Silence(NamedTuple):
    since: float
    unanswered: int


class DeadConnections:
    """Watches the kernel's counts of unanswered packets, and has HAProxy close the connections that stay silent."""

    def __init__(self, haproxy: Haproxy) -> None:
        self._haproxy = haproxy
        self._silences: dict[str, _Silence] = {}

    async def watch(self) -> None:
        retries: list[str] = []
        for round_number in itertools.count():
            await asyncio.sleep(_POLL_SECONDS)
            # To list even a few sockets, the kernel walks a large hash table, which takes about 10 ms.
            previous_retries, retries = retries, _read_retry_counters()
            if retries == previous_retries and not self._silences and round_number % _ROUNDS_PER_READING:
                continue

            table = await asyncio.to_thread(read_tables, "/proc/thread-self/net")
            if sockets := self.find_dead_sockets(table, time.monotonic()):
                await self._close_sessions(sockets)

    def find_dead_sockets(self, table: str, now: float) -> set[str]:
        """Compare the text of /proc/net/tcp with the previous one, and return the dead sockets as `socket:[INODE]`."""
        previous, self._silences = self._silences, {}
        dead = set()
        for match in _WAITING_SOCKET.finditer(table):
            retransmissions, probes, name = int(match[1], 16), int(match[2]), f"socket:[{match[3]}]"
            unanswered = retransmissions + probes
            if not unanswered:
                continue

            # An acknowledgement resets the counts.
            earlier = previous.get(name)
            since = earlier.since if earlier and earlier.unanswered <= unanswered else now
            self._silences[name] = _Silence(since, unanswered)
            has_tried_enough = retransmissions >= _MIN_RETRANSMISSIONS or probes >= _MIN_PROBES
            if has_tried_enough and now - since >= SILENCE_SECONDS:
                dead.add(name)
        return dead

    async def _close_sessions(self, sockets: Collection[str]) -> None:
        """Close the sessions that reach their task through one of `sockets`, also in workers from before a reload."""
        for worker in await self._haproxy.list_workers():
            for session, backend, descriptor in _SESSION.findall(await self._haproxy.ask("show sess", worker)):
                with suppress(OSError):  # the connection may have been closed meanwhile
                    if str(Path(f"/proc/{worker}/fd/{descriptor}").readlink()) in sockets:
                        log.warning("closing a connection to %s, whose task has stopped acknowledging packets", backend)
                        if not _reset_socket(worker, int(descriptor), sockets):
                            await self._haproxy.ask(f"shutdown session {session}", worker)


def _reset_socket(pid: int, descriptor: int, sockets: Collection[str]) -> bool:
    """Reset a connection of HAProxy if it is still one of `sockets`, and return whether the kernel has allowed that.

    HAProxy's own `shutdown session` first waits to send its buffer, so a client that is blocked in a write would hang.
    """
    libc = ctypes.CDLL(None)
    with suppress(OSError), ExitStack() as cleanup:
        if (process := libc.syscall(_PIDFD_OPEN, pid, 0)) < 0:
            return False
        cleanup.callback(os.close, process)
        if (copy := libc.syscall(_PIDFD_GETFD, process, descriptor, 0)) >= 0:
            cleanup.callback(os.close, copy)
            no_address = bytes(16)  # AF_UNSPEC, with which connect(2) aborts a connection
            is_still_dead = f"socket:[{os.fstat(copy).st_ino}]" in sockets
            return not is_still_dead or libc.connect(copy, no_address, len(no_address)) == 0
    return False


def _read_retry_counters() -> list[str]:
    """Return how many TCP packets this host has repeated, and how many window probes it has sent."""
    text = "".join(Path("/proc/thread-self/net", name).read_text() for name in ("snmp", "netstat"))
    # Each line of names is followed by a line of values.
    lines = [line for line in text.splitlines() if line.startswith("Tcp")]
    counters = zip(" ".join(lines[::2]).split(), " ".join(lines[1::2]).split(), strict=False)
    return [value for name, value in counters if name in _RETRY_COUNTERS]
