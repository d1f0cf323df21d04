"""Finds out which leaving tasks still have open requests in HAProxy.

HAProxy's counters cannot tell: they include WebSockets, and they stay with a slot when another task takes it. So this
module reads the list of sessions. In TCP mode, it also asks the kernel which side of a connection has sent data last.
"""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import NamedTuple

from mesosctl.runtime.balancing.haproxy import Haproxy, HaproxyError
from mesosctl.shared.marathon_model.answers.balancers import CONFIRM_SECONDS, LeavingTask

LINGER_SECONDS = 2.0
"""The time for a transfer without a known end. What lasts longer counts as a stream."""
_HAS_CONTENT_LENGTH = 0x1
"""A bit of the response's flags in `show sess`."""
_ADDRESSES = re.compile(r"\n  backend=.*?(?: addr=\S+:(\d+))?\n  server=.* addr=(\S+):(\d+)")
_RESPONSE = re.compile(r"\n  txn=.* status=(-?\d+) .*rsp\.st=(\w+)(?:.* rsp\.f=(0x\w+))?")
_SOCKET = re.compile(r":(\d+) +\S+:(\d+) *\n\s(.*)")


class SessionKind(Enum):
    REQUEST = auto()
    """An HTTP request that has no response yet, or whose response has a known length."""
    OPEN_ENDED = auto()
    """An HTTP response without a length."""
    TUNNEL = auto()
    TCP = auto()


class ProxySession(NamedTuple):
    """A connection from HAProxy to a task."""

    kind: SessionKind
    local_port: int
    host: str
    port: int


class SocketActivity(NamedTuple):
    """What the kernel knows about HAProxy's end of a connection. Before any data, the times count from its start."""

    has_sent: bool
    received_bytes: int
    seconds_since_sent: float
    seconds_since_received: float

    def awaits_response(self, *, speaks_http: bool) -> bool:
        """Return whether this looks like a request without a response.

        In other protocols, an idle client may well have had the last word. So only their first message counts.
        """
        if not self.received_bytes:
            return self.has_sent and (speaks_http or self.seconds_since_received < CONFIRM_SECONDS)
        # A quick response arrives within the same tick of the kernel's clock, so equal times mean an idle connection.
        return speaks_http and self.seconds_since_sent < min(self.seconds_since_received, CONFIRM_SECONDS)

    @property
    def is_idle(self) -> bool:
        return min(self.seconds_since_sent, self.seconds_since_received) >= LINGER_SECONDS


Sockets = Mapping[tuple[int, int], SocketActivity]
"""Connections by their local and their remote port."""


class RequestWatch:
    """Follows the sessions of one leaving task, from the moment when HAProxy has dropped it."""

    def __init__(self, task: LeavingTask, now: float) -> None:
        self.task = task
        self.is_busy = True
        self.deadline = now + CONFIRM_SECONDS
        self._last_request_at = now
        self._first_received_bytes: dict[ProxySession, int] = {}

    def update(self, sessions: Sequence[ProxySession], sockets: Sockets, now: float) -> None:
        """Set `is_busy` from the task's current sessions."""
        is_transferring = False
        for session in sessions:
            socket = sockets.get((session.local_port, session.port)) if session.kind is SessionKind.TCP else None
            if session.kind is SessionKind.REQUEST or (socket and self._has_open_request(session, socket)):
                self._last_request_at = now
                is_transferring = True
            elif session.kind is not SessionKind.TUNNEL and not (socket and socket.is_idle):
                is_transferring = True

        ends_at = min(self._last_request_at + LINGER_SECONDS, self.deadline)
        self.is_busy = is_transferring and now < ends_at

    def _has_open_request(self, session: ProxySession, socket: SocketActivity) -> bool:
        # Wait for one response only. A TCP connection stays with its task, so further requests may never stop coming.
        is_answered = self._first_received_bytes.setdefault(session, socket.received_bytes) != socket.received_bytes
        return not is_answered and socket.awaits_response(speaks_http=self.task.speaks_http)


async def update_watches(
    watches: Sequence[RequestWatch], haproxy: Haproxy, routed: Collection[tuple[str, int]], now: float
) -> None:
    """Give each watch the current sessions of its task. Raises HaproxyError or OSError.

    A session belongs to a leaving task if it has one of the task's ports, and its address is not `routed` any more.
    This works without the task's IP address, which a controller no longer knows after a restart.
    """
    ports = {port for watch in watches for port in watch.task.ports}
    by_port: dict[int, list[ProxySession]] = defaultdict(list)
    has_tcp = False
    for session in await list_sessions(haproxy):
        if session.port in ports and (session.host, session.port) not in routed:
            by_port[session.port].append(session)
            has_tcp |= session.kind is SessionKind.TCP

    sockets = await _read_sockets(by_port) if has_tcp else {}
    for watch in watches:
        watch.update([session for port in watch.task.ports for session in by_port[port]], sockets, now)


async def list_sessions(haproxy: Haproxy) -> list[ProxySession]:
    """Return the sessions of all workers, including those from before a reload. Raises HaproxyError."""
    workers = await haproxy.list_workers()
    if not workers:
        raise HaproxyError("HAProxy lists no worker")

    sessions: list[ProxySession] = []
    for worker in workers:
        dump = await haproxy.ask("show sess all", worker)
        # A dump has at least the session of this query. A reload can cut it short, which would hide requests.
        if not dump.startswith("0x") or not dump.endswith("\n\n"):
            raise HaproxyError(f"HAProxy's worker {worker} does not list its sessions")
        sessions += await asyncio.to_thread(list, _parse_sessions(dump))
    return sessions


def _parse_sessions(dump: str) -> Iterator[ProxySession]:
    for entry in dump.split("\n0x"):
        if addresses := _ADDRESSES.search(entry):
            local_port, host, port = addresses.groups("0")
            yield ProxySession(_classify_session(entry), int(local_port), host, int(port))


def _classify_session(entry: str) -> SessionKind:
    if not (response := _RESPONSE.search(entry)):
        return SessionKind.TCP
    status, state, flags = response.groups("0")
    if status == "101":
        return SessionKind.TUNNEL
    if int(status) < 200 or (int(flags, 16) & _HAS_CONTENT_LENGTH and state != "MSG_TUNNEL"):
        return SessionKind.REQUEST
    return SessionKind.OPEN_ENDED


async def _read_sockets(remote_ports: Collection[int]) -> Sockets:
    """Return the connections to these ports. On a host without `ss`, there are none."""
    in_range = f"dport >= :{min(remote_ports)} and dport <= :{max(remote_ports)}"
    try:
        process = await asyncio.create_subprocess_exec("ss", "-tni", in_range, stdout=asyncio.subprocess.PIPE)
    except FileNotFoundError:
        return {}
    output, _ = await process.communicate()

    sockets = {}
    for local_port, remote_port, details in _SOCKET.findall(output.decode(errors="replace")):
        # `ss` leaves out the values that are 0.
        values = {name: int(value) for name, value in re.findall(r"(\w+):(\d+)", details)}
        sockets[int(local_port), int(remote_port)] = SocketActivity(
            has_sent="data_segs_out" in values,
            received_bytes=values.get("bytes_received", 0),
            seconds_since_sent=values.get("lastsnd", 0) / 1000,
            seconds_since_received=values.get("lastrcv", 0) / 1000,
        )
    return sockets
