"""Finds out whether the kernel of an agent's host is running, for `host_watch`. The agent itself is not involved."""

from __future__ import annotations

import asyncio
import errno
import socket
import struct
from ipaddress import ip_address

from mesosctl.runtime.master.actions import HostAnswer
from mesosctl.runtime.master.host_watch import ROUND_SECONDS

PROBE_SECONDS = 0.9 * ROUND_SECONDS
"""Long enough for the kernel to repeat its SYN, which it does after a second."""
_NO_HOST = frozenset({errno.EHOSTUNREACH, errno.EHOSTDOWN, errno.ENETUNREACH, errno.ETIMEDOUT})
_TCP_INFO = struct.Struct("=3xB20xI")
"""The fields `tcpi_probes` and `tcpi_unacked` of Linux's `struct tcp_info`."""


async def probe(ip: str, port: int, stream: asyncio.BaseTransport | None) -> HostAnswer:
    """`stream` is the agent's connection to this master, if it has one."""
    if _is_acknowledged(stream):
        return HostAnswer.ALIVE

    answer = await _connect(ip, port)
    if answer is HostAnswer.SILENT and _is_acknowledged(stream):
        return HostAnswer.ALIVE
    return answer


def _is_acknowledged(stream: asyncio.BaseTransport | None) -> bool:
    """Whether the other end's kernel has answered everything that was written, which includes a recent ping.

    Bytes that have not left this host are not counted as unacknowledged. They wait either because this host's firewall
    drops them, or because a busy agent's buffer is full. In both cases the kernel sends probes, and only in the second
    are these answered. The length of the queue (SIOCOUTQ) cannot tell the two apart.
    """
    connection = stream.get_extra_info("socket") if stream and not stream.is_closing() else None
    if connection is None or not hasattr(socket, "TCP_INFO"):
        return False
    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
    except OSError:
        return False
    unanswered_probes, unacknowledged_segments = _TCP_INFO.unpack(info)
    return not (unanswered_probes or unacknowledged_segments)


async def _connect(ip: str, port: int) -> HostAnswer:
    try:
        family = socket.AF_INET6 if ip_address(ip).version == 6 else socket.AF_INET
        with socket.socket(family) as connection:
            connection.setblocking(False)
            async with asyncio.timeout(PROBE_SECONDS):
                await asyncio.get_running_loop().sock_connect(connection, (ip, port))
    except ConnectionRefusedError:
        return HostAnswer.REFUSED
    except TimeoutError:
        return HostAnswer.SILENT
    except OSError as error:  # others are this host's own, such as a lack of file descriptors
        return HostAnswer.SILENT if error.errno in _NO_HOST else HostAnswer.UNKNOWN
    except ValueError:  # the agent advertises a name, whose lookup may fail for reasons of its own
        return HostAnswer.UNKNOWN
    return HostAnswer.ALIVE
