"""Finds the leading Mesos master, and reports each change of leader.

With a `zk://` address, the leader is looked up in ZooKeeper. Each master that takes part in the election (a candidate)
has a sequential node `json.info_NUMBER` below the URL's path. That node contains the master's MasterInfo as JSON. The
candidate with the lowest number leads. Nodes with other names are ignored.

With a host:port address, the master at that address is always the leader.
"""

from __future__ import annotations

import asyncio
import ipaddress
import logging
import socket
import sys
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress

from kazoo.exceptions import KazooException, NoNodeError

from mesosctl.runtime.coordination.address import HostPort, ZooKeeperUrl, parse_master
from mesosctl.runtime.coordination.session import ZooKeeperSession
from mesosctl.runtime.protocol.basics import Address
from mesosctl.runtime.protocol.cluster import MasterInfo
from mesosctl.runtime.protocol.codec import decode
from mesosctl.runtime.protocol.errors import DecodeError

log = logging.getLogger(__name__)

CANDIDATE_PREFIX = "json.info_"
"""The prefix of the name of each candidate's node."""
SESSION_TIMEOUT_SECONDS = 10.0
RETRY_SECONDS = 1.0


async def detect(
    master: str, session_timeout: float = SESSION_TIMEOUT_SECONDS
) -> AsyncGenerator[MasterInfo | None, None]:
    """Yield the leading master, and yield again whenever the leader changes. None means that no leader is known.

    `master` is a `zk://` URL, a host:port, or a `file://` URL of a file that contains either. For host:port, the leader
    never changes and its `id` is empty. If ZooKeeper is unreachable for `session_timeout` seconds, None is yielded.

    The iterator never ends. Close it (`contextlib.aclosing`) to end the ZooKeeper session. Raises ValueError for an
    invalid address, and OSError if the address is a file that cannot be read.
    """
    address = parse_master(master)
    if isinstance(address, HostPort):
        yield await _resolve(address)
        # Wait forever.
        await asyncio.get_running_loop().create_future()
    else:
        async with aclosing(_watch_leaders(address, session_timeout)) as leaders:
            async for leader in leaders:
                yield leader


def format_endpoint(master: MasterInfo) -> str:
    """Return the address of a master's API as ip:port."""
    ip = master.address.ip if master.address and master.address.ip else _ip_text(master.ip)
    return str(HostPort(ip, master.address.port if master.address else master.port))


async def read_leader(session: ZooKeeperSession, path: str, *, watch: bool) -> MasterInfo | None:
    """Return the MasterInfo of the candidate with the lowest number.

    Returns None if there is no candidate, or if that candidate's node cannot be decoded. With `watch`, the session's
    callback `changed` is called later, when the result may have changed.
    """
    while True:
        try:
            names = await session.children(path, watch=watch)
            break
        except NoNodeError:
            if not watch or await session.exists(path, watch=True) is None:
                return None
            # The path was created just now. List it again, so that its children are watched.

    for name in sort_candidates(names):
        try:
            content, _ = await session.get(f"{path}/{name}")
        except NoNodeError:
            continue  # the candidate has left since the children were listed
        try:
            return decode(MasterInfo, content)
        except DecodeError as error:
            log.error("Cannot read the leading master's %s/%s: %s", path, name, error)
            return None
    return None


def sort_candidates(names: list[str]) -> list[str]:
    """Return the candidates among the node names `names`, sorted by their numbers. The first candidate leads."""
    candidates = [
        name for name in names if name.startswith(CANDIDATE_PREFIX) and name.removeprefix(CANDIDATE_PREFIX).isdecimal()
    ]
    return sorted(candidates, key=lambda name: int(name.removeprefix(CANDIDATE_PREFIX)))


async def _watch_leaders(url: ZooKeeperUrl, session_timeout: float) -> AsyncGenerator[MasterInfo | None, None]:
    """Yield the leader that ZooKeeper reports: once at the start, and again after each change.

    The last known leader stays valid during a short loss of connection. After `session_timeout` seconds without a
    connection, None is yielded.
    """
    loop = asyncio.get_running_loop()
    changed = asyncio.Event()
    session = ZooKeeperSession(url, session_timeout, changed.set)
    session.start()

    last_leader: MasterInfo | None = None
    has_yielded = False
    last_connected_at, was_connected = loop.time(), False
    try:
        while True:
            changed.clear()
            try:
                leader = await read_leader(session, url.path, watch=True) if session.connected else last_leader
            except KazooException as error:
                reason = str(error) or type(error).__name__
                log.warning("Cannot get the leader from ZooKeeper at %s: %s", url.servers, reason)
                leader = last_leader
                loop.call_later(RETRY_SECONDS, changed.set)

            # Update the time at which the session was last connected. If the session was connected in the previous
            # iteration, it stayed connected until just now, because losing the connection wakes this loop at once.
            if session.connected or was_connected:
                last_connected_at = loop.time()
            was_connected = session.connected
            seconds_left = last_connected_at + session_timeout - loop.time()
            has_timed_out = seconds_left <= 0
            if has_timed_out:
                leader = None

            is_new = leader != last_leader or not has_yielded
            if is_new and (session.connected or has_timed_out):
                last_leader, has_yielded = leader, True
                yield leader

            # During a loss of connection, also wake up when the last known leader stops being valid.
            await wait_for_event(changed, None if session.connected or has_timed_out else seconds_left)
    finally:
        await session.close()


async def wait_for_event(event: asyncio.Event, seconds: float | None) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()


async def _resolve(address: HostPort) -> MasterInfo:
    """Return a MasterInfo for the master at a fixed address. Retries until the host name can be resolved."""
    while True:
        try:
            address_infos = await asyncio.get_running_loop().getaddrinfo(
                address.host, address.port, type=socket.SOCK_STREAM
            )
            break
        except OSError as error:
            log.warning("Cannot look up the master %s: %s", address, error)
            await asyncio.sleep(RETRY_SECONDS)

    # Prefer an IPv4 address.
    *_, socket_address = min(address_infos, key=lambda info: info[0] != socket.AF_INET)
    ip = str(socket_address[0])
    return MasterInfo(
        id="",
        ip=ip_number(ip),
        port=address.port,
        hostname=address.host,
        pid=f"master@{HostPort(ip, address.port)}",
        address=Address(hostname=address.host, ip=ip, port=address.port),
    )


def ip_number(ip: str) -> int:
    """Return the value for `MasterInfo.ip`: an IPv4 address as a number in network byte order, or else 0."""
    try:
        return int.from_bytes(ipaddress.IPv4Address(ip).packed, sys.byteorder)
    except ValueError:
        return 0


def _ip_text(number: int) -> str:
    return str(ipaddress.IPv4Address(number.to_bytes(4, sys.byteorder)))
